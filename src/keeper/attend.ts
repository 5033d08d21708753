import { attempt } from '../signaling/uncaught.ts'
import { keepName } from './admin/device-names.ts'
import { endWhenForgotten } from './admin/signed-out.ts'
import { keeperEvent } from './events.ts'
import type { Keeper } from './keeper.ts'
import { loadAhead } from './load-ahead.ts'
import type { CheckedOptions } from './options.ts'
import { keepStorage } from './tab/persistence.ts'

/**
 * Starts the background work of an open keeper: prefetching lazily loaded code, requesting
 * persistent storage, publishing the device name, and listening for `Keeper.forget`. `end` closes
 * the keeper with a reason.
 */
export function attend(keeper: Keeper, options: CheckedOptions, end: (reason: string) => void): void {
  const { device, onNotice, persist, role, server } = options
  loadAhead()
  if (persist !== false && role !== 'client' && server === undefined) void keepStorage(persist === true)
  if (device !== undefined) keepName(device, keeper)
  endWhenForgotten(keeper, options, (why) => {
    keeper.dispatchEvent(keeperEvent('notice', why))
    attempt(() => onNotice?.(why))
    end(why.message)
  })
}

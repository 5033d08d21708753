// How a guest reports to the serving page that its code or a setup has failed to load.
import { isInstance } from '../../task-model/records/failure.ts'
import { SetupError, UnfitError, unfitOf } from '../unfit-error.ts'

/** What has failed to load at a guest. */
export type NotLoaded = 'code' | { readonly setup: string }

/** Bounds the key of a setup that a guest sends, or has sent. */
export const guestKey = (key: unknown): string => (typeof key === 'string' ? key.slice(-200) : '')

/** Classifies an error on a guest's page. Returns undefined unless something has failed to load. */
export const notLoadedOf = (error: unknown): NotLoaded | undefined =>
  unfitOf(error)?.isForNow ? 'code' : isInstance(error, SetupError) ? { setup: guestKey(error.key) } : undefined

/** Returns the serving page's error for a guest's failure. `notLoaded` comes from the guest. */
export const guestErrorOf = (message: string, notLoaded: NotLoaded | undefined): Error =>
  notLoaded && notLoaded !== 'code'
    ? new SetupError(message, guestKey(notLoaded.setup))
    : new UnfitError(message, notLoaded === 'code')

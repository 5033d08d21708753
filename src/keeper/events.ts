import { TypedEventTarget } from '../client/typed-event-target.ts'
import type { KeeperEvents } from './api.ts'

type EventName = keyof KeeperEvents
/**
 * An event of a {@link Keeper}: a `CustomEvent` whose `detail` is described by
 * {@link KeeperEvents}.
 */
export type KeeperEvent<K extends EventName> = CustomEvent<KeeperEvents[K]>

/** The base class of {@link Keeper}: an `EventTarget` with typed events. */
export const KeeperEventSource: new () => TypedEventTarget<{ [K in EventName]: KeeperEvent<K> }> = TypedEventTarget

export const keeperEvent = <K extends EventName>(type: K, detail: KeeperEvents[K]): KeeperEvent<K> =>
  new CustomEvent(type, { detail })

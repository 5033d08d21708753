type Listener<Event> = ((event: Event) => void) | { handleEvent(event: Event): void }

/** An `EventTarget` with typed events. `Events` maps each event name to the type of its event. */
export interface TypedEventTarget<Events> extends EventTarget {
  /** Adds a listener for one of the events in `Events`. */
  addEventListener<K extends keyof Events & string>(
    type: K,
    listener: Listener<Events[K]> | null,
    options?: AddEventListenerOptions | boolean,
  ): void
  /** Adds a listener for an event of any other name. */
  addEventListener(
    type: string,
    listener: EventListenerOrEventListenerObject | null,
    options?: AddEventListenerOptions | boolean,
  ): void
  /** Removes a listener for one of the events in `Events`. */
  removeEventListener<K extends keyof Events & string>(
    type: K,
    listener: Listener<Events[K]> | null,
    options?: EventListenerOptions | boolean,
  ): void
  /** Removes a listener for an event of any other name. */
  removeEventListener(
    type: string,
    listener: EventListenerOrEventListenerObject | null,
    options?: EventListenerOptions | boolean,
  ): void
}

/** The platform's `EventTarget` constructor, typed so that subclasses can declare their events. */
export const TypedEventTarget: new <Events>() => TypedEventTarget<Events> = EventTarget as never

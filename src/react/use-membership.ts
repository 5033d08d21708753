// A *source* is an external store: it runs a function while a component uses it, and that function
// publishes new state with `show`. Here that function is `follow`. The *scope* is the provider's
// React context, which leads to the keeper, this page's connection to the ensemble.

import { useEffect } from 'react'
import type { Group, Membership } from '../index.ts'
import { checkOptions } from '../stores/arguments.ts'
import { checkFormat, encode, type Format, type FormatOptions } from '../stores/format.ts'
import { isSameBytes } from '../stores/keep-equal.ts'
import { acrossSessions, hasCode } from '../stores/reading.ts'
import { asError, Source, type Standing } from '../stores/source.ts'
import { keeperOf, type Scope } from './open-keeper.ts'
import { useOwnSources, useScope, useSource } from './use-source.ts'

/** The result of {@link useMembership}. */
export interface OwnMembership extends Standing {
  /** The id of this member, or null until it has joined. */
  readonly id: string | null
}

/** Keeps NaN apart from null, so that a change to it is refused. */
const withNumbers = (_: string, part: unknown): unknown =>
  typeof part === 'number' && !Number.isFinite(part) ? [String(part)] : part

const ABSENT: OwnMembership = Object.freeze({ id: null, isPending: true, error: null })

/** The options of {@link useMembership}. */
export interface MembershipOptions extends FormatOptions {
  /**
   * The id to join with.
   *
   * @defaultValue A random id for each mounted component.
   */
  readonly id?: string
}

/** Keeps one component's member in its group, and writes its data when that changes. */
class MembershipSource extends Source<OwnMembership> {
  readonly #scope: Scope
  readonly #group: string
  readonly #id: string | undefined
  readonly #as: Format
  /** The latest data that the component has passed. */
  #data: unknown
  /** The data that was last written, or is being written. */
  #written: unknown
  #membership: Membership | null = null

  constructor(scope: Scope, group: string, id: string | undefined, as: Format, data: unknown) {
    super(ABSENT)
    this.#scope = scope
    this.#group = group
    this.#id = id
    this.#as = as
    this.#data = data
  }

  protected async follow(signal: AbortSignal): Promise<void> {
    const keeper = await keeperOf(this.#scope, signal)
    const group = keeper.membership(this.#group)
    // `acrossSessions` retries after a lost connection or session.
    const membership = await acrossSessions(keeper, signal, () => this.#join(group, signal))
    // If `leave` fails, the member disappears when its session ends.
    const leave = (): void => void membership.leave().catch(() => undefined)
    if (signal.aborted) return leave()
    signal.addEventListener('abort', leave, { once: true })
    this.#membership = membership
    this.show({ id: membership.id, isPending: false })
    await this.#update()
  }

  /** Joins the group as soon as no other session has a member with this id. */
  async #join(group: Group, signal: AbortSignal): Promise<Membership> {
    const id = this.#id
    for (;;) {
      signal.throwIfAborted()
      const data = this.#data
      try {
        const membership = await group.join(this.#encoded(data), id === undefined ? {} : { id })
        this.#written = data
        return membership
      } catch (error) {
        if (!hasCode(error, 'NodeExists')) throw error
      }
      // Another tab has a member with this id, or this page had one before it was reloaded.
      for await (const members of group.watch({ signal })) if (!members.some((one) => one.id === id)) break
    }
  }

  setData(data: unknown): void {
    this.#data = data
    this.#update().catch((error: unknown) => this.show({ error: asError(error) }))
  }

  /** Writes the latest data, unless it is already written or this member has not joined yet. */
  async #update(): Promise<void> {
    const data = this.#data
    if (this.#membership === null || Object.is(this.#written, data) || isSameBytes(this.#written, data)) return
    this.#written = data
    await this.#membership.update(this.#encoded(data))
    this.show({ error: null })
  }

  #encoded(data: unknown): string | Uint8Array | null {
    return data === undefined ? null : encode(data, this.#as)
  }
}

/**
 * Joins a group while the component is mounted. {@link useMembers} lists its members. `data` is
 * what others see of this member, and may change; it is stored as JSON unless `as` names another
 * format. If another tab has a member with the same `id`, the hook waits until that member is gone.
 * While `group` is null, it joins nothing.
 */
export function useMembership(group: string | null, data?: unknown, options: MembershipOptions = {}): OwnMembership {
  const scope = useScope()
  const sources = useOwnSources()
  const as = checkFormat(checkOptions(options, ['as', 'id']))
  const { id } = options
  const key = group === null ? null : JSON.stringify(['membership', scope.key, as, group, id])
  const make = () => new MembershipSource(scope, group ?? '', id, as, data)
  const state = useSource(sources, key, make, ABSENT, scope)
  // Compare JSON data by content, because a component may create a new object in every render.
  const text = as === 'json' ? JSON.stringify(data, withNumbers) : data
  // biome-ignore lint/correctness/useExhaustiveDependencies: equal data need not be written again
  useEffect(() => {
    if (key !== null) (sources.find(key) as MembershipSource | undefined)?.setData(data)
  }, [sources, key, text])
  return state
}

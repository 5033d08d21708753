// Plays the actions of several people, who act concurrently. Their absences and returns overlap,
// but a disturbance begins only when those who are present have written since the previous one.
// Otherwise the pauses would add up, and no bound on a single one could be checked.
import { setTimeout as sleep } from 'node:timers/promises'
import { within } from '../../engines/trail.ts'
import type { Place } from './board.ts'
import { type Disturbance, followersOf } from './history.ts'
import type { Person } from './person.ts'
import type { Action } from './plan.ts'

export interface Server {
  stop(): Promise<void>
  start(): Promise<void>
}

/** Makes a disturbance take effect. */
type Cause = () => Promise<void> | void

export class Group {
  readonly disturbances: Disturbance[] = []
  /** The number of actions that have ended. */
  done = 0
  readonly #people: readonly Person[]
  readonly #server: Server
  readonly #log: (line: string) => void
  /** Those who are neither away nor on their way back. */
  readonly #present = new Set<Person>()
  /** Resolves when the next disturbance may begin. */
  #calm: Promise<unknown> = Promise.resolve()
  /** The fragment of the invitation link. */
  #link = ''

  constructor(people: readonly Person[], server: Server, log: (line: string) => void) {
    this.#people = people
    this.#server = server
    this.#log = log
  }

  /** The first person creates the board, and the others follow her link. */
  async gather(): Promise<void> {
    const [founder, ...invited] = this.#people as [Person, ...Person[]]
    await this.#arrive(founder)
    this.#link = new URL((await founder.run('board.link()')) as string).hash
    await Promise.all(invited.map((person) => this.#arrive(person, this.#link)))
  }

  async play(actions: readonly Action[]): Promise<void> {
    const rest = [...actions]
    const next = (): Action | undefined => (rest[0]?.kind === 'allLeave' ? undefined : rest.shift())
    const actUntilAllLeave = async (person: Person): Promise<void> => {
      for (let action = next(); action !== undefined; action = next()) {
        this.#log(`${person.name}: ${action.kind}, ${action.ms} ms`)
        await within(this.#act(person, action))
        this.done += 1
      }
    }
    while (rest.length > 0) {
      await Promise.all(this.#people.map(actUntilAllLeave))
      const action = rest.shift()
      if (action === undefined) return
      await within(this.#allLeave(action.ms))
      this.done += 1
    }
  }

  /** Waits for everybody's calls, so that one that hangs is noticed. Then only one person stays. */
  async disperse(): Promise<Person> {
    const [last, ...others] = this.#people as [Person, ...Person[]]
    await Promise.all(this.#people.map((person) => person.run('day.use()')))
    for (const person of others) {
      await this.#disturb(person, 'leave', () => person.closeTab())
      await person.lookElsewhere()
    }
    // The write that follows the last disturbance may start a round, which must be collected too.
    await this.#calm
    await last.run('day.finish()')
    await Promise.all(this.#people.map((person) => person.collect()))
    return last
  }

  async #act(person: Person, { kind, ms }: Action): Promise<void> {
    switch (kind) {
      case 'work':
        await sleep(ms)
        return person.work()
      case 'reload':
        await this.#lastFor(0, await this.#disturb(person, 'leave', () => person.reload()))
        break
      case 'nap':
      case 'sleep': {
        const length = kind === 'nap' ? 'short' : 'long'
        await this.#lastFor(ms, await this.#disturb(person, 'sleep', () => person.closeLid(length)))
        await person.openLid()
        break
      }
      case 'hiccup':
      case 'offline': {
        const absence = await this.#disturb(person, 'offline', () => person.goOffline())
        await this.#lastFor(ms, absence)
        await person.goOnline()
        break
      }
      case 'leave':
      case 'clear': {
        const absence = await this.#disturb(person, 'leave', () => person.closeTab())
        await person.lookElsewhere()
        await this.#lastFor(ms, absence)
        if (kind === 'clear') await person.clearSiteData()
        return this.#arrive(person, kind === 'clear' ? this.#link : '')
      }
      case 'allLeave':
        throw new Error('One person cannot make all leave.')
      case 'restart':
        await this.#lastFor(ms, await this.#disturb(person, 'restart', () => this.#server.stop()))
        await this.#server.start()
        return person.write()
    }
    await person.write()
    this.#present.add(person)
  }

  async #allLeave(ms: number): Promise<void> {
    await this.#calm
    this.#log(`all leave, ${ms} ms`)
    const absences = await Promise.all(
      this.#people.map((person) => this.#begin(person, 'leaveLast', () => person.closeTab())),
    )
    await Promise.all(this.#people.map((person) => person.lookElsewhere()))
    await sleep(ms)
    for (const absence of absences) absence.to = Date.now()
    await Promise.all(this.#people.map((person) => this.#arrive(person)))
  }

  async #arrive(person: Person, link = ''): Promise<void> {
    await person.visit(link)
    await person.write()
    this.#present.add(person)
  }

  /** Waits for its turn, and resolves when the disturbance has taken effect. */
  #disturb(person: Person, kind: Disturbance['kind'], cause: Cause): Promise<Disturbance> {
    const begun = this.#calm.then(() => {
      const isLast = kind === 'leave' && this.#present.size === 1
      return this.#begin(person, isLast ? 'leaveLast' : kind, cause)
    })
    this.#calm = begun.then(() => Promise.all([...this.#present].map((one) => one.write())))
    // The failure reaches whoever waits for the next turn.
    this.#calm.catch(() => undefined)
    return begun
  }

  async #begin(person: Person, kind: Disturbance['kind'], cause: Cause): Promise<Disturbance> {
    await person.collect()
    const role = kind === 'restart' ? 'server' : await person.run('board.role()')
    const stopsGroup = role !== 'following' && role !== 'observing'
    const relaysTo = stopsGroup ? [] : followersOf(person.name, await this.#places())
    this.#log(`${kind} of ${kind === 'restart' ? 'the server' : `${person.name}, who is ${role}`}`)
    if (relaysTo.length > 0) this.#log(`${person.name} relays to ${relaysTo.join(', ')}`)
    const disturbance: Disturbance = {
      kind,
      person: kind === 'restart' ? null : person.name,
      stopsGroup,
      relaysTo,
      from: Date.now(),
      inEffect: Number.POSITIVE_INFINITY,
      to: Number.POSITIVE_INFINITY,
    }
    this.disturbances.push(disturbance)
    if (kind !== 'restart') this.#present.delete(person)
    await cause()
    disturbance.inEffect = Date.now()
    return disturbance
  }

  /** Asks everybody who is not away whom their page follows. */
  async #places(): Promise<Map<string, Place>> {
    const away = this.disturbances.filter(({ to }) => to === Number.POSITIVE_INFINITY).map(({ person }) => person)
    const places = new Map<string, Place>()
    const ask = async (person: Person): Promise<void> => {
      // The script fails in a page that is still loading, which follows nobody.
      const place = await person.run('board.place()').catch(() => undefined)
      if (place !== undefined) places.set(person.name, place as Place)
    }
    await Promise.all(this.#people.filter(({ name }) => !away.includes(name)).map(ask))
    return places
  }

  async #lastFor(ms: number, disturbance: Disturbance): Promise<void> {
    await sleep(Math.max(0, disturbance.inEffect + ms - Date.now()))
    disturbance.to = Date.now()
    this.#log(`${disturbance.kind} of ${disturbance.person ?? 'the server'} ends`)
  }
}

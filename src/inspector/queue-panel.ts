import type { AnyTasks, GuestInfo, QueueStats, TaskQuery, TaskQueue, TaskReport, TaskState } from '../index.ts'
import { h, Rows, setText } from './dom.ts'
import { GuestRow } from './guest-row.ts'
import { JobRow, type JobState } from './job-row.ts'
import { Repeat } from './repeat.ts'
import { Complaint, type Scene } from './scene.ts'
import { TaskRow } from './task-row.ts'
import { plural, taskLabel } from './words.ts'

/** How many tasks are shown at first. Each "Show more" adds `2 * PAGE` tasks. */
const PAGE = 25
/** The tasks of a queue up to this size are listed oldest first. Sorting reads the whole queue. */
const SORTED_UP_TO = 1000
/** Milliseconds after which the tasks are read again, even if their count has not changed. */
const READ_AGAIN = 5000
/**
 * Until a read this many milliseconds after the first one, the panel may switch to a more urgent
 * group by itself. The statistics are about a second old, so the first ones may lack the latest
 * failure. Afterwards the panel leaves only an empty group by itself, because the user may be
 * reading the list.
 */
const SETTLED_AFTER = 2500

/** One filter button of the panel: a set of task states. Listed from the most urgent. */
type Group = 'failed' | 'running' | 'waiting' | 'done' | 'cancelled'

const GROUPS: Readonly<Record<Group, readonly TaskState[]>> = {
  failed: ['failed'],
  running: ['running'],
  waiting: ['waiting', 'delayed', 'blocked'],
  done: ['done'],
  cancelled: ['cancelled'],
}
const NAMES = Object.keys(GROUPS) as Group[]

const countOf = (stats: QueueStats, group: Group): number => GROUPS[group].reduce((sum, state) => sum + stats[state], 0)

/** Explains why the whole queue is stalled, or returns `''` if it is not. */
export function standstill(stats: QueueStats, isPaused: boolean): string {
  if (isPaused) return 'The queue is paused: no task starts.'
  if (stats.waiting === 0) return ''
  if (stats.workers === 0) return 'No page offers to run these tasks.'
  return stats.slots === 0 ? 'Pages offer to run these tasks, but take none now.' : ''
}

/**
 * The inspector's panel for one queue: the number of tasks in each group of states, and the
 * selected group's tasks. It also lists the queue's *jobs* (one handler applied to many items) and
 * *guests* (volunteers' pages that run tasks). `h` creates an element, and `Rows` is a keyed list.
 */
export class QueuePanel {
  readonly name: string
  readonly element: HTMLElement
  readonly #queue: TaskQueue<AnyTasks>
  readonly #workers = h('span', { class: 'soft' })
  readonly #pause = h('button', { type: 'button', click: () => this.#act(() => this.#togglePause()) })
  readonly #retryAll = h(
    'button',
    { type: 'button', click: () => this.#act(() => this.#retryFailed()) },
    'Retry all failed',
  )
  readonly #standstill = h('p', { class: 'note', role: 'status' })
  readonly #bar = h('div', { class: 'bar', 'aria-hidden': 'true' })
  /** For each group: its segment of the bar, its counter and its button. */
  readonly #parts = new Map<
    Group,
    { readonly part: HTMLElement; readonly count: HTMLElement; readonly button: HTMLElement }
  >()
  readonly #list = h('ul', { class: 'tasks' })
  readonly #jobList = h('ul', { class: 'jobs', 'aria-label': 'Jobs', hidden: true })
  readonly #jobs: Rows<JobState>
  readonly #guestList = h('ul', { class: 'jobs', 'aria-label': 'Guests', hidden: true })
  readonly #guests = new Rows<GuestInfo>(
    this.#guestList,
    ({ id }) => id,
    (guest) => new GuestRow(guest),
  )
  /** While this is open, the page remembers the jobs, so the next poll reads only their changes. */
  #jobWatch: AsyncGenerator<unknown, void, undefined> | undefined
  #jobIds: ReadonlySet<string> = new Set()
  readonly #none = h('p', { class: 'lead' })
  readonly #more = h('button', { type: 'button', hidden: true, click: () => this.#showMore() })
  /** The line that shows the error of the last read or action. */
  readonly #complaint = new Complaint()
  readonly #rows: Rows<TaskReport>
  /** The polling loop. `turn` switches it on or off, and `refresh` makes it poll immediately. */
  readonly #repeat: Repeat
  /** The rows by task id. */
  readonly #tasks = new Map<string, TaskRow>()
  #group: Group = 'failed'
  /** True once the user has picked a group. */
  #isChosen = false
  #isPaused = false
  #shown = PAGE
  /**
   * A fingerprint of the statistics when the tasks were last listed, and the time of that listing.
   * Setting `at` to 0 makes the next poll list them again.
   */
  #read = { stats: '', at: 0 }
  #firstRead = 0
  #isSettled = false

  constructor(scene: Scene, name: string) {
    this.name = name
    this.#queue = scene.keeper.queue(name)
    this.#rows = new Rows<TaskReport>(
      this.#list,
      ({ id }) => id,
      ({ id, name: task }) => {
        const label = (): string => taskLabel(id, this.#jobIds)
        const row = new TaskRow(this.#queue.handle(task, id), label, scene.readOnly, () => this.refresh())
        this.#tasks.set(id, row)
        return row
      },
    )
    this.#jobs = new Rows<JobState>(
      this.#jobList,
      ({ job }) => job.id,
      ({ job }) => new JobRow(job, scene.readOnly, (action) => this.#act(action)),
    )
    this.#repeat = new Repeat((signal) => this.#complaint.during(() => this.#readAll(signal)))
    const groups = NAMES.map((group) => this.#makeGroup(group))
    const buttons = scene.readOnly ? [] : [h('span', { class: 'buttons' }, this.#retryAll, this.#pause)]
    this.element = h(
      'section',
      { 'aria-label': `Queue ${name}` },
      h('div', { class: 'title' }, h('h3', { class: 'cut' }, name), this.#workers, ...buttons),
      this.#complaint.element,
      this.#standstill,
      this.#jobList,
      this.#guestList,
      this.#bar,
      h('div', { class: 'groups', role: 'group', 'aria-label': 'Tasks by state' }, ...groups),
      this.#none,
      this.#list,
      this.#more,
    )
    this.#show(this.#group)
  }

  turn(on: boolean): void {
    // Force a read, because turning the panel off may have aborted the previous one.
    this.#read.at = 0
    this.#repeat.turn(on)
  }

  refresh(): void {
    this.#read.at = 0
    this.#repeat.hurry()
  }

  #makeGroup(group: Group): HTMLElement {
    const count = h('b', {}, '0')
    const part = h('i', { 'data-state': group })
    const button = h(
      'button',
      { type: 'button', 'data-state': group, 'aria-pressed': 'false', click: () => this.#choose(group) },
      h('i', { class: 'dot' }),
      group,
      ' ',
      count,
    )
    this.#parts.set(group, { part, count, button })
    this.#bar.append(part)
    return button
  }

  #choose(group: Group): void {
    this.#isChosen = true
    this.#show(group)
    this.refresh()
  }

  #show(group: Group): void {
    this.#group = group
    this.#shown = PAGE
    for (const [name, { button }] of this.#parts) button.setAttribute('aria-pressed', String(name === group))
    this.#tasks.clear()
    this.#rows.show([])
    setText(this.#none, 'Reading…')
    this.#more.hidden = true
    this.#read.at = 0
  }

  #showMore(): void {
    this.#shown += 2 * PAGE
    this.refresh()
  }

  #act(act: () => Promise<void>): void {
    void this.#complaint.during(act).then(() => this.refresh())
  }

  async #togglePause(): Promise<void> {
    if (this.#isPaused) await this.#queue.resume()
    else await this.#queue.pause()
  }

  async #retryFailed(): Promise<void> {
    await this.#queue.retryDeadLetters()
  }

  /**
   * One poll: updates the statistics, guests and jobs, and lists the tasks if they may have
   * changed.
   */
  async #readAll(signal: AbortSignal): Promise<void> {
    const queue = this.#queue
    const [stats, { paused = false }, guests] = await Promise.all([queue.stats(), queue.config(), queue.guests()])
    this.#guests.show(guests)
    this.#guestList.hidden = guests.length === 0
    this.#isPaused = paused
    this.#showStats(stats)
    this.#chooseFor(stats)
    await this.#readJobs(signal)
    const group = this.#group
    // Listing tasks scans the whole queue, so changes in other groups do not trigger it.
    const count = countOf(stats, group)
    const now = JSON.stringify([group, count, stats.workers, paused])
    // Running tasks are always read again, because the statistics do not reflect progress.
    const isSame = now === this.#read.stats && group !== 'running' && performance.now() - this.#read.at < READ_AGAIN
    if (isSame && this.#read.at > 0) return this.#updateRowsInUse()
    this.#read = { stats: now, at: performance.now() }
    await this.#readTasks(group, stats, signal)
  }

  async #readJobs(signal: AbortSignal): Promise<void> {
    const previous = this.#jobWatch
    const watch = this.#queue.watchJobs({ signal })
    this.#jobWatch = watch
    const { value: jobs } = await watch.next().finally(() => previous?.return())
    if (!jobs) return
    this.#jobIds = new Set(jobs.map(({ job }) => job.id))
    this.#jobs.show(jobs.slice(0, PAGE))
    this.#jobList.hidden = jobs.length === 0
  }

  /** Selects the most urgent non-empty group, until the user picks a group or uses a task's row. */
  #chooseFor(stats: QueueStats): void {
    this.#firstRead ||= performance.now()
    const wasSettled = this.#isSettled
    this.#isSettled = performance.now() - this.#firstRead > SETTLED_AFTER
    if (this.#isChosen || [...this.#tasks.values()].some((row) => row.isInUse)) return
    if (wasSettled && (countOf(stats, this.#group) > 0 || this.#tasks.size > 0)) return
    const first = NAMES.find((group) => countOf(stats, group) > 0) ?? 'waiting'
    if (first !== this.#group) this.#show(first)
  }

  /** Refreshes the rows that the user has expanded or acted on, with one read for each. */
  async #updateRowsInUse(): Promise<void> {
    const rows = [...this.#tasks.values()].filter((row) => row.isInUse)
    await Promise.all(
      rows.map(async (row) => {
        const report = await row.read()
        if (report !== null) row.update(report)
      }),
    )
  }

  async #readTasks(group: Group, stats: QueueStats, signal: AbortSignal): Promise<void> {
    const count = countOf(stats, group)
    // Stopping at the known count ends the scan at the last match.
    const limit = Math.min(this.#shown, Math.max(count, 1))
    const isSorted = NAMES.reduce((sum, name) => sum + countOf(stats, name), 0) <= SORTED_UP_TO
    const query: TaskQuery = { state: GROUPS[group], limit, signal }
    const found = new Map<string, TaskReport>()
    if (count > 0 || this.#tasks.size > 0)
      for await (const report of this.#queue.tasks(isSorted ? { ...query, order: 'added' } : query))
        found.set(report.id, report)
    // Keep the rows that the user has expanded or acted on, even if their task has left this group.
    const kept = [...this.#tasks].filter(([id, row]) => !found.has(id) && row.isInUse)
    await Promise.all(
      kept.map(async ([id, row]) => {
        const report = await row.read()
        if (report !== null) found.set(id, report)
      }),
    )
    if (group !== this.#group) return
    // Existing rows keep their order if the list is unsorted, or while the user works with one.
    const keepsOrder = !isSorted || [...this.#tasks.values()].some((row) => row.isInUse)
    const before = keepsOrder ? this.#rows.keys.filter((id) => found.has(id)) : []
    for (const id of this.#tasks.keys()) if (!found.has(id)) this.#tasks.delete(id)
    const ids = new Set([...before, ...found.keys()])
    this.#rows.show([...ids].map((id) => found.get(id) as TaskReport))
    setText(this.#none, ids.size === 0 ? `No task is ${group}.` : '')
    const left = count - this.#shown
    this.#more.hidden = left <= 0
    setText(this.#more, `Show more (${left.toLocaleString('en')} left)`)
  }

  #showStats(stats: QueueStats): void {
    for (const [group, { part, count, button }] of this.#parts) {
      const tasks = countOf(stats, group)
      part.style.setProperty('flex-grow', String(tasks))
      part.hidden = tasks === 0
      setText(count, tasks.toLocaleString('en'))
      button.classList.toggle('none', tasks === 0)
    }
    const { workers, slots, free } = stats
    setText(
      this.#workers,
      workers === 0 ? 'no workers' : `${plural(workers, 'worker')}, ${slots - free} of ${plural(slots, 'slot')} in use`,
    )
    setText(this.#standstill, standstill(stats, this.#isPaused))
    setText(this.#pause, this.#isPaused ? 'Resume' : 'Pause')
    this.#retryAll.hidden = stats.failed === 0
  }
}

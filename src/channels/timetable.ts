/**
 * The current time and the earliest deadline of the channel protocol, which has no clock of its
 * own. The host sets `now`, and calls back at `dueAt`. Times are monotonic milliseconds.
 */
export class Timetable {
  now = 0
  dueAt: number = Number.POSITIVE_INFINITY

  due(at: number): void {
    if (at < this.dueAt) this.dueAt = at
  }
}

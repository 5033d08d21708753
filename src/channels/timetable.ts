/** The time, as the host tells it, and when something is due next. Monotonic milliseconds. */
export class Timetable {
  now = 0
  dueAt: number = Number.POSITIVE_INFINITY

  due(at: number): void {
    if (at < this.dueAt) this.dueAt = at
  }
}

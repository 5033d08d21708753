// The demo's page shows this file from the first blank line after the imports.
import { type Job, type Keeper, type Labels, type WorkForOptions as Options, workFor } from '../src/index.ts'
import { isTile, type Jobs, type Painter, type Picture, QUEUE, type Show, TILE_NUMBERS, type Tile } from './tiles.ts'

// Every tab offers to paint. If it dies, another tab gets its tiles.
export async function help(keeper: Keeper, { paint, slots, labels }: Painter) {
  await keeper.queue<Jobs>(QUEUE).worker({ paint }, { slots, labels, keepAwake: true })
}

// Any tab can start a picture. Each browser gets `picture` only once.
export function start(keeper: Keeper, picture: Picture, requires: Labels) {
  return keeper.queue<Jobs>(QUEUE).map('paint', TILE_NUMBERS, {
    shared: picture,
    requires, // Only tabs with these labels take part.
    batches: false,
    keepAwake: true, // A phone's screen stays on.
    maxCrashes: 1000, // Visitors kill a lot of tabs.
  })
}

// Every tab shows each tile as soon as it is done, and who has done it.
export async function follow(job: Job<Tile>, show: Show, signal: AbortSignal) {
  for await (const result of job.results({ signal })) show(result)
}

// The inviting page passes tiles to guests, and checks what comes back.
export function serveGuests(keeper: Keeper) {
  return keeper.queue(QUEUE).serveGuests({ check: ({ result }) => isTile(result) })
}

// A guest paints too, but has no access to the shared data.
export function volunteer(link: string, { paint, slots }: Painter, options: Options) {
  return workFor<Jobs>(link, { paint }, { ...options, slots, keepAwake: true })
}

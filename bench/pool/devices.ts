// Measures what a second device does to the time of a laptop's job of photos.
//
// A laptop maps 60 files of 1 to 3 MB. Each device is a Chromium with one slot, 40 ms from the
// other, whose handler sleeps and returns 200 kB. With two devices, the signaling server votes.
// Times end at the loop's last result. They are relative to the sum of the handlers' times, or to
// the row `alone` if that is run too. Useful bytes are the inputs and results of the second
// device's items. With `--writes`, the second device makes three small writes a second.
//
// Two cores carry both browsers, the emulated line and the signaling server. If they are over 75 %
// busy, the command reports them as saturated, and the time then depends on the machine. It reads
// CPU times from `/proc`.
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Network } from '../../test/integration/devices/network.ts'
import { buildPages } from '../../test/integration/devices/pages.ts'
import { missing } from '../../test/integration/devices/requirements.ts'
import { servePages, serveSignal } from '../../test/integration/devices/stations.ts'
import { machine } from '../report.ts'
import { cpuLine } from './browser-cpu.ts'
import { type Measurement, runBeside, type SecondDevice, type Setup } from './second-device.ts'

/** Milliseconds between any two devices, including the signaling server. */
const ROUND_TRIP = 40
const ROUTES = ['direct', 'relayed'] as const

/**
 * The fast scene saturates two cores, which carry both browsers and the network. The paced one is
 * the same at a third of the speed. A *target* is the highest intended ratio of the job's time to its
 * time alone, and `targets` are those of an equal second device.
 */
const FAST = { handlerMs: 700, mbit: 50, targets: { direct: 0.7, relayed: 0.7 } }
const PACED = { handlerMs: 2100, mbit: 17, targets: { direct: 0.55, relayed: 0.6 } }
/** The target of a second device that can hardly help. */
const PHONE_TARGET = 1.15

const SECOND_DEVICES = [
  { name: 'idle', mbit: 2, hasWorker: false },
  { name: 'slow', mbit: 2, hasWorker: true },
  { name: 'full', hasWorker: true, quota: 12_000_000 },
  { name: 'equal', hasWorker: true },
] as const
const NAMES = ['alone', ...SECOND_DEVICES.map(({ name }) => name)]

/** Null is the laptop alone. */
type Row = (SecondDevice & { readonly target: number }) | null

function positiveInteger(option: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new RangeError(`--${option} must be a positive integer, not "${text}".`)
  return Number(text)
}

function selectRows(words: readonly string[], { targets }: typeof FAST): readonly Row[] {
  const known = [...NAMES, ...ROUTES, 'paced']
  const unknown = words.find((word) => !known.includes(word))
  if (unknown !== undefined) throw new RangeError(`There is no row "${unknown}". Choose from: ${known.join(' ')}`)
  const isChosen = (word: string, among: readonly string[]): boolean =>
    words.includes(word) || !among.some((one) => words.includes(one))
  const rows = ROUTES.flatMap((route) =>
    SECOND_DEVICES.map((device) => ({
      ...device,
      route,
      target: device.name === 'equal' ? targets[route] : PHONE_TARGET,
    })),
  )
  const chosen = rows.filter(({ name, route }) => isChosen(name, NAMES) && isChosen(route, ROUTES))
  return isChosen('alone', NAMES) ? [null, ...chosen] : chosen
}

/** Writes incompressible files of 1 to 3 MB, with the same sizes in every run. Returns their paths. */
function writePhotos(folder: string, count: number): readonly string[] {
  return Array.from({ length: count }, (_, n) => {
    const path = join(folder, `${n}.jpg`)
    writeFileSync(path, randomBytes(1_000_000 + 20_000 * ((50 + 62 * n) % 101)), { flush: true })
    return path
  })
}

function lineOf(row: Row, measured: Measurement, alone: number): string {
  const { results, took, helped, sentBytes, usefulBytes, problem, cpu, write, notices } = measured
  const terms = [`${results} results in ${(took / 1000).toFixed(1)} s`]
  if (row !== null && problem === null) {
    const ratio = took / alone
    terms.push(`${ratio.toFixed(2)} times the time alone (${ratio <= row.target ? 'reaches' : 'MISSES'} ${row.target})`)
  }
  if (row !== null) terms.push(`${helped} by the second device`)
  terms.push(`${(sentBytes / 1e6).toFixed(1)} MB sent`)
  if (usefulBytes > 0) terms.push(`${(sentBytes / usefulBytes).toFixed(2)} bytes for each useful byte`)
  if (write !== null) terms.push(`a write took ${Math.round(write)} ms (p95)`)
  return [problem, terms.join(', '), cpuLine(cpu, Math.max(1, results)), ...new Set(notices)]
    .filter((line) => line !== null)
    .join('\n    ')
}

async function runRows(setup: Setup, rows: readonly Row[]): Promise<void> {
  // Without the row `alone`, the handlers' time stands in for it, which is about 1 % shorter.
  let alone = setup.photos.length * setup.handlerMs
  for (const row of rows) {
    const title = (row === null ? 'alone' : `${row.name}, ${row.route}`).padEnd(16)
    try {
      const measured = await runBeside(setup, row)
      console.log(title + lineOf(row, measured, alone))
      if (measured.problem !== null) process.exitCode = 1
      else if (row === null) alone = measured.took
    } catch (error) {
      console.log(`${title}NOT MEASURED (${String(error)})`)
      process.exitCode = 1
    }
  }
}

/**
 * Words after the command select rows: `alone`, `idle`, `slow`, `full` and `equal`, and the routes
 * `direct` and `relayed`. `paced` selects the slower scene. `--photos` defaults to 60. `--writes`
 * also measures small writes beside the job. `--deadline` limits each job, in seconds, and defaults
 * to twice the handlers' time plus 30. The exit code is 1 if a job lacks results.
 */
export async function benchDevices(): Promise<void> {
  const { values, positionals } = parseArgs({
    args: process.argv.slice(3),
    allowPositionals: true,
    options: {
      photos: { type: 'string', default: '60' },
      writes: { type: 'boolean', default: false },
      deadline: { type: 'string' },
    },
  })
  const scene = positionals.includes('paced') ? PACED : FAST
  const { handlerMs, mbit } = scene
  const rows = selectRows(positionals, scene)
  const count = positiveInteger('photos', values.photos)
  const deadline =
    values.deadline === undefined ? 2 * count * handlerMs + 30_000 : 1000 * positiveInteger('deadline', values.deadline)
  const lacks = await missing(new Set(['ip', 'nft', 'python3']))
  if (lacks.length > 0) return console.log(`Nothing is measured. ${lacks.join(' ')}`)

  const load = loadavg()
  const pages = await buildPages()
  const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-photos-'))
  const network = new Network(['laptop', 'second', 'server'])
  try {
    await network.delay(ROUND_TRIP / 2)
    const [origin] = await Promise.all([
      servePages(network, 'server', pages.directory),
      serveSignal(network, 'server', 0, undefined, true, join(folder, 'logs')),
    ])
    console.log(
      `${count} photos of 1 to 3 MB and ${handlerMs} ms, at ${mbit} Mbit/s with a round trip of ${ROUND_TRIP} ms:`,
    )
    const photos = writePhotos(folder, count)
    await runRows({ network, origin, deadline, photos, handlerMs, mbit, hasWrites: values.writes }, rows)
  } finally {
    network.remove()
    pages.remove()
    rmSync(folder, { recursive: true, force: true })
  }
  console.log(machine(load, []))
}

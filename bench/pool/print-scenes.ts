import { SCENES } from '../../test/simulation/virtual-pool/scene-rows.ts'
import { type OnRun, runScene } from '../../test/simulation/virtual-pool/virtual-scene.ts'

const seconds = (ms: number, digits = 1): string => (ms / 1000).toFixed(digits)
const ratio = (a: number, b: number): string => (b > 0 && Number.isFinite(b) ? (a / b).toFixed(2) : '-')

const printRun: OnRun = ({ device, index, start, end }) =>
  console.log(`  device ${device} ran item ${index} from ${seconds(start, 2)} to ${seconds(end, 2)} s`)

/**
 * Prints a line for each named scene, or for all. `--runs` adds a line for each run of the handler,
 * and a word like `--items=30` changes a number in the scenes.
 */
export async function printScenes(words: readonly string[]): Promise<void> {
  const names = words.filter((word) => !word.startsWith('--'))
  const settings = words.filter((word) => word.includes('=')).map((word) => word.slice(2).split('='))
  const changes = Object.fromEntries(settings.map(([name, value]) => [name, Number(value)]))
  for (const name of names.length > 0 ? names : Object.keys(SCENES)) {
    const scene = SCENES[name]
    if (scene === undefined) throw new Error(`There is no scene ${name}. There are: ${Object.keys(SCENES).join(', ')}.`)
    const result = await runScene({ ...scene, ...changes }, words.includes('--runs') ? printRun : undefined)
    const { took, limit, alone, added, sentBytes, usefulBytes, writeP95, runs } = result
    const facts = [
      `${seconds(took)} s`,
      `${ratio(took, alone)} of alone`,
      `${ratio(sentBytes, usefulBytes)} bytes per useful`,
      `added ${added === undefined ? '-' : seconds(added, 0)}`,
      `write p95 ${Math.round(writeP95)} ms`,
      `runs ${runs.join('/')}`,
    ]
    console.log(`${(took / limit).toFixed(3)}  ${name.padEnd(16)}${facts.join(', ')}`)
  }
}

// `node scripts/record/traces.ts` records the traces of test/conformance/options from scratch. An
// ordinary update keeps the times that count as equal, so they would be those of an older release.
import { spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { withoutShell } from '../programs.ts'

const top = join(import.meta.dirname, '../..')
rmSync(join(top, 'test/conformance/options/traces'), { recursive: true, force: true })
const command = ['npx', 'vitest', 'run', 'conformance/options/traces', '--update']
process.exitCode = spawnSync(...withoutShell(command), { cwd: top, stdio: 'inherit' }).status ?? 1

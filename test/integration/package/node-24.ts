import { match } from 'node:assert/strict'
import { delimiter, join } from 'node:path'
import { run } from './run.ts'

/**
 * Puts Node 24 first on the PATH of later commands. `TABKEEPER_NODE_24` names the folder of its
 * `node`. Without that variable, micromamba installs it from conda-forge into `folder`.
 */
export async function switchToNode24(folder: string): Promise<void> {
  const version = (): Promise<string> => run('node', ['--version'], '.')
  if ((await version()).startsWith('v24.')) return
  const given = process.env['TABKEEPER_NODE_24']
  if (given === undefined)
    await run('micromamba', ['create', '-qy', '-p', folder, '-c', 'conda-forge', 'nodejs=24'], '.').catch((cause) => {
      throw new Error(`Install micromamba, or set TABKEEPER_NODE_24 to the folder of Node 24's binary. ${cause}`)
    })
  process.env['PATH'] = [given ?? join(folder, 'bin'), process.env['PATH']].join(delimiter)
  match(await version(), /^v24\./)
}

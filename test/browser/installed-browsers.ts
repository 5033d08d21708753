// Lists the places where each operating system keeps Chrome, Chromium and Edge.
import { posix, win32 } from 'node:path'

const IN_PATH = [
  'chromium',
  'google-chrome-stable',
  'google-chrome',
  'chromium-browser',
  'microsoft-edge-stable',
  'microsoft-edge',
]
const ON_MACOS = ['Google Chrome', 'Chromium', 'Microsoft Edge'].map((name) => `${name}.app/Contents/MacOS/${name}`)
const ON_WINDOWS = [
  'Google/Chrome/Application/chrome.exe',
  'Chromium/Application/chrome.exe',
  'Microsoft/Edge/Application/msedge.exe',
]

/** Returns the paths that a browser's executable may have, the preferred one first. */
export function browserPaths(platform: NodeJS.Platform, env: NodeJS.ProcessEnv): readonly string[] {
  const { join } = platform === 'win32' ? win32 : posix
  const below = (folders: readonly (string | undefined)[], files: readonly string[]): string[] =>
    files.flatMap((file) => folders.flatMap((folder) => (folder ? join(folder, file) : [])))
  if (platform === 'win32')
    return below([env['LOCALAPPDATA'], env['PROGRAMFILES'], env['PROGRAMFILES(X86)']], ON_WINDOWS)
  const inPath = below((env['PATH'] ?? '').split(':'), IN_PATH)
  if (platform !== 'darwin') return inPath
  return [...below(['/Applications', env['HOME'] && join(env['HOME'], 'Applications')], ON_MACOS), ...inPath]
}

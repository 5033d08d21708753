// Packs an extension into a .crx file, which a browser installs when it opens a given profile.
import { execFileSync } from 'node:child_process'
import { createHash, generateKeyPairSync } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { chromiumArgs } from './chromium.ts'

/** True for Chromium on Linux. Chrome reads external extensions only from the system's folders. */
export const installsFromProfile = (browser: string): boolean =>
  process.platform === 'linux' && execFileSync(browser, ['--version'], { stdio: 'pipe' }).includes('Chromium')

/** Packs `folder`, lists it as an external extension of `profile`, and returns its id. */
export function packInto(profile: string, folder: string, browser: string): string {
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  writeFileSync(`${folder}.key`, privateKey.export({ type: 'pkcs8', format: 'pem' }))
  const packing = [
    `--pack-extension=${folder}`,
    `--pack-extension-key=${folder}.key`,
    `--user-data-dir=${folder}-packer`,
  ]
  execFileSync(browser, [...chromiumArgs(), '--headless', ...packing], { stdio: 'pipe', timeout: 60_000 })
  // An id is the start of the public key's hash, with the letters a to p as its digits.
  const hash = createHash('sha256').update(publicKey.export({ type: 'spki', format: 'der' }))
  const id = hash
    .digest('hex')
    .slice(0, 32)
    .replace(/./g, (digit) => 'abcdefghijklmnop'.charAt(Number.parseInt(digit, 16)))
  const { version } = JSON.parse(readFileSync(join(folder, 'manifest.json'), 'utf8'))
  const external = join(profile, 'External Extensions')
  mkdirSync(external, { recursive: true })
  writeFileSync(
    join(external, `${id}.json`),
    JSON.stringify({ external_crx: `${folder}.crx`, external_version: version }),
  )
  return id
}

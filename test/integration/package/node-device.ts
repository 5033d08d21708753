// Follows the guide to Node as a device. Only the package's source, sharp's version and the
// signaling server's port differ.
import { deepEqual, equal, match, ok } from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import sharp from 'sharp'
import { AWAKE, Puppets } from '../../browser/puppets.ts'
import { blocksOf } from '../../fixtures/documents.ts'
import { run } from './run.ts'
import { Shell } from './shell.ts'
import { serveFolder } from './static-server.ts'

const PHOTOS = 12
const MODULES = fileURLToPath(new URL('../../../node_modules', import.meta.url))
const PAGE = `<script type="importmap">{ "imports": { "tabkeeper": "/node_modules/tabkeeper/lib/min/index.js" } }</script>
<script type="module">
import * as tabkeeper from 'tabkeeper'
window.tabkeeper = tabkeeper
</script>`
const RUN_PAGE = `window.logged = []
console.log = (line) => logged.push(line)
import('/page.js').then(({ keeper }) => void (window.keeper = keeper))`
const UNTIL_DONE = `const job = await queue.job('holiday')
while ((await job.progress()).done < ${PHOTOS}) await new Promise((resolve) => setTimeout(resolve, 100))`
/** A script that uses the queue while no page is open. */
const withQueue = (code: string): string => `import { Keeper } from 'tabkeeper'
import { nodeHost } from 'tabkeeper/node'
const keeper = await Keeper.join(process.env.TABKEEPER_LINK, { host: await nodeHost({ data: './data' }) })
const queue = keeper.queue('photos')
${code}
await keeper.close()`
const SORT = `import { Keeper } from 'tabkeeper'
import { nodeHost, processes } from 'tabkeeper/node'
const keeper = await Keeper.open({ ensemble: 'alone', host: await nodeHost({ data: './alone' }) })
await keeper.queue('q').worker(processes(new URL('./sort.js', import.meta.url)))
const task = await keeper.queue('q').add('sort', new File(['b\\na\\n'], '--help'))
process.stdout.write(await (await task.result()).text())
await keeper.close()`

/** Each photo has its own height, by which its result is recognized. */
const photoOf = (n: number): Promise<Buffer> =>
  sharp({
    create: {
      width: 1600,
      height: 1200 + 2 * n,
      channels: 3,
      background: 'gray',
      noise: { type: 'gaussian', sigma: 10 },
    },
  })
    .jpeg()
    .toBuffer()

async function describeResults(link: string): Promise<string[]> {
  const keeper = await window.tabkeeper.Keeper.join(link)
  const job = await keeper.queue('photos').job('holiday')
  const results = ((await job?.result()) ?? []) as Blob[]
  const found = await Promise.all(results.map(async (one) => `${one.type} ${(await createImageBitmap(one)).height}`))
  await keeper.close()
  return found
}

export async function checkNodeDevice(tarball: string, folder: string): Promise<void> {
  const blocks = [
    ...blocksOf('test/integration/package/node-device.ts', 'docs/guides/node-devices.md', 4),
    ...blocksOf('test/integration/package/node-device.ts', 'docs/reference/node-devices.md', 3),
  ]
  const [install = '', command = ''] = blocks.filter((block) => !block.startsWith('//'))
  const write = (name: string, content: string | Buffer): void => writeFileSync(join(folder, name), content)
  const shells: Shell[] = []
  const type = (lines: string): Shell => {
    shells.unshift(new Shell(lines, folder))
    return shells[0] as Shell
  }
  mkdirSync(folder)
  await type(`${install.replace('tabkeeper sharp', `${tarball} sharp@${sharp.versions.sharp}`)}echo ready`).prints(
    /^ready/m,
  )
  for (const block of blocks) if (block.startsWith('//')) write(block.split(/\s/)[1] ?? '', block)
  // Puppets open this path.
  mkdirSync(join(folder, 'test/browser/pages'), { recursive: true })
  write('test/browser/pages/blank.html', PAGE)
  write('photo.jpg', await photoOf(0))
  for (let n = 0; n < PHOTOS; n++) write(`${n}.jpg`, await photoOf(n))
  const withoutDom = '--noEmit --strict --allowJs --checkJs --lib es2022 --module nodenext --types node'.split(' ')
  await run(
    join(MODULES, '.bin/tsc'),
    [...withoutDom, '--typeRoots', join(MODULES, '@types'), 'convert.js', 'sort.js'],
    folder,
  )
  equal(await run('node', ['--input-type=module', '-e', SORT], folder), 'a\nb\n')

  const site = await serveFolder(folder)
  const phone = new Puppets(new URL(site.url).origin, AWAKE)
  const laptop = new Puppets(new URL(site.url).origin, AWAKE)
  try {
    const signal = await type('tabkeeper signal --listen 127.0.0.1:0 --keep kept --first-start').prints(
      /ws:\/\/[\d.:]+/,
    )
    for (const name of ['page.js', 'invite.js'])
      write(name, readFileSync(join(folder, name), 'utf8').replace('ws://127.0.0.1:8787', signal))
    const invitation = await run('node', ['invite.js'], folder, { GROUP_SECRET: randomBytes(32).toString('base64') })
    const invited = type(
      `TABKEEPER_LINK='${invitation.trim()}' tabkeeper work handlers.js --queue photos --data invited`,
    )
    await invited.prints(/joined "backend"/)
    await invited.close()

    await phone.start()
    const { page } = await phone.open()
    await page.evaluate(RUN_PAGE)
    await page.evaluate(() => window.keeper.queue('photos').pause())
    const link = String(await page.evaluate('logged[0]'))
    write('link.txt', link)
    const node = (...args: string[]): Promise<string> => run('node', args, folder, { TABKEEPER_LINK: link })
    const first = type(command)
    await first.prints(/working on the queue photos/)
    await page.waitForFunction(
      async () => {
        const { voters, joint, devices } = await window.keeper.inspect()
        return !joint && voters.every((id) => devices?.[id]?.includes('signaling server'))
      },
      { polling: 100 },
    )
    await (await page.$('input'))?.uploadFile(...Array.from({ length: PHOTOS }, (_, n) => join(folder, `${n}.jpg`)))
    await page.waitForFunction("logged.includes('stored')", { polling: 100, timeout: 180_000 })
    await phone.kill()
    await first.close('SIGKILL')
    await node('--input-type=module', '-e', withQueue('await queue.resume()'))

    const second = type(command)
    await second.prints(/finished convert/)
    await second.close('SIGKILL')
    const third = type(command)
    await third.prints(/finished convert/)
    await node('--input-type=module', '-e', withQueue(UNTIL_DONE))

    await laptop.start()
    const results = await (await laptop.open()).page.evaluate(describeResults, link)
    deepEqual(
      results,
      Array.from({ length: PHOTOS }, (_, n) => `image/webp ${600 + n}`),
    )
    // The script must end by itself.
    match(await node('convert.js'), /image\/webp/)
    for (const shell of [first, second, third]) {
      const printed = await shell.prints(/.*/s)
      ok(!/tk1-|Warning/.test(printed), printed)
    }
  } finally {
    await Promise.all([phone.end(), laptop.end(), site.close()])
    for (const shell of shells) await shell.close()
  }
}

import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * What the page of each set-up runs: the README's first example with a shorter sleep, a job with a
 * file, and then the calls of the test.
 */
export function program(top: string): string {
  const example = /```js\n([\s\S]*?)```/.exec(readFileSync(join(top, 'README.md'), 'utf8'))?.[1]
  if (example === undefined) throw new Error('The README has no example.')
  return `${example.replace('2000', '20')}
const texts = keeper.queue('texts')
await texts.worker({ read: (file) => file.text() })
const [copied] = await (await texts.map('read', [new Blob(['a file'])])).result()
if (copied !== 'a file') throw new Error('The job has returned ' + copied)
const shared = await Keeper.open({ ensemble: 'package-test' })
window.app = {
  write: (path, text) => shared.create(path, text).then(() => undefined),
  async read(path) {
    await shared.sync(path)
    const { data } = await shared.getData(path)
    return new TextDecoder().decode(data)
  },
}
`
}

/** `head`: what goes before the program's script, as an import map. */
export const page = (script: string, head = ''): string => `<!doctype html>
<html lang="en">
  <head>
    <meta charset="utf-8" />
    <link rel="icon" href="data:," />
    <title>An application</title>
    ${head}
    <script type="module" src="${script}"></script>
  </head>
  <body></body>
</html>
`

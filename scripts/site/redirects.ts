// Keeps the addresses of renamed guides working, because released builds and other sites name them.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { MOVED_GUIDES } from './contents.ts'

/** Returns a page that forwards to `target`. An anchor in the old address replaces the default one. */
function redirectTo(target: string): string {
  const [name, anchor] = target.split('#')
  const hash = anchor === undefined ? '' : `#${anchor}`
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="robots" content="noindex">
<title>This guide has moved</title>
<script>location.replace('../${name}.html' + (location.hash || '${hash}'))</script>
<p><a href="../${name}.html${hash}">This guide has moved.</a></p>
</html>
`
}

/** Writes a page for each old name into the built manual in `folder`. */
export function writeRedirects(folder: string): void {
  for (const [old, target] of Object.entries(MOVED_GUIDES))
    writeFileSync(join(folder, 'docs/guides', `${old}.html`), redirectTo(target))
}

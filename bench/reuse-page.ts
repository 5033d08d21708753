// The functions that `npm run bench -- map reuse` evaluates in its page. Each must be self-contained.

/** `count` returns a number, `terms` the frequency of each word, and `compress` a file. */
export const INDEXERS = `{
  count: async (file) => (await file.text()).split(' ').length,
  async terms(file) {
    const terms = {}
    for (const word of (await file.text()).split(' ')) terms[word] = (terms[word] ?? 0) + 1
    return terms
  },
  compress: (file) => new Response(file.stream().pipeThrough(new CompressionStream('gzip'))).blob(),
}`

declare global {
  interface Window {
    chosenFiles: readonly File[]
  }
}

/** Takes the files from the page's input element, and empties that for the next choice. */
export function chooseFiles(): void {
  const input = document.querySelector('input') as HTMLInputElement
  window.chosenFiles = [...(input.files ?? [])]
  input.value = ''
}

/**
 * Reads the size and the date of each file, as the keys need. Chromium asks the file system on the
 * first access, so this is the least that any pass can cost.
 */
export function statFiles(): void {
  for (const { size, lastModified } of window.chosenFiles)
    if (size === 0 || lastModified === 0) throw new Error('A file cannot be read.')
}

/** Runs one pass: from `map`, over the deletion of the earlier job, until all items are done. */
export async function indexFiles(name: string): Promise<void> {
  const queue = window.keeper.queue('q')
  const key = (file: File): string => `${file.webkitRelativePath}|${file.size}|${file.lastModified}`
  const [reuse] = await queue.jobs()
  const job = await queue.map(name, window.chosenFiles, { id: crypto.randomUUID(), key, reuse })
  await reuse?.delete()
  for await (const { failed } of job.events()) if (failed > 0) throw new Error('Items have failed.')
}

export async function readResults(): Promise<void> {
  const [job] = await window.keeper.queue('q').jobs()
  if ((await job?.result())?.length !== window.chosenFiles.length) throw new Error('Results are missing.')
}

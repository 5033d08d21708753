/** Fetches one of the application's own files, and passes the size of each part to `onPart`. */
export async function download(url: string, onPart?: (bytes: number) => void): Promise<Uint8Array<ArrayBuffer>> {
  const response = await fetch(url).catch((cause) => {
    throw new Error('a part of this tool could not be downloaded. Check the connection, and retry', { cause })
  })
  if (!response.ok) throw new Error(`${url} could not be loaded: HTTP status ${response.status}`)
  const counter = new TransformStream<Uint8Array, Uint8Array>({
    transform(part, next) {
      onPart?.(part.length)
      next.enqueue(part)
    },
  })
  return new Uint8Array(await new Response(response.body!.pipeThrough(counter)).arrayBuffer())
}

// The content of a file that is about to be stored.

/**
 * Content that is already in memory. Unlike a Blob, it causes garbage collections. Dead Blobs can
 * accumulate until they fill the browser's space for Blobs, and new ones are then unreadable.
 */
export interface BytesContent {
  readonly bytes: Uint8Array<ArrayBuffer>
  readonly size: number
  readonly type: ''
}

export type FileContent = Blob | BytesContent

/** Newer browsers give a Blob a method named `bytes`, so the name alone does not tell. */
export const isBytesContent = (content: FileContent): content is BytesContent =>
  ArrayBuffer.isView((content as BytesContent).bytes)

export const toBlob = (content: FileContent): Blob => (isBytesContent(content) ? new Blob([content.bytes]) : content)

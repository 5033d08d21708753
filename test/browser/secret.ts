/**
 * The secret for tests that open many pages and do not concern passwords. It consists of bytes, as
 * that of a group does, because a password costs each `open` half a second of key derivation.
 */
export const SECRET: Uint8Array = Uint8Array.from({ length: 32 }, (_, at) => at + 1)

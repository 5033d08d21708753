/**
 * The channels that a link carries for others, without reading them: `files` for the content of
 * files, `talk` for what pages say to each other. A link has one only if both of its sides do.
 * Links between tabs of one browser have none for files, because the tabs share a store.
 */
const FURTHER = ['files', 'talk'] as const
type FurtherName = (typeof FURTHER)[number]

/** Something for each of the further channels that there is. */
export type Further<T> = { readonly [Name in FurtherName]?: T }

/** What `make` gives for each further channel. It is left out where that is undefined. */
export const mapFurther = <T>(make: (name: FurtherName) => T | undefined): Further<T> =>
  Object.fromEntries(FURTHER.map((name) => [name, make(name)]).filter(([, made]) => made !== undefined))

/**
 * The channels of a link: `control` for heartbeats and all that is small, `bulk` for snapshots, and
 * the further ones. They are separate so that no large message delays a heartbeat.
 */
export interface LinkEnds<T> extends Further<T> {
  readonly control: T
  readonly bulk: T
}

/**
 * What the mesh knows of the connection that carries a link. Where there is a secret, both sides
 * prove it with this, so that the proof is valid on no other connection.
 */
export interface LinkBinding {
  /** Did this side dial? */
  readonly dialed: boolean
  /**
   * The DTLS fingerprints of both ends. A link over MessagePorts has a random text instead, which
   * no page of another origin knows.
   */
  readonly mine: string
  readonly theirs: string
}

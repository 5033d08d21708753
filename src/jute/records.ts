import type { SessionId } from '../base/ids.ts'
import { jsonable } from '../base/jsonable.ts'
import type { Stat } from '../base/stat.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Reader } from './reader.ts'
import type { Writer } from './writer.ts'

/** One record's layout, for both directions. */
export interface Codec<T> {
  readonly write: (writer: Writer, value: T) => void
  readonly read: (reader: Reader) => T
}

/** The codec of ZooKeeper's Stat record, which takes 68 bytes. */
export const statCodec: Codec<Stat> = {
  write: (writer, stat) => {
    writer.long(stat.czxid).long(stat.mzxid).long(stat.ctime).long(stat.mtime)
    writer.int(stat.version).int(stat.cversion).int(stat.aversion).bigLong(stat.ephemeralOwner)
    writer.int(stat.dataLength).int(stat.numChildren).long(stat.pzxid)
  },
  read: (reader) =>
    // `jsonable` adds a `toJSON` method. Without it, JSON.stringify would throw on
    // `ephemeralOwner`, which is a BigInt.
    jsonable({
      czxid: reader.long() as Zxid,
      mzxid: reader.long() as Zxid,
      ctime: reader.long(),
      mtime: reader.long(),
      version: reader.int(),
      cversion: reader.int(),
      aversion: reader.int(),
      ephemeralOwner: reader.bigLong() as SessionId,
      dataLength: reader.int(),
      numChildren: reader.int(),
      pzxid: reader.long() as Zxid,
    }),
}

/** ZooKeeper's ACL with its Id; `perms` as in PERMISSIONS (opcodes.ts). */
export interface AclRecord {
  readonly perms: number
  readonly scheme: string
  readonly id: string
}

const aclEntry: Codec<AclRecord> = {
  write: (writer, acl) => writer.int(acl.perms).string(acl.scheme).string(acl.id),
  // Some clients send null for an empty string: kazoo's CREATOR_ALL_ACL has the scheme `auth` and
  // no id.
  read: (reader) => ({ perms: reader.int(), scheme: reader.string() ?? '', id: reader.string() ?? '' }),
}

export const aclCodec: Codec<readonly AclRecord[]> = {
  write: (writer, acl) => writer.vector(acl, aclEntry.write),
  // The smallest entry takes 12 bytes: `perms` and two empty strings.
  read: (reader) => reader.vector(aclEntry.read, 12),
}

export const stringsCodec: Codec<readonly string[]> = {
  write: (writer, strings) => writer.vector(strings, (to, text) => to.string(text)),
  // The smallest string takes 4 bytes: its length.
  read: (reader) => reader.vector((from) => from.text(), 4),
}

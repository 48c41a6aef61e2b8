// SPDX-License-Identifier: Apache-2.0
// The identity of a record's publisher. It occupies the key field, which no protocol lets a client write or read, and which earlier
// versions skip (D-1351).
//
//   author := client id length u16 | client id | user name          UTF-8; empty if unknown
import { ATTRIBUTE, KEY_BYTES_MAX, type RecordBatch, type RecordCursor } from './record-batch.ts'

export interface RecordAuthor {
  readonly clientId: string | undefined
  /** Set only if the user was authenticated. */
  readonly userName?: string | undefined
}

export const AUTHOR_ATTRIBUTES = ATTRIBUTE.key | ATTRIBUTE.author

/** A name that does not fit is omitted, because its prefix could be another client's name. The user name has priority. */
export function encodeAuthor({ clientId = '', userName = '' }: RecordAuthor): Buffer<ArrayBuffer> {
  const user = bytesWithin(userName, KEY_BYTES_MAX - 2)
  const id = bytesWithin(clientId, KEY_BYTES_MAX - 2 - user.length)
  // Not pooled, because a connection keeps the result and would pin a whole slab.
  const bytes = Buffer.alloc(2 + id.length + user.length)
  id.copy(bytes, bytes.writeUInt16BE(id.length))
  user.copy(bytes, 2 + id.length)
  return bytes
}

const bytesWithin = (name: string, bytesMax: number): Buffer => Buffer.from(Buffer.byteLength(name) <= bytesMax ? name : '')

/** The author of the cursor's current record, if it was stored. */
export function authorOf({ bytes }: RecordBatch, { attributes, keyStart, keyEnd }: RecordCursor): RecordAuthor | undefined {
  if ((attributes & ATTRIBUTE.author) === 0) return undefined
  const idEnd = keyStart + 2 + bytes.readUInt16BE(keyStart)
  return {
    clientId: bytes.toString('utf8', keyStart + 2, idEnd) || undefined,
    userName: bytes.toString('utf8', idEnd, keyEnd) || undefined,
  }
}

// SPDX-License-Identifier: Apache-2.0
// Wire format of heartbeats and of the probe for a peer's contact with the metadata leader.
//
//   beat    := version-u8 boot-u64         reply := version-u8                 sent to the metadata leader
//   contact := version-u8                  reply := version-u8 reached-u8      whether the peer reaches the metadata leader
import { FieldReader } from '../codec/field-reader.ts'
import { FieldWriter } from '../codec/field-writer.ts'

export const HEARTBEAT_SERVICE = 'Alive'
export const HEARTBEAT_METHOD = Object.freeze({ beat: 'beat', contact: 'contact' })

const VERSION = 1

export const encodeHeartbeat = (boot: number): Buffer => new FieldWriter(VERSION).uint64(boot).take()

export function decodeHeartbeat(bytes: Buffer): number {
  const reader = new FieldReader(bytes, VERSION, 'a heartbeat')
  const boot = reader.uint64()
  reader.end()
  return boot
}

export const EMPTY_MESSAGE: Buffer = new FieldWriter(VERSION).take()

export const encodeContact = (reached: boolean): Buffer => new FieldWriter(VERSION).flag(reached).take()

export function decodeContact(bytes: Buffer): boolean {
  const reader = new FieldReader(bytes, VERSION, 'a contact probe reply')
  const reached = reader.flag()
  reader.end()
  return reached
}

// SPDX-License-Identifier: Apache-2.0
// The calls by which brokers say that they live.
//
//   beat    := version-u8 boot-u64         answer := version-u8                 to the leader of the metadata; who calls is known
//   contact := version-u8                  answer := version-u8 reached-u8      whether the asked node reaches the metadata
import { FieldReader } from '../codec/field/field-reader.ts'
import { FieldWriter } from '../codec/field/field-writer.ts'

export const ALIVE_SERVICE = 'Alive'
export const ALIVE_METHOD = Object.freeze({ beat: 'beat', contact: 'contact' })

const VERSION = 1

export const encodeBeat = (boot: number): Buffer => new FieldWriter(VERSION).uint64(boot).take()

export function decodeBeat(bytes: Buffer): number {
  const reader = new FieldReader(bytes, VERSION, 'a sign of life')
  const boot = reader.uint64()
  reader.end()
  return boot
}

export const EMPTY_MESSAGE: Buffer = new FieldWriter(VERSION).take()

export const encodeContact = (reached: boolean): Buffer => new FieldWriter(VERSION).flag(reached).take()

export function decodeContact(bytes: Buffer): boolean {
  const reader = new FieldReader(bytes, VERSION, 'an answer about the metadata')
  const reached = reader.flag()
  reader.end()
  return reached
}

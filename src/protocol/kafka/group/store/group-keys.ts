// SPDX-License-Identifier: Apache-2.0
// Key layout of groups in the meta service's key-value stores. The root store has the claim. The group's shard has a second claim and
// the state, which early releases kept in the root store.
//
//   claim   := 'kafka/group-claim/' group id                           names the coordinator, in JSON; its revision fences the writes of former ones
//   state   := 'kafka/group/' length u16 | group id | one of
//                'c'                                                   the state in the root store has been copied here
//                'h'                                                   head of the members
//                'm' slot u8 | index u16                               what does not fit into the head
//                'o' topic id (16 bytes) | block u32                   committed offsets
//                's' producer u64 | token u64 | 'o' ...                offsets staged by a transaction
import { prefixEnd } from '#base/binary/bytes'
import type { KvSpan } from '#contract/client/kv-client'
import type { StagedBlock } from '../core/staged-offsets.ts'

/** The key prefixes of one kind of claimed resource. */
export interface KeySpace {
  readonly claims: string
  readonly states: string
}

export const GROUP_KEYS: KeySpace = { claims: 'kafka/group-claim/', states: 'kafka/group/' }

export const spanOf = (prefix: Buffer): KvSpan => ({ gte: prefix, lt: prefixEnd(prefix) })

export const claimKey = ({ claims }: KeySpace, id: string): Buffer => Buffer.from(claims + id)

export function statePrefix({ states }: KeySpace, id: string): Buffer {
  const prefix = Buffer.from(`${states}\0\0${id}`)
  prefix.writeUInt16BE(prefix.length - states.length - 2, states.length)
  return prefix
}

// Names: what follows the prefix, in hexadecimal digits.
export function nameInState({ states }: KeySpace, key: Buffer): string | undefined {
  if (key.length < states.length + 2 || key.toString('latin1', 0, states.length) !== states) return undefined
  return key.toString('hex', states.length + 2 + key.readUInt16BE(states.length))
}

const hex = (value: number, bytes: number): string => value.toString(16).padStart(2 * bytes, '0')

export const COPIED_NAME = '63'
export const HEAD_NAME = '68'
export const CHUNK_NAMES = '6d'
export const BLOCK_NAMES = '6f'
export const STAGED_NAMES = '73'

export const chunkName = (slot: number, index: number): string => CHUNK_NAMES + hex(slot, 1) + hex(index, 2)

export const blockName = (topicId: string, index: number): string => BLOCK_NAMES + topicId + hex(index, 4)

export const blockOfName = (name: string): { readonly topicId: string; readonly index: number } => ({
  topicId: name.slice(2, 34),
  index: Number.parseInt(name.slice(34), 16),
})

export const stagedName = ({ producer, token, topicId, index }: StagedBlock): string =>
  STAGED_NAMES + hex(producer, 8) + hex(token, 8) + blockName(topicId, index)

export const stagedOfName = (name: string): Omit<StagedBlock, 'offsets'> => ({
  producer: Number.parseInt(name.slice(2, 18), 16),
  token: Number.parseInt(name.slice(18, 34), 16),
  ...blockOfName(name.slice(34)),
})

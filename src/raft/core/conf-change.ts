// SPDX-License-Identifier: Apache-2.0
// Membership changes: their encoding in the log and their effect on a configuration.

import { readUint64, writeUint64 } from '#base/binary/bytes'
import { type ConfState, NODE_NONE, type NodeId } from './message.ts'

/** 'addLearner' demotes a voter. 'remove' applies to voters and learners. */
export interface ConfOperation {
  readonly kind: 'addVoter' | 'addLearner' | 'remove'
  readonly node: NodeId
}

/** A change of one voter takes effect directly; several go through joint consensus. The empty change leaves a joint configuration. */
export type ConfChange = readonly ConfOperation[]

export const LEAVE_JOINT: ConfChange = []

const KINDS = ['addVoter', 'addLearner', 'remove'] as const

// change := operation*     operation := kind u8 | node u64
const OPERATION_BYTES = 9

export function encodeConfChange(change: ConfChange): Buffer {
  const bytes = Buffer.alloc(OPERATION_BYTES * change.length)
  let at = 0
  for (const { kind, node } of change) {
    bytes.writeUInt8(KINDS.indexOf(kind), at)
    writeUint64(bytes, node, at + 1)
    at += OPERATION_BYTES
  }
  return bytes
}

/** Undefined when the bytes are not a list of known operations. */
export function decodeConfChange(bytes: Buffer): ConfChange | undefined {
  if (bytes.length % OPERATION_BYTES !== 0) return undefined
  const change: ConfOperation[] = []
  for (let at = 0; at < bytes.length; at += OPERATION_BYTES) {
    const kind = KINDS[bytes.readUInt8(at)]
    if (kind === undefined) return undefined
    change.push({ kind, node: readUint64(bytes, at + 1) })
  }
  return change
}

export const isJoint = (conf: ConfState): boolean => conf.outgoing.length > 0

/** All voters and learners, without duplicates, in ascending order. */
export const membersOf = (conf: ConfState): readonly NodeId[] => ascending(new Set([...conf.voters, ...conf.learners, ...conf.outgoing]))

export const hasVote = (conf: ConfState, node: NodeId): boolean => conf.voters.includes(node) || conf.outgoing.includes(node)

/** The configuration after a change. Undefined if the change is invalid or has no effect. */
export function changedConf(conf: ConfState, change: ConfChange): ConfState | undefined {
  if (change.length === 0) return isJoint(conf) ? leftJoint(conf) : undefined
  if (isJoint(conf)) return undefined
  const voters = new Set(conf.voters)
  const learners = new Set(conf.learners)
  const named = new Set<NodeId>()
  for (const { kind, node } of change) {
    if (named.has(node) || !Number.isSafeInteger(node) || node <= NODE_NONE) return undefined
    named.add(node)
    voters.delete(node)
    learners.delete(node)
    if (kind === 'addVoter') voters.add(node)
    if (kind === 'addLearner') learners.add(node)
  }
  const isFirst = conf.voters.length === 0
  // At least one old voter must remain, to carry the committed entries over.
  if (voters.size === 0 || (!isFirst && conf.voters.every((voter) => !voters.has(voter)))) return undefined
  return isFirst || countChanged(conf.voters, voters) <= 1 ? simplyChanged(conf, voters, learners) : joint(conf, voters, learners)
}

function simplyChanged(conf: ConfState, voters: ReadonlySet<NodeId>, learners: ReadonlySet<NodeId>): ConfState | undefined {
  const changed = { voters: ascending(voters), learners: ascending(learners), outgoing: [], learnersNext: [] }
  return isSame(changed.voters, conf.voters) && isSame(changed.learners, conf.learners) ? undefined : changed
}

/** Enters joint consensus. A demoted voter stays in the outgoing set until the joint configuration ends. */
function joint(conf: ConfState, voters: ReadonlySet<NodeId>, learners: ReadonlySet<NodeId>): ConfState {
  return {
    voters: ascending(voters),
    learners: ascending([...learners].filter((node) => !conf.voters.includes(node))),
    outgoing: conf.voters,
    learnersNext: ascending([...learners].filter((node) => conf.voters.includes(node))),
  }
}

const leftJoint = ({ voters, learners, learnersNext }: ConfState): ConfState => ({
  voters,
  learners: ascending([...learners, ...learnersNext]),
  outgoing: [],
  learnersNext: [],
})

const countChanged = (before: readonly NodeId[], after: ReadonlySet<NodeId>): number =>
  before.filter((node) => !after.has(node)).length + [...after].filter((node) => !before.includes(node)).length

const isSame = (some: readonly NodeId[], others: readonly NodeId[]): boolean =>
  some.length === others.length && some.every((node, at) => node === others[at])

const ascending = (nodes: Iterable<NodeId>): readonly NodeId[] => [...nodes].sort((a, b) => a - b)

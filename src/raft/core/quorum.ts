// SPDX-License-Identifier: Apache-2.0
// Quorum arithmetic for commit indexes and elections, including joint consensus.
import { assert } from '#base/assert'
import { type ConfState, INDEX_NONE, type LogIndex, type NodeId } from './message.ts'

/** Above every index: the commit index of an empty voter set. */
export const INDEX_MAX: LogIndex = Number.MAX_SAFE_INTEGER

/** The voter sets that must each reach a quorum. `outgoing` is empty except during joint consensus. */
export interface VoterSets {
  readonly incoming: readonly NodeId[]
  readonly outgoing: readonly NodeId[]
}

export type VoteResult = 'won' | 'lost' | 'pending'

export const voterSetsOf = (conf: ConfState): VoterSets => ({ incoming: conf.voters, outgoing: conf.outgoing })

export const isVoter = (sets: VoterSets, node: NodeId): boolean => sets.incoming.includes(node) || sets.outgoing.includes(node)

export const isOnlyVoter = (sets: VoterSets, node: NodeId): boolean =>
  sets.incoming.length === 1 && sets.incoming[0] === node && sets.outgoing.every((voter) => voter === node)

export const majority = (count: number): number => Math.floor(count / 2) + 1

/** The highest index stored by a quorum of each voter set. */
export function committedIndex(sets: VoterSets, matched: (voter: NodeId) => LogIndex | undefined): LogIndex {
  return Math.min(committedBy(sets.incoming, matched), committedBy(sets.outgoing, matched))
}

/** Tallies an election. `votes` returns undefined for a voter that has not responded. */
export function voteResult(sets: VoterSets, votes: (voter: NodeId) => boolean | undefined): VoteResult {
  const incoming = resultOf(sets.incoming, votes)
  const outgoing = resultOf(sets.outgoing, votes)
  if (incoming === 'lost' || outgoing === 'lost') return 'lost'
  return incoming === 'won' && outgoing === 'won' ? 'won' : 'pending'
}

/** An empty set imposes no bound, so the joint result is simply the minimum of both sets. */
function committedBy(voters: readonly NodeId[], matched: (voter: NodeId) => LogIndex | undefined): LogIndex {
  if (voters.length === 0) return INDEX_MAX
  const ascending = voters.map((voter) => matched(voter) ?? INDEX_NONE).sort((a, b) => a - b)
  const committed = ascending[voters.length - majority(voters.length)]
  assert(committed !== undefined, 'a majority is never larger than the quorum')
  return committed
}

function resultOf(voters: readonly NodeId[], votes: (voter: NodeId) => boolean | undefined): VoteResult {
  if (voters.length === 0) return 'won'
  let granted = 0
  let refused = 0
  for (const voter of voters) {
    const vote = votes(voter)
    if (vote === true) granted++
    if (vote === false) refused++
  }
  if (granted >= majority(voters.length)) return 'won'
  return voters.length - refused < majority(voters.length) ? 'lost' : 'pending'
}

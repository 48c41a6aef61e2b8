// SPDX-License-Identifier: Apache-2.0
// Checks a peer's message against this replica before the message changes anything. Raft assumes that no replica forgets what it has synced. A peer with a stale,
// empty, truncated or foreign disk breaks that assumption and then sends messages that are impossible in a correct group. They are rejected here, so that the
// assertions behind this point guard against bugs only (D-060).
import { assertNever } from '#base/assert'
import type { RaftLog } from './log.ts'
import type { Membership } from './membership.ts'
import { type AppendRequest, type Entry, type LogIndex, type Message, NODE_NONE, type NodeId, TERM_NONE, type Term } from './message.ts'
import { isFromLeader, type LeaderMessage } from './message-kind.ts'
import type { Election } from './vote/election.ts'

/**
 * Why a peer's message was rejected.
 *
 * - 'malformed': its fields contradict each other, or it forwards a command that cannot be decoded.
 * - 'secondLeader': the sender claims a term that has another leader.
 * - 'conflictingLeader': the sender leads with a log that contradicts entries committed here.
 * - 'conflictingFollower': the sender has committed entries that this leader lacks.
 * - 'conflictingState': indexes and terms match the leader's, but the applied state does not.
 * - 'unfoundedLoss': the sender claims that this replica lost entries, although this process has caught up with a leader.
 */
export type Rejection = 'malformed' | 'secondLeader' | 'conflictingLeader' | 'conflictingFollower' | 'conflictingState' | 'unfoundedLoss'

/** No group counts this far. The bound keeps increments of terms and indexes within the safe integers. */
const COUNTER_MAX = 2 ** 52

/** A leader that this replica refuses to follow. */
interface Conflict {
  readonly leader: NodeId
  readonly term: Term
  readonly reason: Rejection
  /** The commit index at detection. The conflict is over once a compatible leader has advanced it. */
  readonly commit: LogIndex
}

export class MessageValidator {
  readonly #log: RaftLog
  readonly #membership: Membership
  readonly #election: Election
  #conflict: Conflict | undefined

  constructor(log: RaftLog, membership: Membership, election: Election) {
    this.#log = log
    this.#membership = membership
    this.#election = election
  }

  /** Whether a leader was refused, and no other leader has made progress since. */
  get hasConflict(): boolean {
    return this.#conflict?.commit === this.#log.commit
  }

  /** Returns undefined for a message that may be stepped. Remembers a conflicting leader, because its heartbeats alone do not show the conflict. */
  validate(message: Message): Rejection | undefined {
    if (!isWellFormed(message)) return 'malformed'
    const { from, term } = message
    // The log of a deposed leader may legitimately differ.
    if (!isFromLeader(message) || term < this.#election.term) return undefined
    const known = this.hasConflict ? this.#conflict : undefined
    if (known?.leader === from && known.term === term) return known.reason
    // A snapshot would overwrite the disputed entries without comparing them.
    if (known?.reason === 'conflictingLeader' && message.kind === 'snapshotOffer') return known.reason
    const reason = this.#conflictOf(message)
    if (reason !== undefined) this.#conflict = { leader: from, term, reason, commit: this.#log.commit }
    return reason
  }

  #conflictOf(message: LeaderMessage): Rejection | undefined {
    const { leader, term } = this.#election
    if (message.term === term && leader !== NODE_NONE && leader !== message.from) return 'secondLeader'
    return this.#contradictsLog(message) ? 'conflictingLeader' : undefined
  }

  #contradictsLog(message: LeaderMessage): boolean {
    switch (message.kind) {
      case 'appendRequest':
        return this.#contradictsAppend(message)
      case 'heartbeatRequest':
        return message.commitTerm !== TERM_NONE && this.#contradicts(message.commit, message.commitTerm, message.term)
      case 'snapshotOffer':
        return this.#contradicts(message.start.index, message.start.term, message.term)
      case 'timeoutNow':
        return false
      default:
        return assertNever(message)
    }
  }

  #contradictsAppend({ term, previousIndex, previousTerm, entries }: AppendRequest): boolean {
    const log = this.#log
    const isMatching = log.term(previousIndex) === previousTerm
    if (!isMatching && this.#contradicts(previousIndex, previousTerm, term)) return true
    for (const entry of entries) {
      if (entry.index > log.lastIndex) break
      if (this.#contradicts(entry.index, entry.term, term)) return true
    }
    if (!isMatching || !entries.some(isConf)) return false
    const firstNew = entries.findIndex((entry) => log.term(entry.index) !== entry.term)
    return firstNew >= 0 && !this.#membership.canAppend(entries.slice(firstNew))
  }

  /** Whether the leader of `leaderTerm` cannot have an entry of `term` at `index`: it has all committed entries and all of its own, and terms never decrease along a log. */
  #contradicts(index: LogIndex, term: Term, leaderTerm: Term): boolean {
    const log = this.#log
    const own = log.term(index)
    if (own === term) return false
    if (index < log.start.index) return term > log.start.term
    return index <= log.commit || term < log.commitTerm || (own !== undefined && log.lastTerm === leaderTerm)
  }
}

const isConf = ({ kind }: Entry): boolean => kind === 'conf'

function isWellFormed(message: Message): boolean {
  if (message.term > COUNTER_MAX) return false
  if (message.kind === 'snapshotOffer') return message.start.term <= message.term && message.start.index <= COUNTER_MAX
  if (message.kind !== 'appendRequest') return true
  let { previousIndex: index, previousTerm: term } = message
  for (const entry of message.entries) {
    if (entry.index !== ++index || entry.term < term) return false
    term = entry.term
  }
  return term <= message.term
}

// SPDX-License-Identifier: Apache-2.0
// Checks the invariants of one Raft group across all replicas and restarts, from durable writes, applied entries and each replica's status
// after every event. The checks are incremental.
//
//   election safety        each term has at most one leader, elected by durable votes (R12)
//   monotonic              term, vote and commit never regress, even across restarts
//   log matching           index and term determine an entry and its prefix
//   leader completeness    a new leader has every committed entry
//   durability             a restart recovers every synced write
//   state machine safety   each index applies one entry and yields one state
//   commit                 requires an entry of the current term to be durable on a quorum (R20)
//   membership             at most one uncommitted change (R32), proposed after a commit in the leader's term (R33)
import { crc32c } from '#base/binary/crc32c'
import type { ConfState, Entry, GroupStatus, GroupWrite, LogIndex, NodeId, RecoveredGroup, Term } from '#raft'
import { SimFailure } from '../../world/world.ts'
import { ReplicaLog } from './replica-log.ts'

/** The invariant names used in failure messages. */
export type Invariant =
  | 'election safety'
  | 'monotonic'
  | 'log matching'
  | 'leader completeness'
  | 'state machine safety'
  | 'commit'
  | 'membership'
  | 'durability'

export class InvariantBroken extends SimFailure {
  readonly checker: Invariant

  constructor(checker: Invariant, message: string) {
    super(`${checker}: ${message}`)
    this.checker = checker
  }
}

/** A replica's status after the last event. */
interface Seen {
  readonly incarnation: number
  readonly term: Term
  readonly commit: LogIndex
  readonly leads: boolean
}

interface CommitStep {
  /** The term of the replica that reported the commit: an upper bound on the term in which it happened. */
  readonly term: Term
  readonly index: LogIndex
}

const INDEX_SPAN = 2 ** 32

export class RaftChecker {
  readonly #group: number
  readonly #logs = new Map<NodeId, ReplicaLog>()
  /** The logs of nodes that lost their disks. Their earlier acknowledgements may still arrive, also after they have restarted. */
  readonly #lostLogs = new Map<NodeId, ReplicaLog>()
  readonly #seen = new Map<NodeId, Seen>()
  readonly #leaders = new Map<Term, NodeId>()
  /** Terms whose leader has passed the leader completeness check. */
  readonly #complete = new Set<Term>()
  /** By (term, index): checksum of the entry, and the term of the one before it. */
  readonly #sums = new Map<number, number>()
  readonly #previousTerms = new Map<number, Term>()
  /** The checksums of applied entries by index, and of the resulting states. */
  readonly #committed: Term[] = []
  readonly #states: (number | undefined)[] = []
  readonly #commits: CommitStep[] = []
  /** Terms whose leader has committed an entry of its own. */
  readonly #established = new Set<Term>()
  #commit: LogIndex = 0
  #lastIndex: LogIndex = 0
  #latestConf: { readonly applied: LogIndex; readonly conf: ConfState } | undefined

  constructor(group: number) {
    this.#group = group
  }

  /** The highest index known to be committed. */
  get commit(): LogIndex {
    return this.#commit
  }

  /** The highest index that any log was seen to have, durable or not. */
  get lastIndex(): LogIndex {
    return this.#lastIndex
  }

  /** The membership as of the latest entry that any replica was seen to have applied. */
  get conf(): ConfState | undefined {
    return this.#latestConf?.conf
  }

  /** Terms that had a leader. */
  get elections(): number {
    return this.#leaders.size
  }

  /** The log of the group was opened at the start of a process. */
  opened(node: NodeId, recovered: RecoveredGroup | undefined, termOf: (index: LogIndex) => Term | undefined): void {
    const before = this.#logs.get(node)
    if (recovered === undefined) {
      if (before !== undefined) this.#broken('durability', `node ${node} has lost its whole log`)
      return
    }
    const log = ReplicaLog.recovered(recovered, termOf)
    if (before !== undefined) this.#checkKept(node, before, log)
    this.#logs.set(node, log)
  }

  /** A write is durable. */
  written(node: NodeId, write: GroupWrite): void {
    const log = this.#logs.get(node)
    if (log === undefined) {
      if (write.hardState === undefined || write.start === undefined) return
      const begun = new ReplicaLog(write.hardState, write.start)
      this.#logs.set(node, begun)
      begun.write(write)
    } else {
      this.#checkVote(node, log, write)
      log.write(write)
      if (write.entries.length > 0) this.#checkComplete(node, log, log.lastTerm)
    }
    for (const entry of write.entries) {
      this.#checkEntry(node, entry)
      if (entry.kind !== 'conf') continue
      this.#checkEstablished(node, entry)
      if (this.#leaders.get(entry.term) === node) this.#checkMembership(node, { commit: this.#commit, term: entry.term })
    }
  }

  /** Called for an unsynced write, which may contain only a commit index (R5). Anything else must survive a crash. */
  deferred(node: NodeId, { entries, hardState, start }: GroupWrite): void {
    const before = this.#logs.get(node)?.hardState
    const promises = hardState !== undefined && before !== undefined && (hardState.term !== before.term || hardState.vote !== before.vote)
    if (entries.length > 0 || start !== undefined || promises)
      this.#broken('durability', `node ${node} does not wait until its entries, its term or its vote are durable`)
  }

  /** Called when an entry is applied. `state` is the resulting state's hash, if available. */
  applied(node: NodeId, entry: Entry, state: number | undefined): void {
    const { index, term } = entry
    const before = this.#committed[index]
    if (before !== undefined && before !== term) {
      this.#broken('state machine safety', `node ${node} applies entry ${index} of term ${term}, another replica had one of term ${before}`)
    }
    this.#committed[index] = term
    this.#checkEntry(node, entry)
    this.state(node, index, state)
  }

  /** The state of a replica that has applied everything up to `index`. */
  state(node: NodeId, index: LogIndex, state: number | undefined): void {
    if (state === undefined) return
    const before = this.#states[index]
    if (before !== undefined && before !== state) {
      this.#broken(
        'state machine safety',
        `the state of node ${node} after entry ${index} is ${state}, that of another replica was ${before}`,
      )
    }
    this.#states[index] = state
  }

  /** Called when a node loses its disk, and with it its durable state. */
  lost(node: NodeId): void {
    const log = this.#logs.get(node)
    if (log !== undefined) this.#lostLogs.set(node, log)
    this.#logs.delete(node)
    this.#seen.delete(node)
  }

  /** Call with a replica's status after each event of its node. */
  status(node: NodeId, incarnation: number, status: GroupStatus): void {
    const before = this.#seen.get(node)
    const { term, commit, applied, conf } = status
    this.#lastIndex = Math.max(this.#lastIndex, status.lastIndex)
    if (applied > (this.#latestConf?.applied ?? 0)) this.#latestConf = { applied, conf }
    const leads = status.role === 'leader'
    const sameIncarnation = before?.incarnation === incarnation
    if (sameIncarnation && before.term === term && before.commit === commit && before.leads === leads) return
    if (before !== undefined && term < before.term && sameIncarnation)
      this.#broken('monotonic', `the term of node ${node} went from ${before.term} to ${term}`)
    if (sameIncarnation && commit < before.commit)
      this.#broken('monotonic', `the commit index of node ${node} went from ${before.commit} to ${commit}`)
    this.#seen.set(node, { incarnation, term, commit, leads })
    if (leads && !(sameIncarnation && before.leads && before.term === term)) this.#checkLeader(node, status)
    if (commit > this.#commit) this.#checkCommit(node, status)
    if (leads) this.#checkMembership(node, status)
  }

  #checkKept(node: NodeId, before: ReplicaLog, now: ReplicaLog): void {
    const { term, vote, commit } = before.hardState
    const found = now.hardState
    if (found.term < term) this.#broken('monotonic', `node ${node} had term ${term}, and has term ${found.term} after a restart`)
    if (found.term === term && vote !== 0 && found.vote !== vote) {
      this.#broken('monotonic', `node ${node} had voted for ${vote} in term ${term}, and has voted for ${found.vote} after a restart`)
    }
    if (found.commit < commit) this.#broken('monotonic', `node ${node} had commit index ${commit}, and has ${found.commit} after a restart`)
    // An in-flight write may have replaced a suffix; then its entries are of a later term.
    for (let index = Math.max(before.start.index, now.start.index); index <= before.lastIndex; index++) {
      const kept = now.term(index)
      const was = before.term(index) as Term
      if (kept !== undefined && kept > was) return
      if (kept !== was) this.#broken('durability', `node ${node} had entry ${index} of term ${was}, and lacks it after a restart`)
    }
  }

  #checkVote(node: NodeId, { hardState: before }: ReplicaLog, { hardState: now }: GroupWrite): void {
    if (now === undefined) return
    if (now.term < before.term) this.#broken('monotonic', `node ${node} writes term ${now.term} after ${before.term}`)
    if (now.term === before.term && before.vote !== 0 && now.vote !== before.vote) {
      this.#broken('monotonic', `node ${node} votes for ${now.vote} in term ${now.term}, after it had voted for ${before.vote}`)
    }
    if (now.commit < before.commit) this.#broken('monotonic', `node ${node} writes commit index ${now.commit} after ${before.commit}`)
  }

  #checkEntry(node: NodeId, { index, term, kind, data }: Entry): void {
    const at = term * INDEX_SPAN + index
    const sum = crc32c(data) * 4 + (kind === 'normal' ? 0 : kind === 'conf' ? 1 : 2)
    const known = this.#sums.get(at)
    if (known !== undefined && known !== sum)
      this.#broken('log matching', `node ${node} has another entry ${index} of term ${term} than others had`)
    this.#sums.set(at, sum)
    const previous = this.#logs.get(node)?.term(index - 1)
    if (previous === undefined || this.#logs.get(node)?.term(index) !== term) return
    const expected = this.#previousTerms.get(at)
    if (expected !== undefined && expected !== previous) {
      this.#broken(
        'log matching',
        `before entry ${index} of term ${term}, node ${node} has one of term ${previous}, another replica had ${expected}`,
      )
    }
    this.#previousTerms.set(at, previous)
  }

  #checkLeader(node: NodeId, { term, conf }: GroupStatus): void {
    const other = this.#leaders.get(term)
    if (other !== undefined && other !== node) this.#broken('election safety', `nodes ${other} and ${node} both led in term ${term}`)
    this.#leaders.set(term, node)
    // A durable later term also rules out a second vote.
    const voters = [...this.#logs, ...this.#lostLogs]
      .filter(([, { hardState }]) => hardState.term > term || (hardState.term === term && hardState.vote === node))
      .map(([voter]) => voter)
    if (!isQuorum(conf, new Set(voters)))
      this.#broken('election safety', `node ${node} leads in term ${term} with durable votes of only ${voters.join(', ') || 'none'}`)
  }

  /**
   * Runs once the first entry of the leader's term, and so its whole log, is durable on the leader. Before that, entries may be durable
   * only on its voters, because a candidate requests votes while still writing.
   */
  #checkComplete(node: NodeId, log: ReplicaLog, term: Term): void {
    if (this.#leaders.get(term) !== node || this.#complete.has(term)) return
    this.#complete.add(term)
    const step = this.#commits.findLast((earlier) => earlier.term < term)
    const held = step === undefined ? undefined : this.#committed[step.index]
    if (step !== undefined && held !== undefined && !log.holds(step.index, held)) {
      this.#broken(
        'leader completeness',
        `node ${node} leads in term ${term} without entry ${step.index} of term ${held}, which was committed`,
      )
    }
  }

  /**
   * A leader commits only entries of its own term by counting (R20). An entry must be durable on a quorum before any replica reports it as
   * committed (R6).
   */
  #checkCommit(node: NodeId, { commit, conf, term, role }: GroupStatus): void {
    const entryTerm = role === 'leader' ? term : this.#termOnQuorum(commit)
    for (const half of [conf.voters, conf.outgoing]) {
      const holders = half.filter((voter) => [this.#logs, this.#lostLogs].some((logs) => logs.get(voter)?.holds(commit, entryTerm)))
      if (half.length > 0 && holders.length * 2 <= half.length) {
        const text = `node ${node}, ${role} of term ${term}, has committed entry ${commit}, which is durable only on ${holders.join(', ') || 'none'} of ${half.join(', ')}`
        this.#broken('commit', text)
      }
    }
    if (role === 'leader') this.#established.add(term)
    this.#commit = commit
    this.#committed[commit] ??= entryTerm
    const last = this.#commits.at(-1)
    if (last?.term === term) this.#commits.pop()
    if (last === undefined || last.term <= term) this.#commits.push({ term, index: commit })
  }

  #termOnQuorum(index: LogIndex): Term {
    const counts = new Map<Term, number>()
    for (const log of this.#logs.values()) {
      const term = log.term(index)
      if (term !== undefined) counts.set(term, (counts.get(term) ?? 0) + 1)
    }
    return [...counts].sort((a, b) => b[1] - a[1])[0]?.[0] ?? 0
  }

  #checkMembership(node: NodeId, { commit, term }: Pick<GroupStatus, 'commit' | 'term'>): void {
    const open = this.#logs.get(node)?.confChangesAbove(Math.max(commit, this.#commit)) ?? 0
    if (open > 1)
      this.#broken('membership', `node ${node}, leader of term ${term}, has ${open} changes of the membership that are not committed`)
  }

  /** Until a leader commits in its own term, it cannot know the committed membership. */
  #checkEstablished(node: NodeId, { index, term }: Entry): void {
    if (this.#leaders.get(term) === node && !this.#established.has(term))
      this.#broken(
        'membership',
        `node ${node}, leader of term ${term}, changes the membership in entry ${index} before it has committed anything`,
      )
  }

  #broken(invariant: Invariant, message: string): never {
    throw new InvariantBroken(invariant, `group ${this.#group}: ${message}`)
  }
}

/** Whether the nodes include a majority of both halves of a joint configuration. */
export function isQuorum({ voters, outgoing }: ConfState, nodes: ReadonlySet<NodeId>): boolean {
  return [voters, outgoing].every((half) => half.length === 0 || half.filter((voter) => nodes.has(voter)).length * 2 > half.length)
}

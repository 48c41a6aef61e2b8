// SPDX-License-Identifier: Apache-2.0
// The initial log state of new groups, and the consistency check between a recovered log and its state machine.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { BOOTSTRAP_TERM } from './core/bootstrap.ts'
import { type ConfChange, encodeConfChange } from './core/conf-change.ts'
import {
  CONF_NONE,
  type Entry,
  type GroupId,
  HARD_STATE_NONE,
  type HardState,
  type LogIndex,
  type LogStart,
  NODE_NONE,
  type NodeId,
  START_NONE,
} from './core/message.ts'
import type { GroupWrite, LogStore, RecoveredGroup } from './log-store.ts'

const REMEDY =
  'Restore the data directory from a copy that is consistent, or remove it to start empty and lose its content. ' +
  'In a cluster, replace the node instead.'

/** A new group with this node as its only voter. */
export function newGroup(group: GroupId, node: NodeId): RecoveredGroup {
  const start = { ...START_NONE, conf: { ...CONF_NONE, voters: [node] } }
  return { group, hardState: HARD_STATE_NONE, start, lastIndex: start.index, confEntries: [] }
}

/**
 * A new replicated group. Every voter starts with the same first entry, which lists all members, so later joiners learn them from the
 * log. A non-voter starts empty and waits for a leader.
 */
export function newReplicatedGroup(
  group: GroupId,
  node: NodeId,
  voters: readonly NodeId[],
  learners: readonly NodeId[] = [],
): RecoveredGroup {
  const start = START_NONE
  if (!voters.includes(node)) return { group, hardState: HARD_STATE_NONE, start, lastIndex: start.index, confEntries: [] }
  const operations = (kind: 'addVoter' | 'addLearner', nodes: readonly NodeId[]): ConfChange =>
    [...nodes].sort((a, b) => a - b).map((member) => ({ kind, node: member }))
  const data = encodeConfChange([...operations('addVoter', voters), ...operations('addLearner', learners)])
  const first: Entry = { index: start.index + 1, term: BOOTSTRAP_TERM, kind: 'conf', data }
  const hardState = { term: BOOTSTRAP_TERM, vote: NODE_NONE, commit: first.index }
  return { group, hardState, start, lastIndex: first.index, confEntries: [first] }
}

/** The write that creates a group in its log store. */
export const bootstrapWrite = ({ group, hardState, start, confEntries }: RecoveredGroup): GroupWrite => ({
  group,
  entries: confEntries,
  hardState,
  start,
})

/** The stored data is a remnant of an earlier replica on this node. The caller deletes it and adds the group again. */
export class LeftoverReplica extends PlatformError {}

/**
 * Throws dataDamaged unless the log holds everything between what the state machine has applied and what was committed. The error is a
 * `LeftoverReplica` if all data predates `joinIndex`, at which this node last joined the group: no quorum has counted on it since.
 */
export function checkLogMatchesState(recovered: RecoveredGroup, applied: LogIndex, joinIndex: LogIndex = 0): void {
  const { group, hardState, start, lastIndex } = recovered
  const log = `the log holds entries ${start.index + 1} to ${lastIndex}`
  const Mismatch = lastIndex < joinIndex && applied <= joinIndex ? LeftoverReplica : PlatformError
  const mismatch = (what: string): PlatformError =>
    new Mismatch(ERROR_CODES.dataDamaged, `raft group ${group}: ${what}. ${REMEDY}`, {
      detail: { group, applied, commit: hardState.commit, startIndex: start.index, lastIndex },
    })
  if (applied > lastIndex) throw mismatch(`the log has lost entries that were applied: the state covers entry ${applied}, ${log}`)
  if (hardState.commit > lastIndex) throw mismatch(`the log has lost entries that were committed: up to ${hardState.commit}, ${log}`)
  if (applied < start.index) throw mismatch(`the state is older than the beginning of the log: it covers entry ${applied}, ${log}`)
}

/**
 * Entries that were written ahead (D-236) can survive a crash that loses the hard state of their write. The replica has sent nothing in
 * their term, so it enters that term without a vote.
 */
export function hardStateCovering({ hardState }: RecoveredGroup, lastTerm = 0): HardState {
  return lastTerm > hardState.term ? { term: lastTerm, vote: NODE_NONE, commit: hardState.commit } : hardState
}

/** Moves the log start to an installed snapshot. Later entries are kept if the log matches at that index. Returns the resulting state. */
export async function startLogAt(
  start: LogStart,
  recovered: RecoveredGroup,
  store: Pick<LogStore, 'term' | 'write'>,
): Promise<RecoveredGroup> {
  if (recovered.start.index >= start.index) return recovered
  const keeps = store.term(recovered.group, start.index) === start.term
  const { term, vote, commit } = recovered.hardState
  const hardState: HardState =
    term >= start.term ? { term, vote, commit: Math.max(commit, start.index) } : { term: start.term, vote: NODE_NONE, commit: start.index }
  await store.write([{ group: recovered.group, entries: [], hardState, start }], { sync: true })
  const confEntries = keeps ? recovered.confEntries.filter(({ index }) => index > start.index) : []
  return { ...recovered, hardState, start, lastIndex: keeps ? recovered.lastIndex : start.index, confEntries }
}

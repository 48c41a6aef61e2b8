// SPDX-License-Identifier: Apache-2.0
// The configuration entries with which a replicated group begins, before its first election.
import type { ConfChange } from './conf-change.ts'
import type { ConfState, NodeId, Term } from './message.ts'

/** The term of these entries. A replicated group elects its first leader in a later one. */
export const BOOTSTRAP_TERM: Term = 1

/** The changes that lead from `conf` to `voters`. Existing voters change one at a time, because only a leader can end a joint configuration. */
export function bootstrapChanges(conf: ConfState, voters: readonly NodeId[]): readonly ConfChange[] {
  const added = voters.filter((node) => !conf.voters.includes(node)).map((node) => ({ kind: 'addVoter' as const, node }))
  if (conf.voters.length === 0) return [added]
  const removed = conf.voters.filter((node) => !voters.includes(node)).map((node) => ({ kind: 'remove' as const, node }))
  return [...removed, ...added].map((operation) => [operation])
}

// SPDX-License-Identifier: Apache-2.0
// What release 0.2.0 would get wrong after a rollback, because it does not know the boundaries of handovers.
import { type RollbackRisk, riskWithout } from '#base/compatibility/rollback-risk'
import type { Hashing } from '#base/port/hashing'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import { TopicMove } from '#contract/topic/topic-move'
import { PagedState } from '../settings/paged-state.ts'
import { HANDOVER_FORMAT, type HandoverState } from './handover-state.ts'

export function handoverRisks(state: HandoverState | undefined): readonly RollbackRisk[] {
  const shifted = state?.boundaries.filter(({ firstOffset }) => firstOffset > 0) ?? []
  return shifted.map(({ move }) =>
    riskWithout(
      'standaloneHandovers',
      `${new TopicMove(move)} have changed their storage: backlogs would be reordered, and replay offsets fall`,
    ),
  )
}

/** For a tenant that is not running. */
export async function storedHandoverRisks(tables: ClusterTables, hashing: Pick<Hashing, 'hash'>): Promise<readonly RollbackRisk[]> {
  const table = new PagedState(tables, hashing, HANDOVER_FORMAT)
  await table.watch(() => undefined)
  return handoverRisks(table.state)
}

// SPDX-License-Identifier: Apache-2.0
// Asks all processes what they hold only in memory, for the previews of a tenant's suspension and a node's removal.
import type { NodeId } from '#base/port/peer-transport'
import type { MemoryContents, MemoryCounts } from '#contract/change/memory-contents'
import type { ClusterQueries, NodeResponses } from '#contract/client/cluster/cluster-queries'
import type { TenantId } from '#contract/record/tenant'
import type { EngineService } from '#engine'

export interface MemorySurvey {
  readonly ofTenant: (id: TenantId) => Promise<MemoryContents>
  /** Includes the node's workers. */
  readonly ofNode: (node: NodeId) => Promise<MemoryContents>
}

/** A meta-only node has no `engine`, and only a worker has a `parent`. */
export function composeMemorySurvey(nodes: ClusterQueries, engine: EngineService | undefined, parent: NodeId | undefined): MemorySurvey {
  const query = nodes.share('memoryContents', {
    ofTenant: async (id: TenantId) => engine?.countInMemory((tenant) => tenant === id),
    ofNode: async (node: NodeId) => (node === nodes.self || node === parent ? engine?.countInMemory(() => true) : undefined),
  })
  return {
    ofTenant: async (id) => {
      const { answers, missing } = await query.all('ofTenant', [id])
      return { ...sumOf(answers), isComplete: missing.length === 0 }
    },
    ofNode: async (node) => {
      const { answers, missing } = await query.all('ofNode', [node])
      return { ...sumOf(answers), isComplete: !missing.includes(node) }
    },
  }
}

const sumOf = (answers: NodeResponses<MemoryCounts | undefined>['answers']): MemoryCounts => ({
  queueMessages: answers.reduce((sum, { value }) => sum + (value?.queueMessages ?? 0), 0),
  partitionRecords: answers.reduce((sum, { value }) => sum + (value?.partitionRecords ?? 0), 0),
})

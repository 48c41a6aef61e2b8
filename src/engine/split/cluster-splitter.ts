// SPDX-License-Identifier: Apache-2.0
// The splitter of stripes as every node has it, including a meta-only node, which asks the engines.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { GroupSplitter, SplitProgress } from '#contract/client/cluster/group-split'
import type { TenantDirectory } from '#contract/client/tenant-directory'
import type { StripeSplits } from './stripe-splits.ts'

const QUERY_MS = 5_000
const READERS_NAMED_MAX = 10

/** `local` is undefined on a node without an engine. */
export function clusterStripeSplitter(
  nodes: ClusterQueries,
  local: Pick<StripeSplits, 'splitter' | 'lineage'> | undefined,
  tenants: Pick<TenantDirectory, 'all'>,
): GroupSplitter {
  const splitter = local?.splitter
  const engines = nodes.share('stripeSplits', {
    progress: async () => (splitter?.isRunning === true ? await splitter.progress() : undefined),
    readers: async () => (splitter?.isRunning === true ? await local?.lineage.unorderedReaders() : undefined),
  })
  const progressOfEngines = async (): Promise<SplitProgress> => {
    const { answers } = await engines.all('progress', [])
    return answered(answers).reduce((furthest, one) => (one.groups > furthest.groups ? one : furthest))
  }
  return {
    drivesHere: () => splitter?.drivesHere() === true,
    advance: async ({ to }) => (await splitter?.advance(to)) === true,
    progress: () => splitter?.progress() ?? progressOfEngines(),
    refusal: async ({ to, force }) => {
      // An election is no reason to refuse.
      const obstacle = (await splitter?.obstacle(to)) && (await splitter?.obstacle(to))
      if (obstacle !== undefined || force) return obstacle
      // Each node has its own Kafka views, and knows only those of running tenants.
      const { answers } = await engines.all('readers', [], { withinMs: QUERY_MS })
      const suspended = [...tenants.all()].filter(({ state, isUsed }) => state === 'suspended' && isUsed)
      const unknown = suspended.map(({ name }) => `any Kafka view or RocketMQ group of the suspended tenant '${name}'`)
      return refusalFor([...answered(answers).flat(), ...unknown])
    },
  }
}

function answered<Value>(answers: readonly { readonly value: Value | undefined }[]): readonly Value[] {
  const values = answers.flatMap(({ value }) => (value === undefined ? [] : [value]))
  if (values.length === 0) throw new PlatformError(ERROR_CODES.notReady, 'no engine or broker answers; try again')
  return values
}

function refusalFor(reported: readonly string[]): string | undefined {
  const readers = [...new Set(reported)].sort()
  if (readers.length === 0) return undefined
  const more = readers.length > READERS_NAMED_MAX ? ` and ${readers.length - READERS_NAMED_MAX} more` : ''
  const named = readers.slice(0, READERS_NAMED_MAX).join(', ') + more
  return `a split can reorder a topic's messages for ${named}; none is lost. To accept that, repeat the request with --force`
}

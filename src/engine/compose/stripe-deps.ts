// SPDX-License-Identifier: Apache-2.0
// Creates the dependencies shared by all logs of a storage type.

import type { LogDescription, StorageType } from '#contract/client/engine-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { createEvictionCounter, createStripeMetrics } from '../engine-metrics.ts'
import type { EngineMeta, EngineOptions, EnginePorts } from '../engine-options.ts'
import { ChunkPageBudget } from '../log/read/chunk-pages.ts'
import { TABLE_TYPES } from '../log/state/table-set.ts'
import { CHUNK_SPAN_MS_MAX, ChunkBuilder, type ChunkWriter } from '../log/store/chunk-builder.ts'
import { EntryCache } from '../log/store/entry-cache.ts'
import { InlineChunkBuilder } from '../log/store/inline-chunk-builder.ts'
import { ReferenceBuilder } from '../log/store/reference-builder.ts'
import type { CommitListener, StripeDeps } from '../log/stripe-machine.ts'
import { TailBudget } from '../log/tail.ts'
import { tenantOf } from '../log/tenant-name.ts'
import { TopicBudget } from '../log/topic/topic-budget.ts'

/** Bytes that wait for the store before a log stops applying. */
const BACKLOG_BYTES_MAX = 64 * 1024 * 1024
/** Every replica pays for each write of a log, so a cluster collects for longer. */
const CLUSTER_LINGER_MS = 1_000
/** Read cache shared by all segment logs. */
const ENTRY_CACHE_BYTES = 4 * 1024 * 1024
/** About 20,000 chunks, for all consumers of partitions. */
const CHUNK_PAGES_BYTES = 4 * 1024 * 1024

export type StripeDepsByType = Readonly<Record<StorageType, StripeDeps>>

export function createStripeDeps(
  ports: EnginePorts,
  { tailBytes, memoryBytes, topicCacheBytes, keepsRecords, reserve, lingerMs }: EngineOptions,
  meta: EngineMeta,
  { listener, unpacker, node, requireCopyable }: Pick<StripeDeps, 'listener' | 'unpacker' | 'node' | 'requireCopyable'>,
): StripeDepsByType {
  const entryCache = new EntryCache(ENTRY_CACHE_BYTES)
  const pageBudget = new ChunkPageBudget(CHUNK_PAGES_BYTES)
  const topicBudget = new TopicBudget(topicCacheBytes)
  ports.metrics.gauge('robustmq_engine_topic_cache_bytes', 'Estimated memory of the cached topics.', () => topicBudget.bytes)
  const inlineChunkBuilder = new InlineChunkBuilder()
  const depsOf = (storage: StorageType, budgetBytes: number, chunkBuilder: ChunkWriter): StripeDeps => ({
    ports,
    meta,
    listener,
    metrics: createStripeMetrics(ports.metrics, storage),
    budget: new TailBudget(budgetBytes, createEvictionCounter(ports.metrics, storage)),
    topicBudget,
    chunkBuilder,
    inlineChunkBuilder,
    entryCache,
    pageBudget,
    unpacker,
    backlog: { bytesMax: BACKLOG_BYTES_MAX, lingerMs: lingerMs ?? (node === undefined ? CHUNK_SPAN_MS_MAX : CLUSTER_LINGER_MS) },
    keepsRecords,
    node,
    reserve,
    tableTypes: TABLE_TYPES,
    tenant: DEFAULT_TENANT,
    requireCopyable,
  })
  return {
    rocksdb: depsOf('rocksdb', tailBytes, new ChunkBuilder()),
    memory: depsOf('memory', memoryBytes, new ChunkBuilder()),
    segment: depsOf('segment', tailBytes, new ReferenceBuilder()),
  }
}

/** The dependencies of one log. Its retained messages are written in its tenant's name. */
export function stripeDepsOf(
  shared: StripeDepsByType,
  description: LogDescription,
  inMemory: (tenant: TenantId) => CommitListener,
): StripeDeps {
  const { storage, tenant } = description
  const deps = storage === 'memory' ? { ...shared.memory, listener: inMemory(tenantOf(description)) } : shared[storage]
  if (tenant === undefined) return deps
  return { ...deps, tenant, meta: { retain: (writes) => deps.meta.retain(writes.map((write) => ({ ...write, tenant }))) } }
}

// SPDX-License-Identifier: Apache-2.0
// One log without the service around it, on the fakes of an engine.

import type { StorageType } from '#contract/client/engine-client'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import type { EpochPins } from '../../../../src/engine/log/append/pin-gate.ts'
import { ChunkPageBudget } from '../../../../src/engine/log/read/chunk-pages.ts'
import { Unpacker } from '../../../../src/engine/log/read/unpacker.ts'
import { TABLE_TYPES } from '../../../../src/engine/log/state/table-set.ts'
import { ChunkBuilder } from '../../../../src/engine/log/store/chunk-builder.ts'
import { EntryCache } from '../../../../src/engine/log/store/entry-cache.ts'
import { InlineChunkBuilder } from '../../../../src/engine/log/store/inline-chunk-builder.ts'
import { ReferenceBuilder } from '../../../../src/engine/log/store/reference-builder.ts'
import { Stripe } from '../../../../src/engine/log/stripe.ts'
import type { CommitListener, StripeDeps } from '../../../../src/engine/log/stripe-machine.ts'
import { TailBudget } from '../../../../src/engine/log/tail.ts'
import { TopicBudget } from '../../../../src/engine/log/topic/topic-budget.ts'
import { HandClock } from '../../hand-clock.ts'
import { FakeMeta, ManualClock, TINY_TOPIC_CACHE_BYTES } from '../engine-node.ts'
import { ModelKv } from '../model-kv.ts'
import { JsonFormat } from '../packed-samples.ts'

export interface StandaloneStripeOptions {
  readonly storage: StorageType
  readonly kv?: StripeDeps['ports']['kv']
  readonly clock?: ManualClock
  readonly meta?: FakeMeta
  readonly listener?: CommitListener
  readonly crash?: (reason: Error) => void
  /** The memory budget for batches that are already stored. */
  readonly tailBytes?: number
  /** Set for a replica in a cluster. */
  readonly node?: number
  readonly tableTypes?: StripeDeps['tableTypes']
  /** False for a broker node, which has only the tail. */
  readonly keepsRecords?: boolean
  readonly pins?: EpochPins
}

const COUNTER = { add: () => {} }
const HISTOGRAM = { observe: () => {} }

export const METRICS: StripeDeps['metrics'] = {
  appendedRecords: COUNTER,
  appendedBytes: COUNTER,
  appendSeconds: HISTOGRAM,
  batchRecords: HISTOGRAM,
  batchBytes: HISTOGRAM,
  duplicates: COUNTER,
  plans: { nothing: COUNTER, topics: COUNTER, chunks: COUNTER, tail: COUNTER },
  retentionRecords: COUNTER,
  retentionBytes: COUNTER,
}

/** Creates log 0. */
export function standaloneStripe({ storage, ...options }: StandaloneStripeOptions): Stripe {
  const logger = { log: () => {}, scope: () => logger }
  const crash =
    options.crash ??
    ((reason: Error): never => {
      throw reason
    })
  const unpacker = new Unpacker(new HandClock())
  unpacker.format = new JsonFormat()
  const deps: StripeDeps = {
    ports: {
      kv: options.kv ?? new ModelKv(),
      clock: options.clock ?? new ManualClock(),
      logger,
      crash,
      probe: { reached: () => {}, fault: () => false },
    },
    meta: options.meta ?? new FakeMeta(),
    listener: options.listener ?? { onCommitted: () => {} },
    metrics: METRICS,
    budget: new TailBudget(options.tailBytes ?? 1 << 20, () => {}),
    topicBudget: new TopicBudget(TINY_TOPIC_CACHE_BYTES),
    inlineChunkBuilder: new InlineChunkBuilder(),
    chunkBuilder: storage === 'segment' ? new ReferenceBuilder() : new ChunkBuilder(),
    pageBudget: new ChunkPageBudget(64 * 1024),
    entryCache: new EntryCache(1 << 20),
    unpacker,
    backlog: { bytesMax: 1 << 24, lingerMs: 20 },
    keepsRecords: options.keepsRecords ?? true,
    node: options.node,
    requireCopyable: () => {},
    tableTypes: options.tableTypes ?? TABLE_TYPES,
    tenant: DEFAULT_TENANT,
    reserve: undefined,
  }
  return new Stripe(0, storage, deps, options.pins)
}

// SPDX-License-Identifier: Apache-2.0
// A restartable engine on fakes: manually committed groups, a manual clock and a forkable store.

import { NEW_INSTALLATION } from '#base/compatibility/compatibility'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { CataloguedLog, LogCatalogue, LogCreation } from '#contract/client/cluster/log-catalogue'
import type { AppendOutcome, LogId, TailSink } from '#contract/client/engine-client'
import type { RetainedWrite } from '#contract/client/meta-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import type { OriginMark } from '#contract/record/origin-mark'
import { ATTRIBUTE, RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { type EngineClusterOptions, type EngineOptions, EngineService, type SegmentStore } from '#engine'
import type { Entry } from '#raft'
import type { RetentionLimits } from '../../../src/engine/log/maintenance/retention.ts'
import { SimDisk } from '../../sim/port/disk.ts'
import { SimRandom } from '../../sim/world/random.ts'
import { resolverOf } from '../contract/topic/resolvers.ts'
import { FakeCatalogue, FakeLogGroups } from './fake-log-groups.ts'
import { ManualGroup, settled } from './manual-group.ts'
import { ModelKv } from './model-kv.ts'

export { settled }

export class ManualClock implements Clock {
  nowMs = 1_000_000
  #timers: { readonly atMs: number; readonly fire: () => void }[] = []

  monotonic(): number {
    return this.nowMs
  }

  realtime(): number {
    return this.nowMs
  }

  after(delayMs: number, fire: () => void): Timer {
    const timer = { atMs: this.nowMs + delayMs, fire }
    this.#timers.push(timer)
    return {
      cancel: () => {
        this.#timers = this.#timers.filter((other) => other !== timer)
      },
    }
  }

  endOfJob(fire: () => void): void {
    this.endOfTurn(fire)
  }

  endOfTurn(fire: () => void): void {
    queueMicrotask(fire)
  }

  /** Advances time, fires due timers and waits for the resulting work. */
  async pass(ms: number): Promise<void> {
    this.nowMs += ms
    const due = this.#timers.filter((timer) => timer.atMs <= this.nowMs)
    this.#timers = this.#timers.filter((timer) => timer.atMs > this.nowMs)
    for (const timer of due) timer.fire()
    await settled()
  }
}

export class FakeMeta {
  readonly tables = undefined
  readonly compatibility = NEW_INSTALLATION
  readonly catalogue = new FakeCatalogue()
  readonly calls: (readonly RetainedWrite[])[] = []
  /** The retained-message view: position and payload by topic. */
  readonly view = new Map<string, { readonly position: number; readonly payload: string | undefined }>()
  failure: PlatformError | undefined
  /** Retained values of this topic are rejected permanently. */
  refusedTopic: string | undefined
  #gate: Promise<void> | undefined

  /** Calls wait until the returned function is called. */
  hold(): () => void {
    let open: () => void = () => {}
    this.#gate = new Promise((resolve) => {
      open = resolve
    })
    return open
  }

  createLog(log: CataloguedLog): Promise<LogCreation> {
    return this.catalogue.create(log)
  }

  removeLog(log: CataloguedLog): Promise<void> {
    return this.catalogue.remove(log)
  }

  logs(): Promise<LogCatalogue> {
    return this.catalogue.list()
  }

  async retain(writes: readonly RetainedWrite[]): Promise<void> {
    this.calls.push(writes)
    await this.#gate
    if (this.failure !== undefined) throw this.failure
    if (writes.some((write) => write.topic === this.refusedTopic)) throw new PlatformError(ERROR_CODES.tooLarge, 'too large')
    for (const { topic, position, message } of writes) {
      if (position < (this.view.get(topic)?.position ?? -1)) continue
      this.view.set(topic, { position, payload: message?.payload.toString() })
    }
  }
}

/** The logs of a node with one stripe that have a store. Log 1 is in memory. */
export const STORED_LOGS = [
  { storage: 'rocksdb', log: 0 },
  { storage: 'segment', log: 2 },
] as const

/** Holds two topics, so that most tests also exercise eviction. */
export const TINY_TOPIC_CACHE_BYTES = 500

export interface NodeOptions extends Partial<EngineOptions> {
  readonly retention?: RetentionLimits & {
    readonly intervalMs: number
    readonly topics?: readonly (RetentionLimits & { filter: string })[]
  }
  readonly kv?: ModelKv
  readonly clock?: ManualClock
  readonly meta?: FakeMeta
  /** Entries of stripes, and of the other logs. */
  readonly logs?: ReadonlyMap<LogId, readonly Entry[]>
  readonly disk?: ReadonlyMap<LogId, readonly Entry[]>
  /** Set for a node in a cluster. */
  readonly cluster?: EngineClusterOptions
}

export class EngineNode {
  readonly kv: ModelKv
  readonly clock: ManualClock
  readonly meta: FakeMeta
  readonly engine: EngineService
  /** The running groups. */
  readonly groups = new Map<LogId, ManualGroup>()
  /** The groups of dynamically created logs. */
  readonly logGroups: FakeLogGroups
  readonly reached: string[] = []
  readonly counters = new Map<string, number>()
  readonly crashes: Error[] = []
  readonly #options: NodeOptions

  constructor(options: NodeOptions = {}) {
    this.#options = options
    this.kv = options.kv ?? new ModelKv()
    this.clock = options.clock ?? new ManualClock()
    this.meta = options.meta ?? new FakeMeta()
    const logger = { log: () => {}, scope: () => logger }
    const count = (name: string, labels: Readonly<Record<string, string>> = {}) => ({
      add: (by: number) => {
        const key = [name, ...Object.values(labels)].join(' ')
        this.counters.set(key, (this.counters.get(key) ?? 0) + by)
      },
    })
    const metrics = {
      counter: (name: string, _help: string, labels?: Readonly<Record<string, string>>) => count(name, labels),
      gauge: () => {},
      histogram: () => ({ observe: () => {} }),
    }
    const probe = { reached: (name: string) => void this.reached.push(name), fault: () => false }
    const crash = (reason: Error) => void this.crashes.push(reason)
    this.logGroups = new FakeLogGroups(this.groups, options.disk ?? new Map())
    const { maxAgeMs = 0, maxBytes = 0, intervalMs = 60_000, topics = [] } = options.retention ?? {}
    const rows = topics.map((limits) => ({ filter: limits.filter, maxAge: limits.maxAgeMs, maxBytes: limits.maxBytes }))
    this.engine = new EngineService(
      { kv: this.kv, clock: this.clock, logger, metrics, crash, probe, counterStart: 0, random: new SimRandom(1) },
      {
        node: 1,
        stripes: options.stripes ?? 1,
        memoryBytes: options.memoryBytes ?? 1 << 20,
        spill: { disk: new SimDisk(), freeMinBytes: 0, queueBytesMax: 0 },
        tailBytes: options.tailBytes ?? 1 << 20,
        topicCacheBytes: options.topicCacheBytes ?? TINY_TOPIC_CACHE_BYTES,
        lingerMs: 20,
        topics: resolverOf(rows, { maxAge: maxAgeMs, maxBytes }),
        retentionIntervalMs: intervalMs,
        scrubRate: options.scrubRate ?? 0,
        scrubbed: options.scrubbed ?? {
          files: async () => ({ damaged: [], verified: new Map() }),
          hasPeers: () => false,
          ranges: [],
        },
        diskSpace: options.diskSpace,
        archives: options.archives,
        external: options.archives,
        keepsRecords: true,
        relocateLog: async () => {},
        splits: undefined,
        reserve: undefined,
        independentLogsMax: options.independentLogsMax ?? 100,
      },
      this.meta,
      this.#segmentStore(),
      this.logGroups,
      options.cluster,
    )
    for (const { id, machine } of this.engine.machines()) this.groups.set(id, new ManualGroup(machine, options.logs?.get(id) ?? []))
    for (const [log, group] of this.groups) this.engine.connect(log, group, group)
  }

  static async start(options: NodeOptions = {}): Promise<EngineNode> {
    const node = new EngineNode(options)
    for (const group of node.groups.values()) await group.start()
    await node.engine.start()
    // With a monitored disk, this would start the purging, which tests time themselves.
    if (options.diskSpace === undefined) node.engine.defaultTenant.setHoldSource(async () => {})
    return node
  }

  /** Models each entry as a separate file. */
  #segmentStore(): SegmentStore {
    const logs = (): LogId[] =>
      this.engine.defaultTenant.logs().flatMap(({ id, storage, model }) => (storage === 'segment' && model === 'shared' ? [id] : []))
    return {
      pressure: () => {
        const groups = logs().map((log) => ({ log, group: this.group(log) }))
        const kept = groups.map(({ group }) => group.entries.slice(group.compactedTo).reduce((sum, { data }) => sum + data.length, 0))
        return {
          bytes: kept.reduce((sum, bytes) => sum + bytes, 0),
          freedBytes: groups.reduce((sum, { group }) => sum + group.compactedTo, 0),
          holders: groups.map(({ log, group }) => ({ log, through: group.compactedTo + 1 })),
        }
      },
      reclaim: async () => {
        for (const log of logs()) this.group(log).compact()
      },
    }
  }

  group(log: LogId): ManualGroup {
    return this.groups.get(log) as ManualGroup
  }

  /** Restarts from what a killed process leaves: the current store (or `kv`), and the committed entries of the durable logs. */
  restart(kv = this.kv.fork()): Promise<EngineNode> {
    return this.backup(kv)()
  }

  /** Captures what `restart` starts from. The returned function starts that node. */
  backup(kv = this.kv.fork()): () => Promise<EngineNode> {
    const logs = new Map<LogId, readonly Entry[]>()
    const disk = new Map(this.logGroups.disk)
    for (const { id, storage, model, set, tenant } of this.engine.measuredLogs.logs()) {
      const group = this.groups.get(id)
      const isInitial = model === 'shared' && set === undefined && tenant === undefined
      if (storage !== 'memory' && group !== undefined) (isInitial ? logs : disk).set(id, [...group.entries])
    }
    return () => EngineNode.start({ ...this.#options, kv, clock: this.clock, meta: this.meta, logs, disk })
  }

  /** Appends; the outcome is filled in when it is known. */
  append(log: LogId, batch: RecordBatch): { outcome: AppendOutcome | undefined } {
    const answer: { outcome: AppendOutcome | undefined } = { outcome: undefined }
    let returned = false
    this.engine.defaultTenant.append(log, batch, (outcome) => {
      if (!returned || answer.outcome !== undefined) throw new Error('an append is answered once, after it has returned')
      answer.outcome = outcome
    })
    returned = true
    return answer
  }

  /** Appends and commits. */
  async write(log: LogId, records: readonly SampleRecord[]): Promise<void> {
    const answer = this.append(log, batchOf(records))
    await this.group(log).commit()
    if (answer.outcome?.kind !== 'appended') throw new Error(`not appended: ${JSON.stringify(answer.outcome)}`)
  }

  /** Gives applied batches the time to reach the store. */
  async flush(): Promise<void> {
    await this.clock.pass(50)
    await settled()
  }

  /** Everything that matches from a position on, read call by call. */
  async readAll(log: LogId, filters: readonly string[], from = 0, bytesMax = 1000): Promise<SeenRecord[]> {
    const seen: SeenRecord[] = []
    for (let next = from; ; ) {
      const result = await this.engine.defaultTenant.read({ log, from: next, filters, bytesMax })
      seen.push(...recordsOf(result.batches))
      if (result.next === next && !result.atEnd) throw new Error(`a read at ${next} made no progress`)
      next = result.next
      if (result.atEnd) return seen
    }
  }
}

export interface SampleRecord {
  readonly topic: string
  readonly payload?: string
  readonly qos?: number
  readonly retain?: boolean
  readonly publisher?: number
  readonly sequence?: number
  readonly key?: string
  readonly epoch?: number
  readonly expiryMs?: number
  readonly mark?: OriginMark
}

export interface SeenRecord {
  readonly position: number
  readonly topic: string
  readonly payload: string
}

const NONE = Buffer.alloc(0)

export function batchOf(records: readonly SampleRecord[]): RecordBatch {
  const builder = new RecordBatchBuilder(64)
  for (const {
    topic,
    payload = 'x',
    qos = 1,
    retain = false,
    publisher = 1,
    sequence = -1,
    key,
    epoch = 0,
    expiryMs = 0,
    mark,
  } of records) {
    const bytes = Buffer.from(payload)
    const attributes =
      qos |
      (retain ? ATTRIBUTE.retain : 0) |
      (sequence >= 0 ? ATTRIBUTE.sequence : 0) |
      (key === undefined ? 0 : ATTRIBUTE.key) |
      (expiryMs === 0 ? 0 : ATTRIBUTE.expiry) |
      (epoch === 0 ? 0 : ATTRIBUTE.epoch) |
      (mark === undefined ? 0 : ATTRIBUTE.mark)
    const place = [bytes, 0, bytes.length, builder.recordCount] as const
    builder.append(builder.topic(topic), attributes, publisher, expiryMs, sequence, NONE, ...place, Buffer.from(key ?? ''), epoch, mark)
  }
  return builder.build()
}

/** Decodes the records of batches, validating each batch as if read from disk. */
export function recordsOf(batches: readonly RecordBatch[]): SeenRecord[] {
  const seen: SeenRecord[] = []
  const cursor = new RecordCursor()
  for (const batch of batches) {
    const parsed = RecordBatch.parse(batch.bytes)
    cursor.reset(parsed)
    while (cursor.next())
      seen.push({
        position: cursor.position,
        topic: parsed.topics[cursor.topic] as string,
        payload: parsed.bytes.toString('utf8', cursor.payloadStart, cursor.end),
      })
  }
  return seen
}

/** A sink that records the batches delivered to it. */
export class RecordingSink implements TailSink {
  readonly seen: { readonly log: LogId; readonly position: number; readonly topic: string }[] = []

  onCommitted(log: LogId, batch: RecordBatch): void {
    for (const { position, topic } of recordsOf([batch])) this.seen.push({ log, position, topic })
  }
}

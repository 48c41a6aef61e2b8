// SPDX-License-Identifier: Apache-2.0
// An engine on fakes with archives in memory. Its groups commit by themselves while time passes.

import { must } from '#base/assert'
import type { TopicRow } from '#base/config/topic-table'
import type { LogId } from '#contract/client/engine-client'
import type { Archive } from '#contract/client/pack-store'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import type { ArchiveOptions } from '#engine'
import { SimRandom } from '../../../sim/world/random.ts'
import { placementsOf, resolverOf } from '../../contract/topic/resolvers.ts'
import { EngineNode, type NodeOptions, type SeenRecord, settled } from '../engine-node.ts'
import { place } from '../place.ts'
import { MemoryStore } from './memory-store.ts'
import { RootKv } from './root-kv.ts'

export const SECOND = 1_000
export const EPOCH_MS = 10 * SECOND
export const NEVER = Number.POSITIVE_INFINITY
export const OWNER = 'plant-a1b2c3d4e5f6'
export const PLANT: TopicRow = { filter: 'plant/#', archive: 'cold', keepLocal: 10 * SECOND }

const STEP_MS = 250

export class ArchivingNode {
  readonly cold = new MemoryStore()
  readonly warm = new MemoryStore()
  readonly root = new RootKv(OWNER)
  /** What was written, by log. */
  readonly written = new Map<LogId, SeenRecord[]>()
  node = undefined as unknown as EngineNode
  wholePacksBeforeMs = 0
  #all: readonly Archive[] = []
  #tables: readonly TopicRow[] = []

  static async start(tables: readonly TopicRow[], options: NodeOptions = {}): Promise<ArchivingNode> {
    const one = new ArchivingNode()
    const retention = { maxAgeMs: 0, maxBytes: 0, intervalMs: SECOND }
    one.node = await EngineNode.start({ tailBytes: 0, retention, ...options, archives: one.#options() })
    one.setTopics(tables)
    return one
  }

  get engine(): EngineNode['engine'] {
    return this.node.engine
  }

  get archives(): NonNullable<EngineNode['engine']['archives']> {
    return this.engine.archives as NonNullable<EngineNode['engine']['archives']>
  }

  setTopics(tables: readonly TopicRow[], resolver = resolverOf(tables)): void {
    this.#tables = tables
    this.archives.setTopics(DEFAULT_TENANT, resolver)
    this.engine.externalTopics.setTopics(DEFAULT_TENANT, resolver)
    place(this.engine, placementsOf(tables))
  }

  /** Like a reload that gives the archive 'cold' another location. */
  relocateCold(store: MemoryStore, settings: Partial<Archive> = {}): void {
    this.#all = this.#all.map((archive) => (archive.name === 'cold' ? { ...archive, ...settings, store } : archive))
  }

  /** Restarts as after a kill: no work of the previous process continues. */
  async restart(start = this.node.backup()): Promise<void> {
    void this.engine.stop()
    this.node = await start()
    this.setTopics(this.#tables)
  }

  /** Writes batches 100 ms apart, each with one record of about 100 bytes per topic. */
  async write(log: LogId, topics: readonly string[], batches: number): Promise<void> {
    const written = this.written.get(log) ?? []
    this.written.set(log, written)
    for (let left = batches; left > 0; left--) {
      const base = this.engine.defaultTenant.extent(log).end
      const records = topics.map((topic, at) => ({ position: base + at, topic, payload: String(base + at).padEnd(80, '.') }))
      await this.node.write(log, records)
      written.push(...records)
      await this.pass(100)
    }
  }

  /** The records written to topics with the given prefix. */
  expected(log: LogId, prefix = '', from = 0): SeenRecord[] {
    return (this.written.get(log) ?? []).filter(({ topic, position }) => topic.startsWith(prefix) && position >= from)
  }

  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= STEP_MS) {
      await this.node.clock.pass(Math.min(left, STEP_MS))
      for (const group of this.node.groups.values()) await group.commit()
      await settled()
    }
    if (this.node.crashes[0] !== undefined) throw this.node.crashes[0]
  }

  /** Lets time pass until the work is done. */
  async during<Result>(work: Promise<Result>): Promise<Result> {
    let isOver = false
    const end = (): void => {
      isOver = true
    }
    work.then(end, end)
    await settled()
    while (!isOver) await this.pass(1)
    return await work
  }

  read(log: LogId, filters: readonly string[], from = 0, bytesMax = 1000): Promise<SeenRecord[]> {
    return this.during(this.node.readAll(log, filters, from, bytesMax))
  }

  /** Bytes of records on the disk. */
  localBytes(log: LogId): number {
    return must(
      this.engine.storage().find((report) => report.log === log),
      'the log is kept here',
    ).bytes
  }

  #options(): ArchiveOptions {
    const settings = {
      packBytes: 2000,
      flushBytes: 8 << 20,
      flushIntervalMs: 5,
      packAgeMs: 60 * SECOND,
      maxAgeMs: NEVER,
      deleteAfterMs: 5 * SECOND,
      snapshotIntervalMs: NEVER,
    }
    this.#all = [
      { name: 'cold', store: this.cold, ...settings },
      { name: 'warm', store: this.warm, ...settings },
    ]
    return {
      archives: { all: () => this.#all, get: (name) => this.#all.find((archive) => archive.name === name) },
      close: async () => {},
      kv: this.root,
      clusterName: 'plant',
      random: new SimRandom(1),
      intakeEpochMs: EPOCH_MS,
      restoration: { isTrial: false, trialTimeMs: undefined, isReadOnly: false, origins: [], watch: () => () => {} },
      points: { kept: undefined, confirmKept: async () => undefined },
      cacheDisk: undefined,
      wholePacksBeforeMs: () => this.wholePacksBeforeMs,
      cacheBytes: () => 0,
    }
  }
}

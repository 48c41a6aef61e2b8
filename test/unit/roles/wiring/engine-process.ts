// SPDX-License-Identifier: Apache-2.0
// An engine with a real Raft host and log files, on a disk and a store that can lose power.

import assert from 'node:assert/strict'
import { NEW_INSTALLATION } from '#base/compatibility/compatibility'
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import type { Kv, KvIterator, KvRange } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import type { LogId, StorageType } from '#contract/client/engine-client'
import type { EngineMeta, EngineService } from '#engine'
import { FileLogStore, MemoryLogStore, RaftHost } from '#raft'
import { composeEngine } from '../../../../roles/compose/engine.ts'
import type { SimDisk } from '../../../sim/port/disk.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { batchOf, ManualClock, recordsOf, settled } from '../../engine/engine-node.ts'
import type { FakeCatalogue } from '../../engine/fake-log-groups.ts'
import type { ModelKv } from '../../engine/model-kv.ts'

export const SEED = 20_261_121
export const FIRST = 3
/** The number of event-loop turns after which all runnable work has finished. */
export const TURNS = 60

/** A store that also tracks the state guaranteed to survive a power loss. */
export class PowerLossKv implements Kv {
  readonly content: ModelKv
  synced: ModelKv
  readonly #enter: () => Promise<void> | undefined

  constructor(content: ModelKv, enter: () => Promise<void> | undefined) {
    this.content = content.fork()
    this.synced = content.fork()
    this.#enter = enter
  }

  async write(...[batch, options]: Parameters<Kv['write']>): Promise<void> {
    await this.#enter()
    await this.content.write(batch, options)
    if (options.sync) this.synced = this.content.fork()
  }

  get = (key: Buffer): ReturnType<Kv['get']> => this.content.get(key)
  getMany = (keys: readonly Buffer[]): ReturnType<Kv['getMany']> => this.content.getMany(keys)
  scan = (range: KvRange): ReturnType<Kv['scan']> => this.content.scan(range)
  verify = (range: KvRange): ReturnType<Kv['verify']> => this.content.verify(range)
  iterate = (range: KvRange): KvIterator => this.content.iterate(range)
  close = (): Promise<void> => this.content.close()
}

/** Makes every operation of a process hang after the given count. */
export class PowerCut {
  left: number

  constructor(operations: number) {
    this.left = operations
  }

  get isCut(): boolean {
    return this.left < 0
  }

  readonly enter = (): Promise<void> | undefined => (this.left-- > 0 ? undefined : new Promise(() => {}))
}

export interface Machine {
  readonly disk: SimDisk
  readonly kv: PowerLossKv
  readonly catalogue: FakeCatalogue
}

function configuration(): Config {
  const loaded = loadConfig({ settings: ['engine.stripes=1'] })
  assert.ok(loaded.kind === 'loaded')
  return loaded.config
}

export const CONFIG = configuration()

export class Process {
  readonly clock = new ManualClock()
  readonly host: RaftHost
  readonly engine: EngineService
  readonly crashes: Error[] = []
  readonly #machine: Machine

  constructor(machine: Machine, config = CONFIG) {
    this.#machine = machine
    const logger = { log: () => {}, scope: () => logger }
    const ports = {
      disk: machine.disk,
      kv: machine.kv,
      clock: this.clock,
      logger,
      metrics: { counter: () => ({ add: () => {} }), gauge: () => {}, histogram: () => ({ observe: () => {} }) },
      probe: { reached: () => {}, fault: () => false },
      random: new SimRandom(SEED),
      crash: (reason: Error) => void this.crashes.push(reason),
    } as unknown as Ports
    const store = (directory: string) => new FileLogStore(machine.disk, this.clock, { directory })
    const segments = store('segments')
    this.host = new RaftHost(
      ports,
      { durable: store('wal'), retained: segments, ephemeral: new MemoryLogStore() },
      { nodeId: 1, dynamicGroupsFrom: FIRST },
    )
    const meta: EngineMeta = {
      compatibility: NEW_INSTALLATION,
      tables: undefined,
      retain: async () => {},
      createLog: (log) => machine.catalogue.create(log),
      removeLog: (log) => machine.catalogue.remove(log),
      logs: () => machine.catalogue.list(),
    }
    this.engine = composeEngine(ports, config, this.host, meta, segments, undefined, undefined)
  }

  async start(): Promise<void> {
    await this.host.start()
    await this.engine.start()
    this.engine.defaultTenant.setHoldSource(async () => {})
  }

  async stop(): Promise<void> {
    await this.engine.stop()
    await this.host.stop()
  }

  /** Resolves with whether the append was acknowledged. */
  async append(storage: StorageType, topic: string, payload: string): Promise<boolean> {
    let kind: string | undefined
    const log = this.engine.defaultTenant.logOf(storage, topic, 'independent')
    this.engine.defaultTenant.append(log, batchOf([{ topic, payload }]), (outcome) => {
      kind = outcome.kind
    })
    for (let turn = 0; turn < TURNS && kind === undefined; turn++) await settled()
    return kind === 'appended'
  }

  /** The contents of a topic's dedicated log. */
  async content(storage: StorageType, topic: string): Promise<readonly string[]> {
    const log = this.engine.defaultTenant.logs().find((one) => one.storage === storage && one.topic === topic)
    if (log === undefined) return []
    const payloads: string[] = []
    for (let next = 0; ; ) {
      const result = await this.engine.defaultTenant.read({ log: log.id, from: next, filters: ['#'], bytesMax: 1 << 20 })
      payloads.push(...recordsOf(result.batches).map(({ payload }) => payload))
      next = result.next
      if (result.atEnd) return payloads
    }
  }

  async pass(ms: number): Promise<void> {
    await this.clock.pass(ms)
    for (let turn = 0; turn < 10; turn++) await settled()
  }

  /** Logs of which there is anything on the disk or in the store. */
  async traces(): Promise<ReadonlySet<LogId>> {
    const { disk, kv } = this.#machine
    const found = new Set((await disk.list('logs')).map(Number))
    for (let log = FIRST; log < FIRST + 10; log++)
      if (['m', 'p', 'r', 's', 't'].some((kind) => kv.content.count(log, kind) > 0)) found.add(log)
    return found
  }
}

// SPDX-License-Identifier: Apache-2.0
// Whole nodes whose engines are used directly, through the views of several tenants.
import assert from 'node:assert/strict'
import { must } from '#base/assert'
import type { Config } from '#base/config/schema'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { QueueId } from '#contract/client/queue-client'
import { NO_PRODUCER } from '#contract/record/packed-record'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { EngineService, MessagingEngine, TenantEngine } from '#engine'
import { batchOf, recordsOf, type SampleRecord } from '../../unit/engine/engine-node.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { type BrokerConfiguration, withSettings } from '../cluster/broker/broker-configuration.ts'
import { drawReplicaCluster, ReplicaCluster } from '../replica/replica-cluster.ts'
import { World } from '../world/world.ts'

export const LAYOUTS = {
  'a standalone node': { voters: 1, brokers: 0 },
  'three engines and a broker': { voters: 3, brokers: 1 },
} as const

export type Layout = keyof typeof LAYOUTS

export const PARTITION = { topic: 'partitioned', topicId: 'a'.repeat(32), index: 0 }
export const SHARED_PARTITION = { topic: 'shared', topicId: 'b'.repeat(32), index: 0 }
export const SHARED_LAYOUT = { set: '3', logs: 1 }

export class TenantCluster extends ReplicaCluster {
  readonly #views = new WeakMap<EngineService, Map<TenantId, TenantEngine>>()

  static async start(
    layout: Layout,
    settings: readonly string[] = [],
    adjust = (config: Config) => config,
    overrides: Partial<BrokerConfiguration> = {},
  ): Promise<TenantCluster> {
    const world = new World({ seed: 1 })
    const { layout: _, ...drawn } = drawReplicaCluster(world.random, LAYOUTS[layout].voters)
    const cluster = new TenantCluster(world, {
      ...drawn,
      ...LAYOUTS[layout],
      ...overrides,
      faults: {},
      settings: withSettings(drawn.settings, settings),
      adjust: (config) => adjust(must(drawn.adjust, 'the sizes are scaled down')(config)),
    })
    await cluster.run.start()
    return cluster
  }

  /** A node that stores the logs. */
  get host(): BrokerNode {
    return must(this.nodes.withRole('engine')[0], 'there is an engine')
  }

  /** The broker-only node, if there is one. */
  get client(): BrokerNode {
    return this.nodes.servers().find((node) => !this.nodes.withRole('engine').includes(node)) ?? this.host
  }

  /** Runs work in a node's process. */
  on<Result>(node: BrokerNode, work: (engine: EngineService) => Result | Promise<Result>): Promise<Result> {
    const { engine } = must(node.program, 'the node runs')
    const result = new Promise<Result>((resolve, reject) =>
      this.world.schedule('client', node.incarnation, 0, () => void (async () => await work(engine))().then(resolve, reject)),
    )
    return this.run.finish('a call ends', result)
  }

  /** Runs work on a tenant's view, which is opened if necessary. */
  as<Result>(tenant: TenantId, node: BrokerNode, work: (view: MessagingEngine) => Result | Promise<Result>): Promise<Result> {
    return this.on(node, (engine) => {
      if (tenant === DEFAULT_TENANT) return work(engine.defaultTenant)
      const views = this.#views.get(engine) ?? new Map<TenantId, TenantEngine>()
      const view = views.get(tenant) ?? engine.openTenant(tenant)
      this.#views.set(engine, views.set(tenant, view))
      return work(view)
    })
  }

  /** Closes the tenant's views on all nodes. */
  async suspend(tenant: TenantId): Promise<void> {
    for (const node of this.serving())
      await this.on(node, (engine) => {
        this.#views.get(engine)?.get(tenant)?.close()
        this.#views.get(engine)?.delete(tenant)
      })
  }

  /** Cuts the power of the nodes, and waits until they serve again. */
  async restart(nodes = this.serving()): Promise<void> {
    for (const node of nodes) node.crash()
    await this.run.until('all nodes serve again', () => this.nodes.isServing)
    await this.world.runFor(5_000)
  }
}

export const append = (view: MessagingEngine, log: LogId, records: readonly SampleRecord[]): Promise<AppendOutcome> =>
  new Promise((resolve) => view.append(log, batchOf(records), resolve))

export async function write(view: MessagingEngine, log: LogId, records: readonly SampleRecord[]): Promise<void> {
  assert.equal((await append(view, log, records)).kind, 'appended')
}

/** The payloads of the matching records in the stored logs, except those of shared partitions. */
export async function stored(view: MessagingEngine, filter: string): Promise<readonly string[]> {
  await view.partitions.catchUp([])
  const logs = view.logs().flatMap(({ id, storage, holdsPartitions }) => (storage === 'memory' || holdsPartitions ? [] : id))
  await view.partitions.catchUp(logs)
  const payloads: string[] = []
  for (const log of logs)
    for (let page = { next: 0, atEnd: false }; !page.atEnd; ) {
      const result = await view.read({ log, from: page.next, filters: [filter], bytesMax: 1 << 20 })
      payloads.push(...recordsOf(result.batches).map(({ payload }) => payload))
      page = result
    }
  return payloads
}

export async function enqueue({ queues }: MessagingEngine, queue: QueueId, text: string, headerBytes = 0): Promise<void> {
  const message = { headers: Buffer.alloc(headerBytes), payload: Buffer.from(text), priority: 0, ttlMs: undefined, origin: undefined }
  assert.equal(
    await new Promise((resolve) => queues.enqueue(queue, message, { onEnqueued: (_, outcome) => resolve(outcome) }, 0)),
    'stored',
  )
}

export async function queued({ queues }: MessagingEngine, queue: QueueId): Promise<readonly string[] | 'deleted'> {
  const messages = await queues.peek(queue, 1000, 1 << 20)
  return messages === 'deleted' ? messages : messages.map(({ payload }) => payload.toString())
}

export async function produceShared({ partitions: { shared } }: MessagingEngine, text: string): Promise<void> {
  const log = await shared.create(SHARED_LAYOUT, SHARED_PARTITION)
  const fields = { count: 1, newestMs: 0, producer: NO_PRODUCER, producerEpoch: 0, firstSequence: 0 }
  const record = { partition: SHARED_PARTITION, fields, payload: Buffer.from(text) }
  const outcome = await new Promise<AppendOutcome>((resolve) => shared.append(log, record, Number.MAX_SAFE_INTEGER, resolve))
  assert.equal(outcome.kind, 'appended')
}

export async function fetchShared({ partitions }: MessagingEngine): Promise<readonly string[]> {
  const { shared } = partitions
  const log = shared.find(SHARED_LAYOUT, SHARED_PARTITION)
  if (log === undefined) return []
  await partitions.catchUp([log])
  await shared.catchUp(log, SHARED_PARTITION.topicId)
  const { first, end } = shared.offsetsOf(log, SHARED_PARTITION)
  return first === end ? [] : (await shared.read(log, SHARED_PARTITION, first, 1 << 20)).batches.map(({ payload }) => payload.toString())
}

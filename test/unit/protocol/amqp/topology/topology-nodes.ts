// SPDX-License-Identifier: Apache-2.0
// The topology and router of several nodes on one real metadata group, with queue logs that a test can inspect and break.
import { NEW_INSTALLATION } from '#base/compatibility/compatibility'
import type { Ports } from '#base/port/ports'
import type { EnqueueOutcome, QueueClient, QueueSettings, QueueStats } from '#contract/client/queue-client'
import { NodeHashing } from '#runtime'
import { KvTables } from '../../../../../src/meta/service/kv/kv-table.ts'
import { EMPTY_TABLE } from '../../../../../src/protocol/amqp/codec/field-table.ts'
import type { AmqpContext } from '../../../../../src/protocol/amqp/context.ts'
import type { AmqpMessage } from '../../../../../src/protocol/amqp/message.ts'
import { DeadLettering } from '../../../../../src/protocol/amqp/routing/dead-lettering.ts'
import { Router } from '../../../../../src/protocol/amqp/routing/router.ts'
import type { BindingDeclaration, ExchangeDeclaration, QueueDeclaration } from '../../../../../src/protocol/amqp/topology/model.ts'
import type { PolicyDeclaration } from '../../../../../src/protocol/amqp/topology/policy-model.ts'
import { Topology } from '../../../../../src/protocol/amqp/topology/topology.ts'
import { SimRandom } from '../../../../sim/world/random.ts'
import { HandClock } from '../../../hand-clock.ts'
import { createMetaNode } from '../../../meta/meta-node.ts'
import { SILENT } from '../../kafka/topic/topic-nodes.ts'

const DECLARED = { vhost: '/', isDurable: true, isAutoDelete: false, arguments: EMPTY_TABLE }

export const queueNamed = (name: string, rest: Partial<QueueDeclaration> = {}): QueueDeclaration => ({
  ...DECLARED,
  name,
  isExclusive: false,
  ...rest,
})

export const fanoutNamed = (name: string, rest: Partial<ExchangeDeclaration> = {}): ExchangeDeclaration => ({
  ...DECLARED,
  name,
  type: 'fanout',
  isInternal: false,
  ...rest,
})

export const bindingOf = (source: string, destination: string, routingKey = ''): BindingDeclaration => ({
  vhost: '/',
  source,
  destinationKind: 'queue',
  destination,
  routingKey,
  arguments: EMPTY_TABLE,
})

export const policyOf = (
  name: string,
  definition: PolicyDeclaration['definition'],
  rest: Partial<PolicyDeclaration> = {},
): PolicyDeclaration => ({
  vhost: '/',
  name,
  pattern: '',
  applyTo: 'all',
  priority: 0,
  definition,
  ...rest,
})

export const messageTo = (exchange: string, routingKey: string): AmqpMessage => ({
  exchange,
  routingKey,
  properties: Buffer.alloc(2),
  body: Buffer.from('m'),
})

function createQueueLogs() {
  const stored = new Map<number, { ready: number; readonly log: number; readonly settings: QueueSettings }>()
  let memoryLog = 2
  const statsOf = (ready: number) => ({ ready, enqueued: ready, consumers: 0 }) as QueueStats
  const stats: QueueClient['stats'] = async ({ uid }) => (stored.has(uid) ? statsOf(stored.get(uid)!.ready) : 'deleted')
  const queues: Pick<
    QueueClient,
    'place' | 'placeInMemory' | 'isLost' | 'create' | 'delete' | 'enqueue' | 'stats' | 'touch' | 'led' | 'configurator'
  > = {
    configurator: {
      leads: () => true,
      watch: (onLeading) => onLeading(1),
      async configure(_log, settingsByUid) {
        for (const [uid, settings] of settingsByUid) Object.assign(stored.get(uid) ?? {}, { settings })
      },
    },
    place: async (uid) => ({ log: 1, uid }),
    placeInMemory: (uid) => ({ log: memoryLog, uid, home: { node: 1, bootEpoch: 0 } }),
    isLost: async ({ log, home }) => home !== undefined && log !== memoryLog,
    create: async ({ log, uid }, settings) => void stored.set(uid, stored.get(uid) ?? { ready: 0, log, settings }),
    async delete({ uid }, { ifEmpty }) {
      const ready = stored.get(uid)?.ready
      if (ifEmpty && ready) return 'notEmpty'
      stored.delete(uid)
      return ready ?? 'deleted'
    },
    enqueue({ uid }, _message, listener, tag) {
      const queue = stored.get(uid)
      const isFull = queue?.ready === queue?.settings.lengthMax
      if (queue && !isFull) queue.ready++
      queueMicrotask(() => listener.onEnqueued(tag, queue === undefined ? 'deleted' : isFull ? 'full' : 'stored'))
    },
    stats,
    touch: stats,
    led: () => [...stored].map(([uid, { log, ready }]) => ({ log, uid, ...statsOf(ready) })),
  }
  const loseMemoryLog = (): void => {
    for (const [uid, { log }] of stored) if (log === memoryLog) stored.delete(uid)
    memoryLog++
  }
  return { stored, queues, loseMemoryLog }
}

/** `real` replaces the fake queue logs, and the clock and logger that go with them. */
export async function topologyNodes(real?: Pick<Ports, 'clock' | 'logger'> & { readonly queues: QueueClient }) {
  const { service, idle } = await createMetaNode()
  const { kv } = service
  const { stored, queues, loseMemoryLog } = createQueueLogs()
  const clock = new HandClock()
  const ports = { clock, memory: {}, random: new SimRandom(1), hashing: new NodeHashing(1), logger: SILENT, ...real }
  const start = async (node: number, bootEpoch = 1, compatibility = NEW_INSTALLATION) => {
    const meta = { kv, tables: new KvTables(kv, clock, SILENT), compatibility }
    const amqp = { virtualHosts: [] as string[] }
    const context = {
      ports,
      config: () => ({ amqp }),
      meta,
      engine: { queues: real?.queues ?? queues },
      nodes: { self: node, share: () => ({ at: async () => undefined }) },
      shared: { network: { identity: () => ({ node, bootEpoch }), heapBudget: { take: () => true } } },
    } as unknown as AmqpContext
    const topology = new Topology(context)
    const router = new Router(context, topology)
    const owner = new DeadLettering(context, topology, router)
    await topology.start()
    const publish = (message: AmqpMessage): Promise<EnqueueOutcome> =>
      new Promise((resolve) => router.deliver(router.route('/', message), message, { onEnqueued: (_, outcome) => resolve(outcome) }, 0))
    return { topology, router, owner, publish, meta, amqp }
  }
  /** Lets every node run its sweeps once. */
  const sweep = async (): Promise<void> => {
    clock.pass(60_000)
    await idle()
  }
  const rowCount = async (): Promise<number> =>
    (await kv.range({ gte: Buffer.from('table/amqp/'), lt: Buffer.from('table/amqp0') })).items.length
  return { kv, stored, queues, loseMemoryLog, start, sweep, rowCount, ...(await start(1)) }
}

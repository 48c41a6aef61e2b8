// SPDX-License-Identifier: Apache-2.0
// Counts the steps that binding changes cost a node's catalog, router and forwarders, while topics are being published.

import { ShardRouter } from '../../../src/messaging/directory/shard-router.ts'
import { EMPTY_TABLE, stringField } from '../../../src/protocol/amqp/codec/field-table.ts'
import type { AmqpContext } from '../../../src/protocol/amqp/context.ts'
import { Router } from '../../../src/protocol/amqp/routing/router.ts'
import { Forwarders } from '../../../src/protocol/amqp/topic/forwarders.ts'
import { Catalog } from '../../../src/protocol/amqp/topology/catalog.ts'
import type { Exchange, Queue } from '../../../src/protocol/amqp/topology/model.ts'
import { bindingRowOf, type NewBinding, type Row } from '../../../src/protocol/amqp/topology/rows.ts'
import type { Topology, TopologyHooks } from '../../../src/protocol/amqp/topology/topology.ts'
import { resolverOf } from '../../unit/contract/topic/resolvers.ts'
import { HandClock } from '../../unit/hand-clock.ts'
import { WorkMeter } from '../work-meter.ts'

const PROBES = 20
const DECLARED = { vhost: '/', isDurable: true, isAutoDelete: false, arguments: '' }

const meter = new WorkMeter()
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

async function startNode() {
  const entries = new Map<string, Row>()
  const catalog = new Catalog({ row: (key) => entries.get(key), revisionOf: () => 1 })
  const shards = new ShardRouter({ logOf: () => 1 }, resolverOf([], { storage: 'segment' }))
  const context = {
    ports: { clock: new HandClock(), metrics: { counter: () => undefined, gauge: () => undefined } },
    engine: { logs: () => [], confirm: async () => new Map(), partitions: { catchUp: async () => {} } },
    nodes: { share: () => undefined },
    shared: { messaging: { router: shards } },
  } as unknown as AmqpContext
  let hooks: TopologyHooks | undefined
  const setHooks = (given: TopologyHooks): void => {
    hooks = given
  }
  const topology = { catalog, setHooks } as Topology
  await new Forwarders(context, topology, new Router(context, topology)).start()
  const write = async (rows: readonly (readonly [string, Row | undefined])[]): Promise<void> => {
    for (const [key, row] of rows) row === undefined ? entries.delete(key) : entries.set(key, row)
    catalog.apply(rows.map(([key]) => key))
    await settled()
    shards.shard('some/topic').logFor(0)
  }
  await write([
    ['queue', { kind: 'queue', ...DECLARED, name: 'queue', uid: 1, log: 1 }],
    ['inner', { kind: 'exchange', ...DECLARED, name: 'inner', uid: 2, type: 'topic', isInternal: false }],
  ])
  return { catalog, write, prepare: (binding: NewBinding) => hooks?.beforeBindingChange(binding, true) }
}

/** Steps per binding, with `count` bindings from `source` to the queue or to the exchange 'inner'. */
async function costsAt(count: number, source: string, destination: string): Promise<Record<string, number>> {
  const { catalog, write, prepare } = await startNode()
  const bindingOf = (from: string, to: string, at: number): NewBinding => ({
    source: catalog.exchange('/', from) as Exchange,
    destination: catalog.exchange('/', to) ?? (catalog.queue('/', to) as Queue),
    routingKey: `device.${at}.#`,
    arguments: source === 'amq.headers' ? new Map([['device', stringField(String(at))]]) : EMPTY_TABLE,
  })
  const stepsPer = async (bindings: number, run: () => Promise<void>): Promise<number> => {
    meter.take()
    await run()
    return meter.take().steps / bindings
  }
  const rows = Array.from({ length: count }, (_, at) => [`b${at}`, bindingRowOf(bindingOf(source, destination, at))] as const)
  const load = await stepsPer(count, () => write(rows))
  const change = await stepsPer(PROBES, async () => {
    for (let at = count; at < count + PROBES; at++) {
      const binding = bindingOf(destination === 'inner' ? destination : source, 'queue', at)
      for (const row of [bindingRowOf(binding), undefined]) {
        await prepare(binding)
        await write([['probe', row]])
      }
    }
  })
  return { load, change, deletion: await stepsPer(count, () => write([[destination, undefined]])) }
}

/** By route and operation, the factor by which the cost per binding grows with ten times the bindings. */
export async function growthFactors(count: number): Promise<Record<string, number>> {
  const routes = [...['amq.topic', 'amq.direct', 'amq.fanout', 'amq.headers'].map((source) => [source, 'queue']), ['amq.topic', 'inner']]
  const factors: Record<string, number> = {}
  for (const [source, destination] of routes as [string, string][]) {
    const [few, many] = [await costsAt(count, source, destination), await costsAt(10 * count, source, destination)]
    for (const [operation, steps] of Object.entries(few))
      factors[`${source} to ${destination}: ${operation}`] = (many[operation] ?? 0) / steps
  }
  return factors
}

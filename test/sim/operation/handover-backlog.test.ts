// SPDX-License-Identifier: Apache-2.0
// QoS 0 messages around a handover, while a connected subscriber has a backlog in the topic's former log.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Packet } from 'mqtt-packet'
import type { Config } from '#base/config/schema'
import { PROTOCOLS } from '../../../roles/compose/messaging.ts'
import { ClientConnection } from '../client/client-connection.ts'
import { portOf } from '../cluster/broker/broker-program.ts'
import { TenantCluster } from '../tenant-logs/tenant-cluster.ts'
import { callRoute } from './admin-client.ts'

const SETTINGS = ['engine.stripes=1', 'engine.default_storage=segment', 'engine.default_model=shared']
/** A node that may have peers cannot know all lag, and stores QoS 0 messages regardless of it. */
const withoutPeers = (config: Config): Config => ({ ...config, metaAddrs: [] })

/** Subscribes with a window of one message, and acknowledges nothing until `resume`. */
async function subscribeSlowly({ world, nodes, run, host }: TenantCluster) {
  const payloads: string[] = []
  const acknowledgements: Packet[] = []
  let [isSubscribed, isResumed] = [false, false]
  const acknowledge = (): void => {
    for (const packet of acknowledgements.splice(0)) connection.send(packet)
  }
  const options = { client: 'slow', port: portOf(host.id), version: 5, keepAliveMs: 0 } as const
  const connection: ClientConnection = new ClientConnection(world, nodes.network, world.random.stream('slow'), options, {
    opened: () => connection.send({ cmd: 'connect', protocolVersion: 5, clientId: 'slow', properties: { receiveMaximum: 1 } }),
    packet: (packet) => {
      if (packet.cmd === 'connack') connection.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'a/#', qos: 1 }] })
      if (packet.cmd === 'suback') isSubscribed = true
      if (packet.cmd !== 'publish') return
      payloads.push(packet.payload.toString())
      if (packet.messageId !== undefined) acknowledgements.push({ cmd: 'puback', messageId: packet.messageId })
      if (isResumed) acknowledge()
    },
    lost: (reason) => assert.fail(reason),
  })
  await run.until('the client is subscribed', () => isSubscribed)
  const resume = (): void => {
    isResumed = true
    acknowledge()
  }
  return { payloads, resume }
}

const CASES = [
  { what: 'its topic', before: {}, storage: 'rocksdb', lastTopic: 'a/1' },
  { what: 'its topic', before: {}, storage: 'memory', lastTopic: 'a/1' },
  { what: 'its ordering key', before: { order_by: [1] }, storage: 'rocksdb', lastTopic: 'a/2' },
  { what: 'its ordering key', before: { order_by: [1] }, storage: 'memory', lastTopic: 'a/2' },
]

for (const { what, before, storage, lastTopic } of CASES)
  for (const duringPause of [[], ['paused']])
    test(`QoS 0 stays behind the backlog of ${what} after a handover to ${storage}, with ${duringPause.length} held messages`, async () => {
      const cluster = await TenantCluster.start('a standalone node', SETTINGS, withoutPeers, { protocols: PROTOCOLS })
      const { world, host, probe } = cluster
      const set = (settings: object) =>
        callRoute(host, 'PUT /topic-settings/{name}', { params: { name: 'a' }, body: { settings: { filter: 'a/#', ...settings } } })
      const publish = (topic: string, text: string, qos: number) =>
        callRoute(host, 'POST /publish', { body: { topic, payload: Buffer.from(JSON.stringify(text)), qos } })
      const step = async (work: () => Promise<unknown>): Promise<void> => {
        await cluster.on(host, work)
        await world.runFor(1_000)
      }
      await step(() => set(before))
      const subscriber = await subscribeSlowly(cluster)
      await step(() => publish('a/1', 'in flight', 1))
      await step(() => publish('a/1', 'waiting', 1))
      await step(() => publish('a/1', 'before', 0))

      probe.watch((name) => {
        if (name !== 'handover.drained') return
        for (const text of duringPause) world.schedule('client', host.incarnation, 0, () => void publish('a/1', text, 0))
      })
      await step(() => set({ ...before, storage }))
      assert.equal(probe.counts().get('handover.batch-held') ?? 0, duringPause.length)
      await step(() => publish(lastTopic, 'after', 0))
      subscriber.resume()

      const sent = ['in flight', 'waiting', 'before', ...duringPause, 'after']
      await cluster.run.until('all messages have arrived', () => subscriber.payloads.length >= sent.length)
      assert.deepEqual(subscriber.payloads, sent)
    })

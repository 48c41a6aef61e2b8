// SPDX-License-Identifier: Apache-2.0
// Sessions in a real cluster while clients change nodes and nodes are killed or paused. Wills and delayed messages are published once.
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { until } from '../eventually.ts'
import { type ConnectOptions, RawClient } from '../raw-client.ts'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'

const NODES = [1, 2, 3]
const PERSISTENT: ConnectOptions = { protocolVersion: 5, clean: false, properties: { sessionExpiryInterval: 600 } }

const withWill = (topic: string, willDelayInterval = 0): ConnectOptions => ({
  ...PERSISTENT,
  will: { topic, payload: Buffer.from('will'), qos: 1, retain: false, properties: { willDelayInterval } },
})

async function startCluster(context: TestScope, ...more: readonly string[]): Promise<readonly ServerProcess[]> {
  const directory = temporaryDirectory(context)
  const grpc = [await freePort(), await freePort(), await freePort()]
  const addresses = `meta_addrs={${NODES.map((node, at) => `${node}=127.0.0.1:${grpc[at]}`).join(',')}}`
  const starting = NODES.map((node, at) => {
    const own = join(directory, `node${node}`)
    mkdirSync(own)
    const settings = [`node_id=${node}`, `grpc_port=${grpc[at]}`, addresses, 'cluster.secret=a_secret_of_this_test', ...more]
    return ServerProcess.start({ directory: own, settings, context })
  })
  return Promise.all(starting)
}

/** Sees every message of the cluster, and counts them by topic. */
async function watch(port: number): Promise<ReadonlyMap<string, number>> {
  const seen = new Map<string, number>()
  const { client } = await RawClient.connect(port, `watcher at ${port}`)
  client.onPacket = (packet) => {
    if (packet.cmd === 'publish') seen.set(packet.topic, (seen.get(packet.topic) ?? 0) + 1)
    return packet.cmd === 'publish'
  }
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: '#', qos: 0 }] })
  await client.next('suback')
  return seen
}

test('Q9 Q13 clients change nodes, a node is paused and one is killed: sessions resume, and each will and delayed message arrives once', async (context) => {
  const [first, second, third] = (await startCluster(context)) as [ServerProcess, ServerProcess, ServerProcess]
  const seen = await watch(first.port)

  const { client: before } = await RawClient.connect(first.port, 'moving', withWill('will/moved'))
  const { connack } = await RawClient.connect(second.port, 'moving', PERSISTENT)
  assert.equal(connack.sessionPresent, true)
  const farewell = await before.next('disconnect')
  assert.equal(farewell.reasonCode, 0x8e)
  await until(() => seen.has('will/moved'), { what: 'the will of the earlier connection is published' })

  const { client: sleeper } = await RawClient.connect(third.port, 'of the paused node', withWill('will/paused'))
  process.kill(third.pid, 'SIGSTOP')
  await until(() => seen.has('will/paused'), { what: 'the sessions of a silent node are closed' })
  process.kill(third.pid, 'SIGCONT')
  await until(() => sleeper.closed, { what: 'a node that was taken for dead closes its connections' })
  // The node accepts clients again once it has registered a new incarnation.
  const again = await RawClient.connectPatiently(third.port, 'of the paused node', PERSISTENT)
  assert.deepEqual([again.connack.reasonCode, again.connack.sessionPresent], [0, true])

  await RawClient.connect(third.port, 'of the killed node', withWill('will/killed'))
  await RawClient.connect(third.port, 'away in time', withWill('will/delayed', 60))
  const { client: publisher } = await RawClient.connect(third.port, 'publisher')
  publisher.send({ cmd: 'publish', topic: '$delayed/3/later', payload: 'x', qos: 1, dup: false, retain: false, messageId: 1 })
  await publisher.next('puback')
  await third.kill()
  const moved = await RawClient.connectPatiently(second.port, 'away in time', PERSISTENT)
  assert.equal(moved.connack.sessionPresent, true)
  await until(() => seen.has('will/killed') && seen.has('later'), { what: "the other nodes publish the killed node's pending messages" })
  await pause(1_000)
  const once = ['later', 'will/killed', 'will/moved', 'will/paused']
  assert.deepEqual(
    [...seen].sort(),
    once.map((topic) => [topic, 1]),
  )
})

test("with disconnect_without_quorum = false clients stay, QoS 0 flows, and new clients are refused with their version's reason code", async (context) => {
  const nodes = await startCluster(context, 'cluster.disconnect_without_quorum=false')
  const [first, second, third] = nodes as [ServerProcess, ServerProcess, ServerProcess]
  const seen = await watch(first.port)
  const { client } = await RawClient.connect(first.port, 'staying')
  await Promise.all([second.kill(), third.kill()])
  await first.untilWritten('this node does not reach the metadata')
  const refused = [await RawClient.connect(first.port, 'late'), await RawClient.connect(first.port, 'late', { protocolVersion: 5 })]
  assert.deepEqual([refused[0]?.connack.returnCode, refused[1]?.connack.reasonCode], [3, 0x88])
  client.send({ cmd: 'publish', topic: 'passing', payload: 'x', qos: 0, dup: false, retain: false })
  await until(() => seen.has('passing'), { what: 'a message of QoS 0 arrives' })
  assert.equal(client.closed, false)
})

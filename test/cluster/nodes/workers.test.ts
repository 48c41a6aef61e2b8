// SPDX-License-Identifier: Apache-2.0
// A node whose clients are served by worker processes ([broker] workers).
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { eventually, until } from '../eventually.ts'
import { childrenOf, fetchText, metric } from '../process-figures.ts'
import { assertDelivery, distinctReached, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'

const WORKERS = [1, 2]
/** Messages acknowledged between two events. */
const STEP = 1_000

const linuxOnly = process.platform === 'linux' ? false : 'the processes of a node are found by /proc'

async function serve(context: TestContext, ...settings: readonly string[]): Promise<ServerProcess> {
  // One port for the node and one for each worker.
  const port = await freePortsFrom(WORKERS.length + 1)
  const all = [`broker.workers=${WORKERS.length}`, `grpc_port=${port}`, ...settings]
  return await ServerProcess.start({ directory: temporaryDirectory(context), settings: all, context })
}

async function untilGone(pids: readonly number[]): Promise<void> {
  const isAlive = (pid: number): boolean => {
    try {
      return process.kill(pid, 0)
    } catch {
      return false
    }
  }
  await until(() => !pids.some(isAlive))
}

/** Resolves with the first `count` publishers whose connections close. */
const closedOf = (publishers: readonly Publisher[], count: number): Promise<readonly Publisher[]> =>
  new Promise((resolve) => {
    const closed: Publisher[] = []
    for (const publisher of publishers)
      void publisher.untilClosed().then(() => {
        closed.push(publisher)
        if (closed.length === count) resolve([...closed])
      })
  })

/** A worker that takes more than a second to answer is left out. */
const connectionsOf = async (server: ServerProcess): Promise<readonly number[]> =>
  [...(await fetchText(server, '/metrics')).text.matchAll(/^robustmq_connections\{worker="\d+"\} (\d+)$/gm)].map(([, count]) =>
    Number(count),
  )

for (const qos of [1, 2] as const) {
  test(`a worker is killed under load at QoS ${qos}: its clients reconnect, and no message is lost or fabricated`, {
    skip: linuxOnly,
  }, async (context) => {
    const server = await serve(context)
    await subscribeAndLeave(server.port, 'reader', qos)
    const publishers = [1, 2, 3, 4].map((at) => new Publisher(`p${at}`, { qos, window: 50 }))
    for (const publisher of publishers) await publisher.connect(server.port)
    await eventually(async () => assert.deepEqual(await connectionsOf(server), [2, 2]))
    await Promise.all(publishers.map((publisher) => publisher.untilAcknowledged(STEP)))
    const cutOff = closedOf(publishers, 2)
    process.kill(childrenOf(server)[0] as number, 'SIGKILL')
    for (const publisher of await cutOff) await publisher.connect(server.port)
    await Promise.all(publishers.map((publisher) => publisher.untilAcknowledged(2 * STEP)))
    for (const publisher of publishers) publisher.destroy()
    for (const publisher of publishers) await publisher.finish(server.port)
    const sent = publishers.reduce((sum, publisher) => sum + publisher.sent, 0)
    const received = await readAll(server.port, 'reader', qos === 2 ? distinctReached(sent) : lastReached(publishers))
    assertDelivery(publishers, received, { qos })
    // A new worker has replaced the killed one.
    await until(async () => (await fetchText(server, '/metrics')).text.includes('robustmq_connections{worker="1"}'))
    assert.equal(await server.stop(), 0)
  })
}

test('a stopping node sends DISCONNECT to its clients, and no worker outlives a stop or kill', { skip: linuxOnly }, async (context) => {
  const server = await serve(context)
  const { client } = await RawClient.connect(server.port, 'guest', { protocolVersion: 5 })
  const workers = childrenOf(server)
  assert.equal(workers.length, WORKERS.length)
  const stopped = server.stop()
  assert.equal((await client.next('disconnect')).reasonCode, 0x8b)
  assert.equal(await stopped, 0)
  await untilGone(workers)
  const other = await serve(context)
  const orphans = childrenOf(other)
  await other.kill()
  await untilGone(orphans)
})

test('limits apply to the total across workers', async (context) => {
  const server = await serve(context, 'mqtt.connections_max=3')
  const clients: RawClient[] = []
  for (let at = 0; at < 3; at++) clients.push((await RawClient.connect(server.port, `c${at}`)).client)
  await (await RawClient.open(server.port)).untilClosed()
  assert.equal(await metric(server, 'robustmq_connections_refused_total'), 1)
  clients[0]?.destroy()
  // The node learns of the close a moment later, and refuses new clients until then.
  for (let isIn = false; !isIn; ) {
    const client = await RawClient.open(server.port)
    isIn = await client.handshake('late').then(
      ({ returnCode }) => returnCode === 0,
      () => false,
    )
  }
})

test('the node reports on behalf of its workers', async (context) => {
  const password = 'password-of-the-operator'
  const server = await serve(context, `admin.password=${password}`)
  for (const name of ['a', 'b']) await RawClient.connect(server.port, name)
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ username: 'admin', password }) }
  const { token } = (await (await fetch(`http://127.0.0.1:${server.httpPort}/api/v1/login`, post)).json()) as { readonly token: string }
  await eventually(async () => {
    const answer = await fetch(`http://127.0.0.1:${server.httpPort}/api/v1/clients`, { headers: { authorization: `Bearer ${token}` } })
    const { data } = (await answer.json()) as { readonly data: readonly { readonly clientId: string }[] }
    assert.deepEqual(data.map(({ clientId }) => clientId).sort(), ['a', 'b'])
  })
  assert.equal((await fetchText(server, '/health/ready')).status, 200)
})

test('subscriptions get the retained message without a call to the node for each of them', async (context) => {
  const server = await serve(context)
  const { client } = await RawClient.connect(server.port, 'subscriber')
  context.after(() => client.destroy())
  client.send({ cmd: 'publish', topic: 'state', payload: 'on', qos: 1, messageId: 1, dup: false, retain: true })
  await client.next('puback')
  const before = await metric(server, 'robustmq_grpc_calls_total')
  const count = 500
  for (let messageId = 1; messageId <= count; messageId++) {
    client.send({ cmd: 'subscribe', messageId, subscriptions: [{ topic: 'state', qos: 0 }] })
    await client.next('suback')
    assert.equal(String((await client.next('publish')).payload), 'on')
  }
  const calls = (await metric(server, 'robustmq_grpc_calls_total')) - before
  assert.ok(calls < count, `${calls} calls`)
})

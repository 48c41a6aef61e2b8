// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { API_VERSIONS } from '../../../../../src/protocol/kafka/connection/api-versions.ts'
import { ConnectionRig, MIB, READ, type RigClient, STORE, WORK } from './connection-rig.ts'

const store = (client: RigClient, bytes = 1): Buffer => client.frame(STORE, { payload: Buffer.alloc(bytes) })
const USERS = { security: { users: [{ user_name: 'ann', password: 'secret' }] } }

describe('the order of requests', () => {
  test('writes are pipelined, other requests wait for them, and responses are sent batched and in order', async () => {
    const rig = new ConnectionRig()
    const client = rig.connect()
    client.send(store(client), store(client), client.frame(WORK, {}))
    await rig.settle()
    assert.deepEqual([rig.stores.length, rig.workCount], [2, 0])
    rig.stores[1]?.()
    await rig.settle()
    assert.deepEqual(client.correlationIds, [])
    rig.stores[0]?.()
    await rig.settle()
    assert.deepEqual(client.correlationIds, [1, 2, 3])
    assert.equal(client.writeCount, 1)
  })

  test('thousands of requests in one chunk are spread over turns, and another client is served in between', async () => {
    const rig = new ConnectionRig()
    const [flood, other] = [rig.connect(), rig.connect()]
    flood.send(...Array.from({ length: 2000 }, () => flood.frame(WORK, {})))
    await setImmediate()
    other.send(other.frame(WORK, {}))
    rig.clock.endTurn()
    assert.ok(rig.workCount < 20, `${rig.workCount} requests in one turn`)
    assert.equal(other.responses.length, 1)
    await rig.settle()
    assert.equal(flood.responses.length, 2000)
  })

  test('a request that comes byte by byte is answered', async () => {
    const rig = new ConnectionRig()
    const client = rig.connect()
    for (const byte of client.frame(WORK, {})) client.send(Buffer.of(byte))
    await rig.settle()
    assert.deepEqual(client.correlationIds, [1])
  })

  test('an unknown ApiVersions version is answered in version 0, and any other unknown version closes the connection', async () => {
    const client = new ConnectionRig().connect()
    assert.equal((await client.exchange(client.frame(API_VERSIONS, {}, 99)))?.readInt16BE(4), 35)
    assert.equal(await client.call(WORK, {}, 1), undefined)
  })
})

describe('closing a connection', () => {
  for (const how of ['onEnd', 'destroy'] as const) {
    test(`a waiting request is notified, and queued requests are still processed (${how})`, async () => {
      const rig = new ConnectionRig()
      const client = rig.connect()
      client.send(client.frame(READ, { count: 0 }), ...Array.from({ length: 100 }, () => store(client)))
      assert.equal(client.isPaused, false, 'the end would not be seen')
      if (how === 'onEnd') client.connection.onEnd()
      else client.destroy()
      for (let done = 0; done < 100; done++) {
        await rig.settle()
        assert.ok(rig.stores[done] !== undefined)
        rig.stores[done]?.()
      }
      await rig.settle()
      assert.ok(client.isReleased)
      assert.equal(rig.deps.requestPool.bytes, 0)
    })
  }

  test('a stopping node answers in-flight requests and starts no new ones', async () => {
    const rig = new ConnectionRig()
    const [producer, consumer, idle] = [rig.connect(), rig.connect(), rig.connect()]
    producer.send(store(producer), producer.frame(WORK, {}))
    consumer.send(consumer.frame(READ, { count: 0 }))
    for (const { connection } of [producer, consumer, idle]) void connection.shutDown()
    await rig.settle()
    assert.deepEqual([producer.isClosed, consumer.isClosed, idle.isClosed], [false, true, true])
    rig.stores[0]?.()
    await rig.settle()
    assert.deepEqual([producer.correlationIds, consumer.correlationIds, rig.workCount], [[1], [1], 0])
    assert.ok(producer.isReleased)
  })

  test('an idle connection ends after ten minutes without a line in the log; one whose request waits does not', async () => {
    const rig = new ConnectionRig()
    const [idle, waiting] = [rig.connect(), rig.connect()]
    waiting.send(waiting.frame(READ, { count: 0 }))
    await rig.pass(595)
    assert.equal(idle.isClosed, false)
    await rig.pass(10)
    assert.deepEqual([idle.isReleased, waiting.isClosed, rig.lines], [true, false, []])
  })

  test('a client that has to log in has 30 seconds, however busy it is', async () => {
    const rig = new ConnectionRig(USERS)
    const client = rig.connect()
    await rig.pass(28)
    assert.ok(await client.call(API_VERSIONS, {}))
    await rig.pass(4)
    assert.ok(client.isReleased)
    assert.match(rig.lines.at(-1) ?? '', /has not logged in within 30 seconds/)
  })

  for (const [what, hex, cause] of [
    ['a TLS hello', '1603010200', /speaks TLS/],
    ['HTTP', Buffer.from('GET / HTTP/1.1').toString('hex'), /speaks HTTP/],
    ['an MQTT CONNECT', '100c00044d515454', /speak MQTT/],
    ['a negative size', 'ffffffff', /request_bytes_max/],
    ['a size above the limit', '00280001', /request_bytes_max/],
    ['a large request before the login', '00010001', /before it has logged in/],
    ['an empty request', '00000000', /malformed/],
  ] as const) {
    test(`${what} closes the connection, and the cause is logged`, async () => {
      const rig = new ConnectionRig(USERS)
      assert.equal(await rig.connect().exchange(Buffer.from(hex, 'hex')), undefined)
      assert.match(rig.lines.at(-1) ?? '', cause)
    })
  }
})

describe('memory', () => {
  test('the broker stops reading from a client that does not read its responses', async () => {
    const rig = new ConnectionRig()
    const client = rig.connect()
    client.reads = false
    client.send(...Array.from({ length: 10_000 }, () => client.frame(READ, { count: 100_000 })))
    await rig.settle()
    assert.equal(client.responses.length, 3)
    assert.ok(client.unsentBytes > 100_000)
    client.read(Number.POSITIVE_INFINITY)
    await rig.settle()
    assert.equal(client.responses.length, 6)
  })

  test('when unread responses exhaust the budget, fetches wait, small requests proceed, and only the stalled client is closed', async () => {
    const rig = new ConnectionRig()
    const [slow, stalled, reader, other] = [rig.connect(), rig.connect(), rig.connect(), rig.connect()]
    slow.reads = stalled.reads = false
    await slow.call(READ, { count: 2 * MIB })
    await stalled.call(READ, { count: 2 * MIB })
    reader.send(reader.frame(READ, { count: 1 }))
    assert.ok(await other.call(WORK, {}))
    assert.equal(reader.responses.length, 0)
    for (let second = 0; second < 7; second++) {
      slow.read(1000)
      await rig.pass(1)
    }
    assert.deepEqual([slow.isClosed, stalled.isClosed, reader.responses.length], [false, true, 1])
    slow.destroy()
    await rig.settle()
    assert.equal(rig.deps.responsePool.bytes, 0)
  })

  test('large requests that together exceed the budget are read sequentially', async () => {
    const rig = new ConnectionRig()
    const clients = [rig.connect(), rig.connect(), rig.connect()]
    for (const client of clients) client.send(store(client, 2 * MIB))
    for (const at of clients.keys()) {
      await rig.pass(10)
      assert.equal(rig.stores.length, at + 1)
      rig.stores[at]?.()
    }
    await rig.settle()
    assert.deepEqual([clients.map(({ responses }) => responses.length), rig.deps.requestPool.bytes], [[1, 1, 1], 0])
  })

  test('a client that stalls in a large request keeps its memory only until another client needs it', async () => {
    const rig = new ConnectionRig()
    const [slow, next] = [rig.connect(), rig.connect()]
    slow.send(store(slow, 2 * MIB).subarray(0, 100_000))
    await rig.pass(60)
    assert.equal(slow.isClosed, false)
    next.send(store(next, 2 * MIB))
    assert.ok(next.unsentBytes > MIB)
    await rig.pass(2)
    assert.deepEqual([slow.isClosed, rig.stores.length], [true, 1])
  })
})

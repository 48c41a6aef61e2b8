// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClient, RESP_TYPES } from 'redis'
import { REDIS_SINK } from '../../../../src/connector/sink/redis/redis-sink.ts'
import { FaultProxy } from '../../fault-proxy.ts'
import { PASSWORD, startRedis } from '../../sources/user-servers.ts'
import { openSink, recordAt, writeWithRetry } from '../open-sink.ts'
import type { DestinationOptions } from './adapter.ts'
import { sinkContract } from './sink-contract.ts'

test('the Redis sink keeps the contract', async (context) => {
  const server = await startRedis(context)
  if (server === undefined) return
  const urlOf = (port: number): string => `redis://:${encodeURIComponent(PASSWORD)}@127.0.0.1:${port}`
  const client = createClient({ url: urlOf(server.port), socket: { reconnectStrategy: false } })
  await client.on('error', () => undefined).connect()
  const ask = (...words: string[]) => client.sendCommand<Buffer[]>(words, { typeMapping: { [RESP_TYPES.BLOB_STRING]: Buffer } })
  const destination = async ({ name, port }: DestinationOptions, value = '${payload}') => {
    // All scenarios use the same connector name and record ids.
    await ask('FLUSHDB')
    return { settings: { url: urlOf(port), command: ['RPUSH', name, value] }, read: () => ask('LRANGE', name, '0', '-1') }
  }

  await sinkContract(context, {
    type: REDIS_SINK,
    port: server.port,
    destination,
    messages: async ({ name, port }) => {
      await ask('FLUSHDB')
      const entries = async () => (await ask('XRANGE', name, '-', '+')) as unknown as readonly (readonly [Buffer, readonly Buffer[]])[]
      const read = async () =>
        (await entries()).map(([, [, , , topic, , time, , payload]]) => ({ payload, key: String(topic), timeMs: Number(time) }))
      return { settings: { url: urlOf(port), stream: name }, read }
    },
    expected: ({ bytes }) => bytes,
    deduplicates: true,
    shortTimeout: { timeout: '1s' },
    columns: {
      destination: (options) => destination(options, '${payload.v}'),
      cases: {
        string: [
          ...['9007199254740993', '21.0', '[1.50]', 'false'].map((json) => [json, Buffer.from(json)] as const),
          ['""', Buffer.alloc(0)],
          ['null', /is null/],
          ['"\\ud83d"', /surrogate/],
        ],
      },
    },
    poison: async ({ name, port }) => {
      await ask('FLUSHDB')
      const settings = { url: urlOf(port), command: ['ZADD', name, '${payload.v}', '${payload}'] }
      return { settings, read: () => ask('ZRANGE', name, '0', '-1'), payload: '{"v":"warm"}', reason: /float/ }
    },
    throttled: async (options) => {
      const list = await destination(options)
      await ask('CONFIG', 'SET', 'maxmemory', '1')
      return { ...list, release: () => ask('CONFIG', 'SET', 'maxmemory', '0') }
    },
  })

  await context.test('a missing member does not erase the stored value', async (at) => {
    const sink = await openSink(at, REDIS_SINK, { url: urlOf(server.port), command: ['HSET', 'room', 'temp', '${payload.temp}'] })
    const outcome = await sink.write([recordAt(100), recordAt(101, { battery: 90 })])
    assert.deepEqual(outcome, { kind: 'done', refused: [{ index: 1, reason: '${payload.temp} is missing', isUnsent: true }] })
    assert.equal(await client.hGet('room', 'temp'), '100')
  })

  await context.test('the connection to a demoted primary is replaced', async (at) => {
    const proxy = await FaultProxy.open(at, server.port)
    const sink = await openSink(at, REDIS_SINK, { url: urlOf(proxy.port) })
    await ask('REPLICAOF', '127.0.0.1', String(server.port))
    assert.equal((await sink.write([recordAt(200)])).kind, 'retry')
    await ask('REPLICAOF', 'NO', 'ONE')
    assert.equal((await writeWithRetry(sink, [recordAt(200)])).kind, 'done')
    assert.equal(proxy.connections, 2)
  })
})

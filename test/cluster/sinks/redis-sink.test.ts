// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { createClient } from 'redis'
import { REDIS_SINK } from '../../../src/connector/sink/redis/redis-sink.ts'
import { Authority } from '../certificates.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { PASSWORD, startRedis } from '../sources/user-servers.ts'
import { openSink, recordAt, writeWithRetry } from './open-sink.ts'

test('Redis gets messages once each, and its errors are actionable', async (context) => {
  const authority = new Authority(temporaryDirectory(context))
  const { cert, key } = authority.issue('server')
  const tlsPort = String(await freePort())
  const tls = ['--tls-port', tlsPort, '--tls-cert-file', cert, '--tls-key-file', key, '--tls-auth-clients', 'no']
  const server = await startRedis(context, [...tls, '--tls-ca-cert-file', authority.cert])
  if (server === undefined) return
  const urlOf = (password: string): string => `redis://:${encodeURIComponent(password)}@127.0.0.1:${server.port}`
  const url = urlOf(PASSWORD)
  const ask = async (...words: string[]): Promise<unknown> => {
    const client = createClient({ url })
    await client.connect()
    try {
      return await client.sendCommand(words)
    } finally {
      client.destroy()
    }
  }
  const part = (title: string, work: (part: TestContext) => Promise<void>): Promise<void> => context.test(title, work)

  await part('a stream gets each message once, in order', async (at) => {
    const sink = await openSink(at, REDIS_SINK, { url })
    const records = [1, 2, 3].map((position) => recordAt(position))
    for (const some of [records.slice(0, 2), records, records.slice(1)])
      assert.deepEqual(await sink.write(some), { kind: 'done', refused: [] })
    const entries = (await ask('XRANGE', 'mqtt', '-', '+')) as [string, string[]][]
    assert.deepEqual(
      entries.map(([, fields]) => fields),
      records.map(({ id, topic, timeMs, payload }) => ['id', id, 'topic', topic, 'time', String(timeMs), 'payload', payload.toString()]),
    )
  })

  await part('each value is one command argument, even if it looks like several', async (at) => {
    const sink = await openSink(at, REDIS_SINK, { url, command: ['RPUSH', 'list:${topic.1}', '${payload.text}'] })
    const text = 'a b\r\nDEL mqtt "'
    const records = [recordAt(10, { text }), recordAt(11, { text: 'other' })]
    for (const _ of [1, 2]) assert.equal((await sink.write(records)).kind, 'done')
    assert.deepEqual(await ask('LRANGE', 'list:1', '0', '-1'), [text])
    assert.equal(REDIS_SINK.schema.safeParse({ url, command: ['${payload.command}', 'x'] }).success, false)
  })

  await part('a value that the command rejects is refused, and later ones are written', async (at) => {
    const sink = await openSink(at, REDIS_SINK, { url, command: ['INCRBY', 'sum', '${payload.temp}'] })
    const outcome = await sink.write([recordAt(20), recordAt(21, { temp: 'warm' }), recordAt(22)])
    assert.deepEqual(outcome.kind === 'done' && outcome.refused?.map(({ index }) => index), [1])
    assert.equal(await ask('GET', 'sum'), '42')
  })

  await part('wrong logins, commands and key types are configuration errors', async (at) => {
    const wrong = [{ url: urlOf('wrong') }, { url, command: ['NOTHING', 'x'] }, { url, command: ['SET', 'x'] }, { url, stream: 'sum' }]
    for (const settings of wrong) {
      const outcome = await (await openSink(at, REDIS_SINK, settings)).write([recordAt(1000)])
      assert.equal(outcome.kind, 'blocked', JSON.stringify([settings, outcome]))
    }
  })

  await part('a TLS connection trusts the configured CA', async (at) => {
    const secure = url.replace('redis:', 'rediss:').replace(String(server.port), tlsPort)
    assert.equal((await (await openSink(at, REDIS_SINK, { url: secure })).write([recordAt(40)])).kind, 'blocked')
    const sink = await openSink(at, REDIS_SINK, { url: secure, ca: readFileSync(authority.cert, 'utf8') })
    assert.equal((await sink.write([recordAt(40)])).kind, 'done')
  })

  await part('writes to a full, read-only or unavailable server are retried', async (at) => {
    const sink = await openSink(at, REDIS_SINK, { url, stream: 'later' })
    const records = [recordAt(30), recordAt(31)]
    await ask('CONFIG', 'SET', 'maxmemory', '1')
    assert.equal((await sink.write(records)).kind, 'retry')
    await ask('CONFIG', 'SET', 'maxmemory', '0')
    await ask('REPLICAOF', '127.0.0.1', String(server.port))
    assert.equal((await sink.write(records)).kind, 'retry')
    await ask('REPLICAOF', 'NO', 'ONE')
    assert.equal((await sink.write(records)).kind, 'done')
    assert.equal(await ask('XLEN', 'later'), 2)
    server.process.kill('SIGKILL')
    assert.equal((await sink.write(records)).kind, 'retry')
    const later = writeWithRetry(sink, records)
    await server.restart()
    assert.equal((await later).kind, 'done')
    assert.equal(await ask('XLEN', 'later'), 2)
  })
})

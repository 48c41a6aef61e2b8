// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { MongoClient } from 'mongodb'
import { MONGODB_SINK } from '../../../src/connector/sink/mongodb/mongodb-sink.ts'
import { startMongodb } from './message-servers.ts'
import { openSink, recordAt, writeWithRetry } from './open-sink.ts'

test('MongoDB gets messages once each, and its errors are actionable', async (context) => {
  const server = await startMongodb(context, ['--auth'])
  if (server === undefined) return
  const urlOf = (login: string): string => `mongodb://${login}127.0.0.1:${server.port}/plant?authSource=admin`
  const url = urlOf('robustmq:secret@')
  const ask = async (
    command: Readonly<Record<string, unknown>>,
    login = url,
    database?: string,
  ): Promise<Readonly<Record<string, unknown>>> => {
    const client = new MongoClient(login, {})
    try {
      return await client.db(database).command(command)
    } finally {
      await client.close()
    }
  }
  // MongoDB's localhost exception allows creating the first user.
  await ask({ createUser: 'robustmq', pwd: 'secret', roles: ['root'] }, urlOf(''), 'admin')
  const documents = async (collection: string): Promise<readonly Readonly<Record<string, unknown>>[]> => {
    const { cursor } = await ask({ find: collection, sort: { _id: 1 } })
    return (cursor as { readonly firstBatch: readonly Readonly<Record<string, unknown>>[] }).firstBatch
  }
  const part = (title: string, work: (part: TestContext) => Promise<void>): Promise<void> => context.test(title, work)

  await part('a collection gets each message once, with native types', async (at) => {
    const sink = await openSink(at, MONGODB_SINK, { url })
    const records = [recordAt(1, { $date: 'no date', 'a.b': [1] }), recordAt(2, 'text'), recordAt(3, Buffer.from([0, 255]))]
    for (const some of [records.slice(0, 2), records]) assert.deepEqual(await sink.write(some), { kind: 'done', refused: [] })
    const found = await documents('mqtt_messages')
    assert.deepEqual(found.map(({ payload }) => payload).slice(0, 2), [{ $date: 'no date', 'a.b': [1] }, 'text'])
    const { buffer } = found[2]!['payload'] as { readonly buffer: Buffer }
    assert.deepEqual(Buffer.from(buffer), Buffer.from([0, 255]))
    assert.deepEqual(found[0]?.['time'], new Date(Date.UTC(2026, 0, 31, 9, 30)))
  })

  await part("documents that fail the collection's validator are identified", async (at) => {
    await ask({ create: 'rooms', validator: { 'payload.temp': { $lt: 100 } } })
    await ask({ createIndexes: 'rooms', indexes: [{ key: { 'payload.temp': 1 }, name: 'temp', unique: true }] })
    const sink = await openSink(at, MONGODB_SINK, { url, collection: 'rooms' })
    const outcome = await sink.write([recordAt(1), recordAt(200), recordAt(2, { temp: 1 }), recordAt(3)])
    assert.deepEqual(outcome.kind === 'done' && outcome.refused?.map(({ index }) => index), [1, 2])
    assert.equal((await documents('rooms')).length, 2)
  })

  await part('wrong logins, missing permissions and views are configuration errors', async (at) => {
    await ask({ createUser: 'reader', pwd: 'secret', roles: ['readAnyDatabase'] }, url, 'admin')
    await ask({ create: 'view', viewOn: 'rooms', pipeline: [] })
    const wrong = [{ url: urlOf('robustmq:wrong@') }, { url: urlOf('') }, { url: urlOf('reader:secret@') }, { url, collection: 'view' }]
    for (const settings of wrong) {
      const outcome = await (await openSink(at, MONGODB_SINK, settings)).write([recordAt(1)])
      assert.equal(outcome.kind, 'blocked', JSON.stringify([settings, outcome]))
    }
  })

  await part('records are delivered after a server outage', async (at) => {
    const sink = await openSink(at, MONGODB_SINK, { url, collection: 'later', timeout: '1s' })
    // On a busy machine the login may take longer than this timeout.
    assert.equal((await writeWithRetry(sink, [recordAt(1)])).kind, 'done')
    server.process.kill('SIGKILL')
    assert.equal((await sink.write([recordAt(2)])).kind, 'retry')
    const later = writeWithRetry(sink, [recordAt(2)])
    await server.restart()
    assert.equal((await later).kind, 'done')
    assert.equal((await documents('later')).length, 2)
  })
})

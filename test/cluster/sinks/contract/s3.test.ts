// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { S3_SINK } from '../../../../src/connector/sink/files/s3-sink.ts'
import { askS3, createBucket, startSeaweedfs } from '../message-servers.ts'
import { openSink, recordAt } from '../open-sink.ts'
import { behindRateLimiter } from './rate-limiter.ts'
import { destinationsOf, FORMATS } from './record-files.ts'
import { sinkContract } from './sink-contract.ts'

test('a bucket gets each batch as one object, and its errors are actionable', async (context) => {
  const server = await startSeaweedfs(context)
  if (server === undefined) return
  const host = `http://127.0.0.1:${server.port}`
  const ask = (method: string, path: string): Promise<Response> => askS3(server, method, path)
  await createBucket(server, 'plant')
  const settings = { url: `${host}/plant/mqtt/`, access_key: 'writer', secret_key: 'secret' }
  const names = async (prefix: string): Promise<readonly string[]> =>
    [...(await (await ask('GET', `/plant?list-type=2&prefix=${prefix}/`)).text()).matchAll(/<Key>([^<]*)/g)].map(
      ([, name]) => name as string,
    )
  const part = (title: string, work: (part: TestContext) => Promise<void>): Promise<void> => context.test(title, work)

  await part('a retried batch maps to the same object, which no other batch overwrites', async (at) => {
    const sink = await openSink(at, S3_SINK, settings)
    const records = [1, 2, 3, 4].map((position) => recordAt(position))
    for (const some of [records, records, [records[0]!, records[2]!, records[3]!]])
      assert.deepEqual(await sink.write(some), { kind: 'done' })
    const found = await names('mqtt')
    assert.equal(found.length, 2, found.join())
    for (const name of found) assert.match(name, /^mqtt\/2026-01-31\/7a7a7a7a-3-1_4_[\da-f]{8}\.jsonl$/)
    const texts = await Promise.all(found.map(async (name) => (await ask('GET', `/plant/${name}`)).text()))
    assert.deepEqual(
      texts
        .map((text) =>
          text
            .trim()
            .split('\n')
            .map((line) => JSON.parse(line).payload.temp)
            .join(),
        )
        .sort(),
      ['1,2,3,4', '1,3,4'],
    )
  })

  await part('wrong keys and buckets are configuration errors', async (at) => {
    const wrong = [
      { ...settings, secret_key: 'wrong' },
      { ...settings, access_key: 'wrong' },
      { ...settings, url: `${host}/none` },
    ]
    for (const some of wrong) {
      const outcome = await (await openSink(at, S3_SINK, some)).write([recordAt(1)])
      assert.equal(outcome.kind, 'blocked', JSON.stringify([some, outcome]))
    }
  })

  for (const [format, { expected, read }] of Object.entries(FORMATS)) {
    const readObject = async (key: string) => read(Buffer.from(await (await ask('GET', `/plant/${key}`)).arrayBuffer()))
    const { destination, messages } = destinationsOf(({ name, port }) => ({
      settings: { ...settings, url: `http://127.0.0.1:${port}/plant/${name}`, format },
      read: async () => (await Promise.all((await names(name)).map(readObject))).flat(),
    }))
    await part(`the contract holds with ${format}`, (at) =>
      sinkContract(at, {
        type: S3_SINK,
        port: server.port,
        destination,
        messages,
        expected,
        deduplicates: true,
        shortTimeout: { timeout: '1s' },
        columns: { omitted: 'payloads are stored whole' },
        poison: { omitted: 'S3 refuses no object for its content' },
        throttled: behindRateLimiter(at, destination),
      }),
    )
  }
})

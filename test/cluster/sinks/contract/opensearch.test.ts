// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { isUtf8 } from 'node:buffer'
import { type TestContext, test } from 'node:test'
import { ELASTICSEARCH_SINK } from '../../../../src/connector/sink/elasticsearch/elasticsearch-sink.ts'
import { openSink, recordAt } from '../open-sink.ts'
import { startOpensearch } from '../web-servers.ts'
import type { ColumnCases, DestinationOptions } from './adapter.ts'
import { type Envelope, messageIn, parseDigits, payloadIn } from './record-files.ts'
import { sinkContract } from './sink-contract.ts'

const INVALID_PAYLOAD = /parsing_exception/
/** Read back from doc values, which hold what was indexed. */
const MAPPINGS: ColumnCases = {
  long: [
    ['9007199254740993', { number: '9007199254740993' }],
    ['9223372036854775808', INVALID_PAYLOAD],
  ],
  double: [
    ['48.137154', { number: '48.137154' }],
    ['12E45678', INVALID_PAYLOAD],
  ],
  keyword: [
    ['21.0', '21.0'],
    ['89490200001234567891', '89490200001234567891'],
    ['{"a":1}', INVALID_PAYLOAD],
  ],
  date: [
    ['1769851800123', '2026-01-31T09:30:00.123Z'],
    ['"soon"', INVALID_PAYLOAD],
  ],
}

interface Hit {
  readonly _source: Envelope & { readonly payloadText?: string; readonly '@timestamp': string }
  readonly fields: Readonly<Record<string, readonly unknown[]>>
}

test('OpenSearch has each message once, and its errors are actionable', async (context) => {
  const server = await startOpensearch(context)
  if (server === undefined) return
  const url = `http://127.0.0.1:${server.port}`
  const ask = async (method: string, path: string, body?: unknown): Promise<Readonly<Record<string, unknown>>> => {
    const headers = { 'content-type': 'application/json' }
    const response = await fetch(`${url}${path}`, { method, headers, ...(body !== undefined && { body: JSON.stringify(body) }) })
    return (await response.json()) as Readonly<Record<string, unknown>>
  }
  const count = async (index: string): Promise<unknown> => {
    await ask('POST', `/${index}/_refresh`)
    return (await ask('GET', `/${index}/_count`))['count']
  }
  const part = (title: string, work: (part: TestContext) => Promise<void>): Promise<void> => context.test(title, work)

  const hits = async (index: string, query = ''): Promise<readonly Hit[]> => {
    await ask('POST', `/${index}/_refresh`)
    return parseDigits<{ hits: { hits: Hit[] } }>(await (await fetch(`${url}/${index}/_search?size=100${query}`)).text()).hits.hits
  }
  const indexed = async (index: string, field: string) =>
    (await hits(index, `&docvalue_fields=${field}`)).map(({ fields }) => fields[field]?.[0])
  const destination = async ({ name, port }: DestinationOptions, definition = {}) => {
    await ask('PUT', `/${name}`, definition)
    return {
      settings: { url: `http://127.0.0.1:${port}`, index: name },
      read: async () => (await hits(name)).map(({ _source: source }) => source.payloadText ?? payloadIn(source)),
    }
  }
  await sinkContract(context, {
    type: ELASTICSEARCH_SINK,
    port: server.port,
    destination,
    messages: async (options) => ({
      ...(await destination(options)),
      read: async () =>
        (await hits(options.name)).map(({ _source: source }) =>
          messageIn({ ...source, time: source['@timestamp'], payload: source.payloadText ?? source.payload }),
        ),
    }),
    expected: ({ json, bytes }) => (json?.startsWith('{') ? parseDigits(json) : isUtf8(bytes) ? bytes.toString() : bytes),
    deduplicates: true,
    shortTimeout: { timeout: '1s' },
    columns: {
      cases: MAPPINGS,
      destination: async (options, type) => ({
        ...(await destination(options, { mappings: { properties: { 'payload.v': { type } } } })),
        read: () => indexed(options.name, 'payload.v'),
      }),
    },
    poison: async (options) => ({ ...(await destination(options)), payload: '{"v":"warm"}', reason: INVALID_PAYLOAD }),
    throttled: async (options) => ({
      ...(await destination(options, { settings: { 'index.blocks.write': true } })),
      release: () => ask('PUT', `/${options.name}/_settings`, { 'index.blocks.write': false }),
    }),
  })

  await part('a whole number does not make later readings lose their fractions, and a closed index costs no record', async (at) => {
    const sink = await openSink(at, ELASTICSEARCH_SINK, { url, index: 'bare' })
    await sink.write([recordAt(1, '21'), recordAt(2, '21.5')])
    assert.deepEqual(await indexed('bare', 'payloadNumber'), [{ number: '21.0' }, { number: '21.5' }])
    await ask('POST', '/bare/_close')
    assert.equal((await sink.write([recordAt(3)])).kind, 'blocked')
  })

  await part('the index is created, retries are idempotent, and a rejected document is identified', async (at) => {
    const sink = await openSink(at, ELASTICSEARCH_SINK, { url, index: 'mqtt-${topic.0}' })
    const records = [recordAt(1), recordAt(2, { temp: 'warm' }), recordAt(3)]
    for (const _ of [1, 2]) {
      const outcome = await sink.write(records)
      assert.deepEqual(outcome.kind === 'done' && outcome.refused?.map(({ index }) => index), [1], JSON.stringify(outcome))
    }
    assert.equal(await count('mqtt-plant'), 2)
    const { _source: document } = await ask('GET', '/mqtt-plant/_doc/7a7a7a7a-3-1')
    const expected = { '@timestamp': '2026-01-31T09:30:00.000Z', id: '7a7a7a7a-3-1', topic: 'plant/1', qos: 1, retain: false }
    assert.deepEqual(document, { ...expected, payload: { temp: 1 } })
  })

  await part('a data stream takes documents, too', async (at) => {
    await ask('PUT', '/_index_template/streams', { index_patterns: ['stream-*'], data_stream: {} })
    const sink = await openSink(at, ELASTICSEARCH_SINK, { url, index: 'stream-a' })
    for (const _ of [1, 2]) assert.deepEqual(await sink.write([recordAt(1), recordAt(2)]), { kind: 'done', refused: [] })
    assert.equal(await count('stream-a'), 2)
  })

  await part('an invalid index name is attributed to the message or to the configuration', async (at) => {
    const byMessage = await openSink(at, ELASTICSEARCH_SINK, { url, index: '${payload.name}' })
    const outcome = await byMessage.write([recordAt(1, { name: 'A b' }), recordAt(2, { name: 'right' })])
    assert.deepEqual(outcome.kind === 'done' && outcome.refused?.map(({ index }) => index), [0], JSON.stringify(outcome))
    const fixed = await (await openSink(at, ELASTICSEARCH_SINK, { url, index: 'A' })).write([recordAt(1), recordAt(2)])
    assert.equal(fixed.kind, 'blocked', JSON.stringify(fixed))
    await ask('PUT', '/_cluster/settings', { persistent: { 'action.auto_create_index': 'false' } })
    assert.equal((await (await openSink(at, ELASTICSEARCH_SINK, { url, index: 'none' })).write([recordAt(1)])).kind, 'blocked')
  })
})

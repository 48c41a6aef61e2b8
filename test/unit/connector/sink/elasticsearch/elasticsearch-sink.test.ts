// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { ELASTICSEARCH_SINK } from '../../../../../src/connector/sink/elasticsearch/elasticsearch-sink.ts'
import { recordOf } from '../../sink-record.ts'
import { type Answer, openOverHttp, startMockServer } from '../mock-server.ts'

/** Answers `_bulk` as the documentation says: an item for each document, and 200 even when all are refused. `temp` is a number there. */
async function startIndex(context: TestContext) {
  const documents = new Map<string, Readonly<Record<string, unknown>>>()
  const requests: { readonly path: string | undefined; readonly authorization: string | undefined; readonly type: string | undefined }[] =
    []
  const error = (status: number, type: string) => ({ create: { status, error: { type, reason: 'as documented' } } })
  const url = await startMockServer(context, ({ url: path, headers }, body): Answer => {
    requests.push({ path, authorization: headers.authorization, type: headers['content-type'] })
    assert.ok(body.endsWith('\n'))
    const lines = body
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line))
    const items = lines.flatMap(({ create }, at) => {
      if (at % 2 === 1) return []
      const document = lines[at + 1]
      if (create._index === 'full') return [error(403, 'cluster_block_exception')]
      if (create._index === 'closed') return [error(403, 'security_exception')]
      if (create._index === 'busy') return [error(429, 'es_rejected_execution_exception')]
      if (documents.has(create._id)) return [error(409, 'version_conflict_engine_exception')]
      if (typeof document.payload.temp !== 'number') return [error(400, 'document_parsing_exception')]
      documents.set(create._id, document)
      return [{ create: { status: 201 } }]
    })
    return { status: 200, body: JSON.stringify({ errors: items.some((item) => 'error' in item.create), items }) }
  })
  return { url, documents, requests }
}

it('documents are stored once, and a rejected one is identified', async (context) => {
  const { url, documents, requests } = await startIndex(context)
  const sink = openOverHttp(context, ELASTICSEARCH_SINK, { url: url.replace('//', '//user:pass@'), index: 'mqtt-${topic.0}' })
  const records = [1, 'warm', 3].map((temp, at) => recordOf('plant/a', { temp }, { id: `7a7a7a7a-3-${at}` }))
  for (const _ of [1, 2]) {
    const reason = 'document_parsing_exception: as documented'
    assert.deepEqual(await sink.write(records), { kind: 'done', refused: [{ index: 1, reason }] })
  }
  assert.equal(documents.size, 2)
  assert.equal(documents.get('7a7a7a7a-3-0')?.['@timestamp'], '2026-01-31T09:30:00.000Z')
  assert.equal(requests[0]?.authorization, `Basic ${Buffer.from('user:pass').toString('base64')}`)
  assert.equal(requests[0]?.type, 'application/x-ndjson')
})

it('responses are classified as transient, configuration or record errors', async (context) => {
  const { url } = await startIndex(context)
  const kinds = { full: 'retry', busy: 'retry', closed: 'blocked' }
  for (const [index, kind] of Object.entries(kinds)) {
    const outcome = await openOverHttp(context, ELASTICSEARCH_SINK, { url, index }).write([recordOf('t', { temp: 1 })])
    assert.equal(outcome.kind, kind, index)
  }
  for (const [status, kind] of [
    [500, 'suspect'],
    [401, 'blocked'],
    [404, 'blocked'],
    [413, 'refused'],
    [503, 'retry'],
  ] as const) {
    const other = await startMockServer(context, () => ({ status, body: 'no JSON' }))
    assert.equal((await openOverHttp(context, ELASTICSEARCH_SINK, { url: other }).write([recordOf('t', '')])).kind, kind, String(status))
  }
})

// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { CLICKHOUSE_SINK } from '../../../../src/connector/sink/clickhouse/clickhouse-sink.ts'
import { ELASTICSEARCH_SINK } from '../../../../src/connector/sink/elasticsearch/elasticsearch-sink.ts'
import { S3_SINK } from '../../../../src/connector/sink/files/s3-sink.ts'
import { HTTP_SINK } from '../../../../src/connector/sink/http/http-sink.ts'
import { INFLUXDB_SINK } from '../../../../src/connector/sink/influxdb/influxdb-sink.ts'
import { recordOf } from '../sink-record.ts'
import { openOverHttp, startMockServer } from './mock-server.ts'

const POINT = { measurement: 'm', fields: { v: '${payload}' } }

it("no database sink mistakes another service's 200 for an acknowledgement", async (context) => {
  const sinks = [
    [INFLUXDB_SINK, POINT],
    [CLICKHOUSE_SINK, {}],
    [ELASTICSEARCH_SINK, {}],
    [S3_SINK, { access_key: 'a', secret_key: 'b' }],
  ] as const
  for (const answer of [{}, { body: 'Ok.\n' }, { body: '{"items":[]}' }, { body: '<html></html>', headers: { etag: '"1"' } }]) {
    const url = await startMockServer(context, () => ({ status: 200, ...answer }))
    for (const [type, settings] of sinks)
      assert.equal(
        (await openOverHttp(context, type, { url, ...settings }).write([recordOf('t', '1')])).kind,
        'blocked',
        `${type.type} ${answer.body}`,
      )
  }
})

it('Retry-After is honoured for up to five minutes', async (context) => {
  const waits = {
    '7': 7000,
    'Fri, 31 Dec 2100 23:59:59 GMT': 300_000,
    'Fri, 31 Dec 1999 23:59:59 GMT': undefined,
    '0': undefined,
    soon: undefined,
  }
  for (const [header, afterMs] of Object.entries(waits)) {
    const url = await startMockServer(context, () => ({ status: 429, headers: { 'retry-after': header } }))
    const outcome = await openOverHttp(context, HTTP_SINK, { url }).write([recordOf('t', '1')])
    assert.equal(outcome.kind === 'retry' && outcome.afterMs, afterMs, header)
  }
})

it('settings that can never work are named', () => {
  for (const [type, settings, keys] of [
    [HTTP_SINK, { body: '{${topic}: ${payload}, "in": "${topic}"}' }, []],
    [HTTP_SINK, { body: "{'t': ${payload.t}}", array: true, headers: { key: 'a\n' } }, ['headers.key', 'body', 'array']],
    [INFLUXDB_SINK, { ...POINT, url: 'http://db.test/ping', tags: { time: '${time}' }, time_unit: 's' }, ['url', 'tags', 'time_unit']],
    [ELASTICSEARCH_SINK, { index: '<mqtt-{now/M}>' }, []],
    [ELASTICSEARCH_SINK, { url: 'http://a.test:9200,b.test:9200', index: 'MQTT-${topic.0}' }, ['url', 'index']],
    [CLICKHOUSE_SINK, { url: 'http://user:100%@db.test' }, ['url']],
  ] as const)
    assert.deepEqual(
      type.defects?.(type.schema.parse({ url: 'http://db.test', ...settings }), []).map((defect) => defect.split(':')[0]),
      keys,
    )
})

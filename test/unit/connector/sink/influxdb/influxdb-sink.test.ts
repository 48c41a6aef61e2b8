// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { HttpRequest } from '#base/port/http'
import { INFLUXDB_SINK } from '../../../../../src/connector/sink/influxdb/influxdb-sink.ts'
import type { SinkServices } from '../../../../../src/connector/sink/sink.ts'
import { recordOf } from '../../sink-record.ts'

it('a message becomes a point, with names and strings escaped', async () => {
  const requests: HttpRequest[] = []
  const send = async (request: HttpRequest) => {
    requests.push(request)
    return { kind: 'answered', status: 204, contentType: '', body: '' } as const
  }
  const services = { http: () => ({ send, close: () => {} }) } as unknown as SinkServices
  const settings = INFLUXDB_SINK.schema.parse({
    url: 'http://influx.test/write?db=d&precision=ms',
    token: 't',
    measurement: '${topic.0}',
    tags: { room: '${payload.room}' },
    fields: { temp: '${payload.temp}', note: '${payload.note}', ok: '${payload.ok}' },
  })
  const records = [
    recordOf('plant a/1', { room: 'x,y=1 z plant temp=9', temp: 21, note: 'a "b" \\', ok: true }),
    recordOf('plant/2', { room: 'hall' }),
    recordOf('plant/3', { temp: 1.5, note: '7' }),
  ]
  const outcome = await INFLUXDB_SINK.open(settings, services).write(records)
  assert.deepEqual(outcome.kind === 'done' && outcome.refused?.map(({ index, reason }) => [index, reason]), [
    [1, 'the message has none of the fields'],
  ])
  assert.equal(requests[0]?.url, 'http://influx.test/write?db=d')
  assert.deepEqual(String(requests[0]?.body).split('\n'), [
    'plant\\ a,room=x\\,y\\=1\\ z\\ plant\\ temp\\=9 temp=21,note="a \\"b\\" \\\\",ok=true 1769851800000185451',
    'plant temp=1.5,note="7" 1769851800000185451',
  ])
})

function lineFor(payload: string, settings: Readonly<Record<string, unknown>> = {}): readonly string[] {
  const parsed = INFLUXDB_SINK.schema.parse({ url: 'http://influx.test/write', measurement: 'm', fields: { v: '${payload}' }, ...settings })
  return (INFLUXDB_SINK.preview(parsed, recordOf('t', payload)) as { readonly line: string }).line.split(' ')
}

it('a bare payload is a number however it was printed, and a failed reading is refused', () => {
  const fields = {
    ' 7.5': '7.5',
    '21.50\r\n': '21.50',
    '1e-05': '1e-05',
    '+3': '3',
    '-.5': '-0.5',
    '007': '"007"',
    '4412E3': '"4412E3"',
    '021.5': '21.5',
    '\ufeff4\0': '4',
    '1.2.3': '"1.2.3"',
  }
  for (const [payload, value] of Object.entries(fields)) assert.equal(lineFor(payload)[1], `v=${value}`)
  for (const payload of ['nan', '-Inf\n', '']) assert.throws(() => lineFor(payload), /is not a reading/)
  for (const payload of ['9007199254740993', '1e-999']) assert.throws(() => lineFor(payload), /does not fit a float/)
  assert.throws(() => lineFor('a\nb', { tags: { t: '${payload}' } }), /line break/)
})

it('no text can end a point or add a tag', () => {
  assert.throws(() => lineFor('x\nm,room=a v=9\n'), /string field cannot contain a line break/)
  for (const tag of ['d\\,site=other', 'a\\ v=9', 'a\\=b', 'a\\\\b', 'a\\'])
    assert.throws(() => lineFor(tag, { tags: { t: '${payload}' } }), /backslash/)
})

it('the topic is a tag unless there are others', () => {
  const seriesOf = (settings: Readonly<Record<string, unknown>>) => lineFor('1', settings)[0]
  const cases = [{}, { tags: { a: 'b' } }, { tags: {} }, { fields: { topic: '${topic}' } }]
  assert.deepEqual(cases.map(seriesOf), ['m,topic=t', 'm,a=b', 'm', 'm,mqtt_topic=t'])
})

it('each element of a message has a timestamp of its own', () => {
  const settings = INFLUXDB_SINK.schema.parse({ url: 'http://influx.test/write', measurement: 'm', fields: { v: '${qos}' } })
  const lines = [0, 1, 10].map((index) => INFLUXDB_SINK.preview(settings, recordOf('t', '', { id: `7a-3-5.${index}` })) as { line: string })
  for (const { line } of lines) assert.match(line, / \d{19}$/)
  assert.equal(new Set(lines.map(({ line }) => line)).size, 3)
})

it("the device's time is read in any unit, and never guessed for an uptime", () => {
  const timed = { fields: { v: '${qos}' }, time: '${payload}' }
  for (const time of ['1769851800.12', '1769851800120', '1.76985180012e15', '2026-01-31T10:30:00.12+0100'])
    assert.equal(lineFor(time, timed)[2], '1769851800120000000')
  assert.equal(lineFor('5', { ...timed, time_unit: 'ms' })[2], '5000000')
  for (const time of ['86400', '', '2026-01-31T09:30:00', '9999999999']) assert.throws(() => lineFor(time, timed), /time is/)
})

// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { HttpOutcome, HttpRequest } from '#base/port/http'
import { HTTP_SINK } from '../../../../../src/connector/sink/http/http-sink.ts'
import type { SinkServices } from '../../../../../src/connector/sink/sink.ts'
import { refusedOf } from '../../../../cluster/sinks/open-sink.ts'
import { recordOf } from '../../sink-record.ts'

const answer = (status: number, body = ''): HttpOutcome => ({ kind: 'answered', status, contentType: '', body })

/** A sink whose server always gives the same answer, and the requests that it got. */
function open(settings: Readonly<Record<string, unknown>>, outcome = answer(200)) {
  const requests: HttpRequest[] = []
  const send = async (request: HttpRequest): Promise<HttpOutcome> => {
    requests.push(request)
    return outcome
  }
  const services = { http: () => ({ send, close: () => {} }) } as unknown as SinkServices
  return { sink: HTTP_SINK.open(HTTP_SINK.schema.parse({ url: 'http://hook.test/in', ...settings }), services), requests }
}

it('a message is sent whole, with its id', async () => {
  const { sink, requests } = open({ headers: { 'x-room': '${payload.room}' } })
  assert.deepEqual(await sink.write([recordOf('a/b', { room: 'hall' })]), { kind: 'done', refused: [] })
  const [request] = requests
  assert.equal(request?.headers['idempotency-key'], '7a7a7a7a-3-42')
  assert.equal(request?.headers['x-room'], 'hall')
  assert.deepEqual(JSON.parse(String(request?.body)), {
    id: '7a7a7a7a-3-42',
    topic: 'a/b',
    time: '2026-01-31T09:30:00.000Z',
    qos: 1,
    retain: false,
    payload: { room: 'hall' },
  })
})

it('a value can change neither the path, nor the JSON, nor the headers', async () => {
  const { sink, requests } = open({
    url: 'http://hook.test/rooms/${payload.room}',
    body: '{"r": ${payload.room}, "s": "in ${payload.room}"}',
  })
  const room = '../x?a="b"'
  await sink.write([recordOf('t', { room })])
  assert.equal(requests[0]?.url, 'http://hook.test/rooms/..%2Fx%3Fa%3D%22b%22')
  assert.deepEqual(JSON.parse(String(requests[0]?.body)), { r: room, s: `in ${room}` })
  const bad = [{ room: '..' }, { room: '' }, { room: '\ud83c' }, {}].map((payload) => recordOf('t', payload))
  assert.deepEqual(await refusedOf(sink, bad), [0, 1, 2, 3])
  const headers = open({ headers: { 'x-room': '${payload.room}' } })
  assert.deepEqual(await refusedOf(headers.sink, [recordOf('t', { room: 'a\r\nhost: b' })]), [0])
  assert.equal(requests.length + headers.requests.length, 1)
})

it('responses are classified as transient, configuration or record errors', async () => {
  const kinds = {
    204: 'done',
    301: 'blocked',
    400: 'refused',
    401: 'blocked',
    404: 'blocked',
    422: 'refused',
    429: 'retry',
    500: 'suspect',
    503: 'retry',
  }
  for (const [status, kind] of Object.entries(kinds))
    assert.equal((await open({}, answer(Number(status))).sink.write([recordOf('t', '')])).kind, kind, status)
  const down = open({}, { kind: 'failed', reason: 'ECONNREFUSED' })
  assert.deepEqual(await down.sink.write([recordOf('t', '')]), { kind: 'retry', reason: 'ECONNREFUSED' })
})

it('URLs with a message-controlled host or a link-local address are rejected at definition', () => {
  for (const url of ['ftp://a/b', 'http://${payload.host}/', 'http://a${topic}', 'http://169.254.7.7/x', 'http://[fe80::1]/'])
    assert.equal(HTTP_SINK.schema.safeParse({ url }).success, false, url)
})

it('values in a body are encoded for its content type', async () => {
  for (const [type, body, expected] of [
    ['application/json', '{"data":${payload},"none":${payload.x}}', '{"data":{"v":"a&\\"<"},"none":null}'],
    ['application/x-www-form-urlencoded', 'v=${payload.v}&q=${qos}', 'v=a%26%22%3C&q=1'],
    ['application/soap+xml', '<v>${payload.v}</v>', '<v>a&#38;&#34;&#60;</v>'],
    ['text/csv', '${qos},${payload.v}', '1,"a&""<"'],
    ['text/plain', 'Alarm in ${payload.v}', 'Alarm in a&"<'],
    ['text/plain', '{"v":${payload.v}}', '{"v":"a&\\"<"}'],
  ]) {
    const { sink, requests } = open({ body, headers: { 'Content-Type': type } })
    await sink.write([recordOf('t', { v: 'a&"<' })])
    assert.deepEqual([requests[0]?.headers['content-type'], String(requests[0]?.body)], [type, expected])
  }
})

it('a value that is part of a CSV cell cannot begin another row', async () => {
  const { sink, requests } = open({ body: 'room ${payload.v},1', headers: { 'Content-Type': 'text/csv' } })
  const outcome = await sink.write([recordOf('t', { v: 'a,2\nroom b' })])
  assert.match(JSON.stringify(outcome), /put the cell in double quotes/)
  assert.deepEqual(requests, [])
})

it('every formula cell of a CSV body becomes text by default, and numbers are kept', async () => {
  const headers = { 'Content-Type': 'text/csv' }
  for (const [body, v, expected] of [
    ['1,${payload.v}', '=SUM(A1,"é")', `1,"'=SUM(A1,""é"")"`],
    ['"${payload.v}";${payload.v}', ' @a', `"' @a";' @a`],
    ['${payload.v},a${payload.v}', '-2+3', "'-2+3,a-2+3"],
    ['${payload.v}', 'a\t+b', "a\t'+b"],
    ['${payload.v}', 'a\n=b', '"a\n=b"'],
    ['${payload.v},"${payload.v}"', -1.5, '-1.5,"-1.5"'],
  ]) {
    const { sink, requests } = open({ body, headers })
    await sink.write([recordOf('t', { v })])
    assert.equal(String(requests[0]?.body), expected)
  }
  const { sink, requests } = open({ body: '${payload.v}', headers, escape_formulas: false })
  await sink.write([recordOf('t', { v: '=1' })])
  assert.equal(requests[0]?.body, '=1')
})

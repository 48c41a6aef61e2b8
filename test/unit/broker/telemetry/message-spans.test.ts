// SPDX-License-Identifier: Apache-2.0
// Message sampling, and spans that the collector rejects.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { it } from 'node:test'
import type { Logger } from '#base/port/logger'
import { CryptoRandom, NodeHttp, PrometheusMetrics } from '#runtime'
import { MessageSpans } from '../../../../src/broker/telemetry/message-spans.ts'
import { type Span, SpanExporter } from '../../../../src/broker/telemetry/span-exporter.ts'
import { HandClock } from '../../hand-clock.ts'

const MESSAGE = { clientId: 'c', topic: 't', qos: 1, payloadBytes: 3 }
const APPENDED = { kind: 'appended', basePosition: 0 } as const
const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736'

it('one in N messages is traced, plus those that request it, up to a per-second limit', () => {
  const clock = new HandClock(1_000_000.25)
  const spans: Span[] = []
  const tracing = new MessageSpans(clock, new CryptoRandom(), { add: (span) => void spans.push(span) }, { oneIn: 3, rateMax: 3 })
  const traced = (count: number, traceparent?: string): number =>
    Array.from({ length: count }, () => tracing.arrive(MESSAGE, traceparent)).filter((span) => span !== undefined).length
  assert.equal(traced(6), 2)
  for (const [flags, expected] of [
    ['00', 0],
    ['01', 1],
    ['01', 0],
  ] as const)
    assert.equal(traced(1, `00-${TRACE}-00f067aa0ba902b7-${flags}`), expected)
  clock.pass(1_000)
  const broken = tracing.arrive(MESSAGE, `00-${'0'.repeat(32)}-00f067aa0ba902b7-01`)
  assert.equal(broken, undefined, 'what is no traceparent asks for nothing')
  tracing.deliver({ ...MESSAGE, traceparent: 'x', publishedMs: 0 })
  const span = tracing.arrive(MESSAGE, `00-${TRACE}-00f067aa0ba902b7-01`)
  clock.pass(2)
  span?.end(APPENDED)
  assert.deepEqual([spans.length, spans[0]?.traceId, spans[0]?.endMs], [1, TRACE, 1_001_002.25])
})

it('rejected spans are counted and logged once, and later spans are still exported', async (context) => {
  const statuses = [400, 400]
  const bodies: string[] = []
  const server = createServer((request, response) => {
    const chunks: Buffer[] = []
    request.on('data', (chunk: Buffer) => chunks.push(chunk))
    request.on('end', () => {
      bodies.push(Buffer.concat(chunks).toString())
      response.writeHead(statuses.shift() ?? 200).end()
    })
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  context.after(() => void server.close().closeAllConnections())
  const clock = new HandClock()
  const lines: string[] = []
  const logger: Logger = { log: (_level, message) => void lines.push(message), scope: () => logger }
  const metrics = new PrometheusMetrics()
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1/traces`
  const exporter = new SpanExporter({ clock, http: new NodeHttp(), metrics }, logger, url, { cluster: 'robustmq', node: 1 })
  const span = { traceId: TRACE, spanId: '1', parentSpanId: '', name: 'n', kind: 'server', startMs: 1.5, endMs: 2, attributes: {} } as const
  for (let count = 0; count < 5_000; count++) exporter.add(span)
  assert.match(await metrics.exposition(), /^robustmq_trace_spans_dropped_total 904$/m)
  clock.pass(1_000)
  while (bodies.length < 8) await new Promise(setImmediate)
  await exporter.close()
  assert.match(await metrics.exposition(), /^robustmq_trace_spans_dropped_total 1928$/m)
  assert.deepEqual(lines, ['cannot export spans to tracing.endpoint'])
  assert.match(bodies[7] ?? '', /"startTimeUnixNano":"1500000","endTimeUnixNano":"2000000"/)
})

// SPDX-License-Identifier: Apache-2.0
// What a scrape shows of counters, gauges and histograms.
import assert from 'node:assert/strict'
import { createServer } from 'node:net'
import { describe, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { AssertionError } from '#base/assert'
import { PrometheusMetrics } from '#runtime'

const linesOf = (exposition: string, name: string): readonly string[] => exposition.split('\n').filter((line) => line.startsWith(name))

describe('PrometheusMetrics', () => {
  it('control characters in labels are escaped, and a name that spells the escape keeps its own series', async () => {
    const metrics = new PrometheusMetrics()
    metrics.gauges('depth', 'Depth.', ['queue'], () =>
      ['a\0', 'a\\x00', '\r\x1b\x85', 'é\\b'].map((queue, value) => ({ labels: { queue }, value })),
    )
    assert.deepEqual(linesOf(await metrics.exposition(), 'depth'), [
      String.raw`depth{queue="a\\x00"} 0`,
      String.raw`depth{queue="a\\x5cx00"} 1`,
      String.raw`depth{queue="\\x0d\\x1b\\x85"} 2`,
      String.raw`depth{queue="é\\b"} 3`,
    ])
  })

  it("event-loop lag uses prom-client's names, is 0 before the first sample, and shows a stall", async () => {
    const metrics = new PrometheusMetrics()
    const lags = async (): Promise<Record<string, number>> => {
      const found = (await metrics.exposition()).matchAll(/^nodejs_eventloop_lag_(\w+)_seconds (.*)$/gm)
      return Object.fromEntries([...found].map(([, figure, value]) => [figure, Number(value)]))
    }
    assert.deepEqual(await lags(), { min: 0, max: 0, mean: 0, stddev: 0, p50: 0, p90: 0, p99: 0 })
    await sleep(150)
    await sleep(1)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400)
    await sleep(150)
    assert.ok(((await lags())['max'] ?? 0) >= 0.25)
  })

  it('counters of one name are told apart by their labels, and scraping twice does not count twice', async () => {
    const metrics = new PrometheusMetrics()
    const incoming = metrics.counter('packets_total', 'Packets.', { direction: 'in' })
    const outgoing = metrics.counter('packets_total', 'Packets.', { direction: 'out' })
    incoming.add(2)
    incoming.add(3)
    assert.deepEqual(linesOf(await metrics.exposition(), 'packets_total'), [
      'packets_total{direction="in"} 5',
      'packets_total{direction="out"} 0',
    ])
    outgoing.add(1)
    assert.deepEqual(linesOf(await metrics.exposition(), 'packets_total'), [
      'packets_total{direction="in"} 5',
      'packets_total{direction="out"} 1',
    ])
  })

  it('a gauge is read at each scrape', async () => {
    const metrics = new PrometheusMetrics()
    let connections = 1
    metrics.gauge('connections', 'Open connections.', () => connections)
    assert.deepEqual(linesOf(await metrics.exposition(), 'connections'), ['connections 1'])
    connections = 7
    assert.deepEqual(linesOf(await metrics.exposition(), 'connections'), ['connections 7'])
  })

  it('a histogram counts into its buckets', async () => {
    const metrics = new PrometheusMetrics()
    const reads = metrics.histogram('read_bytes', 'Bytes.', [10, 100], { kind: 'log' })
    metrics.histogram('read_bytes', 'Bytes.', [10, 100], { kind: 'kv' }).observe(1)
    for (const bytes of [5, 50, 500]) reads.observe(bytes)
    const lines = linesOf(await metrics.exposition(), 'read_bytes').filter((line) => line.includes('kind="log"'))
    assert.deepEqual(lines, [
      'read_bytes_bucket{le="10",kind="log"} 1',
      'read_bytes_bucket{le="100",kind="log"} 2',
      'read_bytes_bucket{le="+Inf",kind="log"} 3',
      'read_bytes_sum{kind="log"} 555',
      'read_bytes_count{kind="log"} 3',
    ])
  })

  it('the process itself is measured, and two registries do not disturb each other', async () => {
    const exposition = await new PrometheusMetrics().exposition()
    assert.equal(linesOf(exposition, 'process_resident_memory_bytes ').length, 1)
    assert.equal(linesOf(exposition, 'connections').length, 0)
  })

  it("active Node.js resources are counted by type, under prom-client's names", async (context) => {
    const server = createServer()
    context.after(() => server.close())
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const exposition = await new PrometheusMetrics().exposition()
    assert.match(exposition, /^nodejs_active_resources\{type="TCPServerWrap"\} 1$/m)
    assert.match(exposition, /^nodejs_active_handles\{type="Server"\} 1$/m)
    assert.match(exposition, /^nodejs_active_requests_total \d+$/m)
    for (const kind of ['handles', 'resources']) assert.match(exposition, new RegExp(`^nodejs_active_${kind}_total [1-9]`, 'm'))
    assert.equal(linesOf(exposition, 'process_open_fds ').length, 1)
  })

  it('a value that is read on demand is a counter if its name ends in _total', async () => {
    const metrics = new PrometheusMetrics()
    metrics.gauge('robustmq_engine_entry_hits_total', 'Hits.', () => 5)
    assert.match(await metrics.exposition(), /^# TYPE robustmq_engine_entry_hits_total counter\nrobustmq_engine_entry_hits_total 5$/m)
  })

  it('declaring the same instrument twice, or a name with other labels, is a bug', () => {
    const metrics = new PrometheusMetrics()
    metrics.counter('a_total', 'A.', { kind: 'x' })
    assert.throws(() => metrics.counter('a_total', 'A.', { kind: 'x' }), AssertionError)
    assert.throws(() => metrics.counter('a_total', 'A.', { sort: 'x' }), AssertionError)
    assert.throws(() => metrics.gauge('a_total', 'A.', () => 0, { kind: 'x' }), AssertionError)
  })
})

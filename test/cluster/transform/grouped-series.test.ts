// SPDX-License-Identifier: Apache-2.0
// Series grouped by expressions equal PostgreSQL's GROUP BY, over Avro messages of which half are only in an archive.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { slicesOf } from '#base/collection/slices'
import { Seeded } from '../../fuzz/seeded.ts'
import { ctl } from '../nodes/stripe-traffic.ts'
import { untilMetric } from '../process-figures.ts'
import { temporaryDirectory } from '../server-process.ts'
import { postgresqlSession } from '../sinks/sql-servers.ts'
import { startPostgresql } from '../sources/user-servers.ts'
import { addSchema, type Input, publishAll, startNode } from './transform-fixture.ts'

const COUNT = Number(process.env['TEST_SERIES_RECORDS'] ?? 40_000)
const FIELDS = { site: ['null', 'string'], line: 'int', amount: 'long', serial: 'int' }
const SCHEMA = { type: 'record', name: 'Sale', fields: Object.entries(FIELDS).map(([name, type]) => ({ name, type })) }

function avroLong(value: number | bigint): number[] {
  const bytes = []
  for (let rest = (BigInt(value) << 1n) ^ (BigInt(value) >> 63n); bytes.length === 0 || rest > 0n; rest >>= 7n)
    bytes.push(Number(rest & 0x7fn) | (rest > 0x7fn ? 0x80 : 0))
  return bytes
}

test('grouped series', { timeout: 590_000 }, async (context) => {
  const server = await startPostgresql(context)
  if (server === undefined) return
  const sql = await postgresqlSession(context, server.port)
  const config = `[[archive]]\nname = "cold"\ntype = "directory"\npath = "${temporaryDirectory(context)}"\npack_age = "1s"
[[topic]]\nfilter = "sales/old/#"\nstorage = "rocksdb"\narchive = "cold"\nkeep_local = "1s"\n`
  const { node, api } = await startNode(context, { config, settings: ['engine.retention.check_interval=1s'] })
  await addSchema(api, 'sale', 'avro', SCHEMA)
  const random = new Seeded(53)
  const rows = Array.from({ length: COUNT }, (_, serial) => ({
    topic: `sales/${serial < COUNT / 2 ? 'old' : 'new'}/${random.below(3)}`,
    site: random.pick([null, 'null', '', 'Köln', 'Oslo', 'oslo']),
    line: random.below(7) - 3,
    amount: BigInt(random.below(2_000_000) - 500_000) * BigInt(random.pick([1, 10 ** 12])),
    serial,
  }))
  await sql('create table sales (topic text, site text, line int, amount bigint, serial int)')
  for (const slice of slicesOf(rows, 10_000)) {
    const inputs = slice.map(({ topic, site, line, amount, serial }): Input => {
      const text = site === null ? [0] : [2, ...avroLong(Buffer.byteLength(site)), ...Buffer.from(site)]
      return [topic, Buffer.from([...text, ...[line, amount, serial].flatMap(avroLong)])]
    })
    await publishAll(node.port, inputs)
    const values = slice.map(({ topic, site, ...row }) => `('${topic}', ${site === null ? null : `'${site}'`}, ${Object.values(row)})`)
    await sql(`insert into sales values ${values}`)
  }
  await publishAll(node.port, [['sales/new/0', 'not Avro']])
  await untilMetric(node, 'robustmq_engine_stored_bytes{storage="rocksdb"}', (bytes) => bytes === 0)

  const series = async (...words: readonly string[]): Promise<readonly string[]> => {
    const { stdout, stderr, code } = await ctl(
      node,
      'messages',
      'series',
      'sales/#',
      '--decode',
      'sale',
      '--every',
      'all',
      '-o',
      'json',
      ...words,
    )
    assert.equal(code, 0, stderr)
    // Parsing would round the sums.
    const quoted = stdout.replaceAll(/("value": ?)(-?[\d.e+]+)/g, '$1"$2"')
    return (JSON.parse(quoted) as { group: unknown[]; value: string; count: number }[]).map(
      ({ group, value, count }) => `${JSON.stringify(group)} ${value} ${count}`,
    )
  }
  const grouped = (keys: string, value: string, rest = '', where = 'true') =>
    sql(`select replace(json_build_array(${keys})::text, ', ', ',') || ' ' || ${value} || ' ' || count(*) as v
      from sales where ${where} group by ${keys} ${rest}`)

  for (const fn of ['sum', 'min', 'max'])
    await context.test(`${fn} by three expressions`, async () => {
      const found = await series(
        '--by',
        'payload.site',
        '--by',
        'payload.line > 0',
        '--by',
        'topic',
        '--value',
        'payload.amount',
        '--fn',
        fn,
      )
      assert.deepEqual(found.toSorted(), (await grouped('site, line > 0, topic', `${fn}(amount)`)).toSorted())
    })

  await context.test('the top groups of a condition', async () => {
    const words = ['--by', 'payload.serial % 5000', '--where', 'payload.line != 0', '--value', 'payload.amount', '--fn', 'sum']
    assert.deepEqual(
      await series(...words, '--top', '10'),
      await grouped('serial % 5000', 'sum(amount)', 'order by sum(amount) desc limit 10', 'line != 0'),
    )
  })

  await context.test('what cannot be answered exactly is refused', async () => {
    const ask = (query: string) => api.ask('GET', `/series?topic=sales/%23&every=all&${query}`)
    await assert.rejects(ask('decode=sale&by=payload.serial&top=3'), /413 .*at most 10000 groups/)
    await assert.rejects(ask('by=topic&top=3&partial=true'), /400 .*query\.top/)
    await assert.rejects(ask('by=a&by=b&by=c&by=d'), /400 .*at most 3/)
    await assert.rejects(ask('by=payload.'), /400 .*query\.by/)
    await assert.rejects(ask('decode=other'), /400 .*there is no schema 'other'/)
    assert.equal(((await ask('decode=sale&by=payload.line')) as { meta: { skipped: number } }).meta.skipped, 1)
  })
})

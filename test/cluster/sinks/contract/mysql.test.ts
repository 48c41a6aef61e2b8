// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MYSQL_SINK } from '../../../../src/connector/sink/mysql/mysql-sink.ts'
import { until } from '../../eventually.ts'
import { startMariadb } from '../../sources/user-servers.ts'
import { mysqlSession, mysqlUrl } from '../sql-servers.ts'
import type { ColumnCases, Destination, DestinationOptions, SinkAdapter } from './adapter.ts'
import { Pipeline } from './pipeline.ts'
import { messageInRow } from './record-files.ts'
import { sinkContract } from './sink-contract.ts'

// biome-ignore format: one line per column type
const COLUMNS: ColumnCases = {
  smallint: [['21.0', '21'], ['-1e3', '-1000'], ['null', null], ['21.5', /rounded/], ['40000', /Out of range/], ['"warm"', /Incorrect/]],
  'bigint unsigned': [['9007199254740993', '9007199254740993'], ['18446744073709551615', '18446744073709551615'], ['-1', /Out of range/]],
  'int not null': [['1', '1'], ['null', /null/i], ['"7 kg"', /truncated/]],
  'decimal(22,2)': [['18446744073709551615.25', '18446744073709551615.25'], ['2.15e1', '21.50'], ['21.456', /rounded/]],
  float: [['0.1', '0.1'], ['21.5', '21.5'], ['16777217', /rounded/]],
  double: [['0.30000000000000004', '0.30000000000000004'], ['NaN', /JSON/], ['1e300', '1e300'], ['9007199254740993', /rounded/]],
  'double(5,1)': [['21.5', '21.5'], ['21.55', /rounded/]],
  boolean: [['true', '1'], ['false', '0']],
  'bit(8)': [['65', 'A'], ['true', '\x01'], ['"x"', /not a value/]],
  text: [['1000000000000000', '1000000000000000'], ['21.0', '21.0'], ['true', 'true'], ['"a\\u0000🌡"', 'a\0🌡'], ['"\\ud83c"', /surrogate/]],
  'char(12)': [['"A4CF12F45B01"', 'A4CF12F45B01'], ['"A4CF12F45B012"', /too long/]],
  'varchar(3) character set latin1': [['"1°C"', '1°C'], ['"温"', /Incorrect string/], ['"abc "', /too long/]],
  'binary(2)': [['"ab"', 'ab'], ['"a"', /padded/], ['"abc"', /too long|truncated/]],
  json: [['{"n":9007199254740993}', '{"n":9007199254740993}'], ['"12"', '"12"'], ['[1.0]', '[1.0]']],
  "enum('on','1')": [['"on"', 'on'], ['1', '1'], ['2', /not a value/], ['"dim"', /truncated/]],
  'datetime(3)': [['"2026-01-31T09:30:00.123Z"', '2026-01-31 09:30:00.123'], ['"2026-01-31 09:30:00.1234"', /rounded/], ['"2026-01-31T09:30:00+02:00"', /Incorrect|truncated/]],
  date: [['"2026-01-31"', '2026-01-31'], ['"2026-01-31 09:30:00"', /time of day/]],
  year: [['2026', '2026'], ['26', /not a value/]],
}

test('the MySQL sink keeps the sink contract on MariaDB', async (context) => {
  const server = await startMariadb(context, ['--character-set-server=utf8mb4', '--innodb-flush-log-at-trx-commit=0'])
  if (server === undefined) return
  const ask = await mysqlSession(context, server.port)
  const table = async ({ name, port }: DestinationOptions, column: string, placeholder: string, read: string): Promise<Destination> => {
    await ask(`create table ${name} (v ${column})`)
    return {
      settings: { url: mysqlUrl(port), sql: `insert into ${name} values (${placeholder})` },
      read: () => ask(`select ${read} as v from ${name}`),
    }
  }
  const adapter: SinkAdapter = {
    type: MYSQL_SINK,
    port: server.port,
    deduplicates: true,
    shortTimeout: { timeout: '1s' },
    destination: ({ name, port }) => ({
      settings: { url: mysqlUrl(port), table: name },
      read: () => ask(`select coalesce(cast(payload as binary), payload_bytes) as v from ${name}`),
    }),
    messages: ({ name, port }) => {
      const time = "timestampdiff(microsecond, '1970-01-01', time) / 1000"
      const row = `json_array(topic, ${time}, qos, retain, hex(coalesce(cast(payload as binary), payload_bytes)))`
      const read = async () => (await ask(`select cast(${row} as binary) as v from ${name}`)).map(messageInRow)
      return { settings: { url: mysqlUrl(port), table: name }, read }
    },
    expected: ({ bytes }) => bytes,
    columns: { cases: COLUMNS, destination: (options, column) => table(options, column, '${payload.v}', 'cast(v as char)') },
    async poison(options) {
      const destination = await table(options, 'blob', '${payload}', 'v')
      await ask(`create trigger ${options.name} before insert on ${options.name} for each row
        if new.v = 'poison' then signal sqlstate '45000' set message_text = 'implausible', mysql_errno = 30001; end if`)
      return { ...destination, payload: 'poison', reason: /implausible/ }
    },
    // The table has no key, so a timed-out statement that commits later would leave duplicates.
    async throttled(options) {
      const { settings, read } = await table(options, 'blob', '${payload}', 'v')
      await ask('start transaction')
      await ask(`select * from ${options.name} for update`)
      const waiting = (): Promise<readonly unknown[]> => ask("select id as v from information_schema.processlist where info like 'insert%'")
      const release = async (): Promise<void> => {
        const timedOut = await waiting()
        await until(async () => !(await waiting()).some((id) => timedOut.includes(id)), { what: 'cancellation', timeoutMs: 30_000 })
        await ask('commit')
      }
      return { settings: { ...settings, timeout: '1s' }, read, release }
    },
  }
  await context.test('in strict mode', (part) => sinkContract(part, adapter))

  const statements = [
    ['INSERT IGNORE', 'a (v tinyint)', 'insert ignore into a values (${payload.v})', ['1', '999', '2'], ['1', '2']],
    ['MyISAM', 'b (v tinyint) engine = MyISAM', 'insert into b values (${payload.v})', ['1', '999', '2'], ['1', '2']],
    ['explicit rounding', 'c (v decimal(4,1))', 'insert into c values (round(${payload.v}, 1))', ['21.46'], ['21.5']],
    [
      'integers in an expression',
      'd (v text)',
      'insert into d values (concat(${payload.v}))',
      ['1000000000000000', '18446744073709551615'],
      ['1000000000000000', '18446744073709551615'],
    ],
  ] as const
  for (const [title, definition, sql, sent, stored] of statements)
    await context.test(`no value is altered or repeated with ${title}`, async (part) => {
      await ask(`create table ${definition}`)
      const pipeline = await Pipeline.open(part, MYSQL_SINK, { url: mysqlUrl(server.port), sql })
      await pipeline.deliver(pipeline.records(sent.map((value) => `{"v":${value}}`)))
      assert.deepEqual(await ask(`select cast(v as char) as v from ${definition[0]} order by 1`), stored)
      assert.equal(pipeline.deadLetters.size, sent.length - stored.length)
    })

  await ask("set global sql_mode = ''")
  await context.test('without strict mode', (part) => sinkContract(part, adapter))
})

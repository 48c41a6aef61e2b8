// SPDX-License-Identifier: Apache-2.0
import { type TestContext, test } from 'node:test'
import { POSTGRESQL_SINK } from '../../../../src/connector/sink/postgresql/postgresql-sink.ts'
import { until } from '../../eventually.ts'
import { startPostgresql } from '../../sources/user-servers.ts'
import { postgresqlSession, postgresqlUrl, startPgbouncer } from '../sql-servers.ts'
import type { ColumnCases, Destination, DestinationOptions, SinkAdapter } from './adapter.ts'
import { messageInRow } from './record-files.ts'
import { sinkContract } from './sink-contract.ts'

const UUID = '123e4567-e89b-12d3-a456-426614174000'

// biome-ignore format: one line per column type
const COLUMNS: ColumnCases = {
  smallint: [['21.0', '21'], ['-1e3', '-1000'], ['"7"', '7'], ['null', null], ['21.5', /rounded/], ['40000', /out of range/]],
  bigint: [['9007199254740993', '9007199254740993'], ['-9223372036854775808', '-9223372036854775808'], ['12E45678', /invalid input/]],
  numeric: [['21.0', '21.0'], ['18446744073709551615.000000001', '18446744073709551615.000000001']],
  'numeric(5,2)': [['21.5', '21.50'], ['1.2500', '1.25'], ['21.456', /rounded/], ['"1e-3"', /rounded/], ['1000', /overflow/]],
  celsius: [['21.5', '21.5'], ['3', '3.0'], ['21.55', /rounded/]],
  real: [['0.1', '0.1'], ['23.399999618530273', '23.4'], ['23.382812', '23.382812'], ['16777217', /rounded/]],
  'double precision': [['0.10000000000000001', '0.1'], ['NaN', /JSON/], ['1e300', '1e+300'], ['9007199254740993', /rounded/], ['"warm"', /invalid input/]],
  boolean: [['true', 'true'], ['0', 'false'], ['2', /invalid input/]],
  text: [['21.0', '21.0'], ['"NULL"', 'NULL'], ['""', ''], ['{"a":1.0}', '{"a":1.0}'], ['"a\\u0000"', /NUL/], ['"\\ud83c"', /surrogate/]],
  'char(12)': [['"A4CF12F45B01"', 'A4CF12F45B01'], ['"ab"', 'ab'], ['"A4CF12F45B012"', /too long/]],
  'varchar(3)': [['"🌡🌡🌡"', '🌡🌡🌡'], ['"a "', 'a '], ['"abc "', /too long/]],
  'bit(4)': [['"1010"', '1010'], ['"0110"', '0110'], ['"10101"', /does not match/]],
  bytea: [['"\\\\x41"', '\\x5c783431'], ['"a\\u0000"', '\\x6100']],
  jsonb: [['{"n":9007199254740993}', '{"n": 9007199254740993}'], ['"12"', '"12"'], ['[1.0]', '[1.0]']],
  uuid: [[`"${UUID}"`, UUID], ['"pump-7"', /invalid input/]],
  state: [['"on"', 'on'], ['"off"', 'off'], ['"dim"', /invalid input/]],
  box: [['"(1,1),(0,0)"', '(1,1),(0,0)'], ['"(2,2),(0,0)"', '(2,2),(0,0)']],
  timestamptz: [['"2026-01-31T10:30:00.123456+01:00"', '2026-01-31 09:30:00.123456+00'], ['"2026-01-31T09:30:00.123456789Z"', /rounded/]],
  'timestamp(0)': [['"2026-01-31T09:30:00.000Z"', '2026-01-31 09:30:00'], ['"2026-01-31T09:30:00.5Z"', /rounded/], ['"2026-01-31T09:30:00+02:00"', /offset/]],
  date: [['"2026-01-31"', '2026-01-31'], ['"2026-01-31T09:30:00Z"', /time of day/]],
  'bigint[]': [['[9007199254740993,null,2.0]', '{9007199254740993,NULL,2}'], ['[[1],[2]]', '{{1},{2}}'], ['[]', '{}'], ['"{1}"', '{1}'], ['[1.5]', /rounded/]],
  'text[]': [['["a,b","NULL","\\""]', '{"a,b","NULL","\\""}'], ['7', /malformed/]],
  'numeric(4,1)[]': [['[1.5]', '{1.5}'], ['[1.55]', /rounded/]],
}

const SCHEMA = `create domain celsius as numeric(4,1);
  create type state as enum ('on', 'off');
  create function reject() returns trigger language plpgsql as
    $$ begin if new.v = 'poison' then raise exception 'implausible'; end if; return new; end $$`

async function adapterFor(context: TestContext, serverPort: number, sinkPort: number): Promise<SinkAdapter> {
  const ask = await postgresqlSession(context, serverPort)
  const table = async ({ name, port }: DestinationOptions, column: string, placeholder: string, read: string): Promise<Destination> => {
    await ask(`create table ${name} (v ${column})`)
    return {
      settings: { url: postgresqlUrl(port), sql: `insert into ${name} values (${placeholder})` },
      read: () => ask(`select ${read} as v from ${name}`),
    }
  }
  return {
    type: POSTGRESQL_SINK,
    port: sinkPort,
    deduplicates: true,
    shortTimeout: { timeout: '1s' },
    destination: ({ name, port }) => ({
      settings: { url: postgresqlUrl(port), table: name },
      read: () => ask(`select coalesce(convert_to(payload, 'UTF8'), payload_bytes) as v from ${name}`),
    }),
    messages: ({ name, port }) => {
      const payload = "encode(coalesce(convert_to(payload, 'UTF8'), payload_bytes), 'hex')"
      const sql = `select json_build_array(topic, extract(epoch from time) * 1000, qos, retain, ${payload})::text as v from ${name}`
      return { settings: { url: postgresqlUrl(port), table: name }, read: async () => (await ask(sql)).map(messageInRow) }
    },
    expected: ({ bytes }) => bytes,
    columns: { cases: COLUMNS, destination: (options, column) => table(options, column, '${payload.v}', 'v::text') },
    async poison(options) {
      const destination = await table(options, 'bytea', '${payload}', 'v')
      await ask(`create trigger reject before insert on ${options.name} for each row execute function reject()`)
      return { ...destination, payload: 'poison', reason: /implausible/ }
    },
    // The table has no key, so a timed-out statement that commits later would leave duplicates.
    async throttled(options) {
      const { settings, read } = await table(options, 'bytea', '${payload}', 'v')
      await ask(`begin; lock ${options.name}`)
      const waiting = (): Promise<readonly unknown[]> => ask('select virtualtransaction as v from pg_locks where not granted')
      const release = async (): Promise<void> => {
        const timedOut = await waiting()
        await until(async () => !(await waiting()).some((transaction) => timedOut.includes(transaction)), { what: 'cancellation' })
        await ask('commit')
      }
      return { settings: { ...settings, timeout: '1s' }, read, release }
    },
  }
}

test('the PostgreSQL sink keeps the sink contract', async (context) => {
  const server = await startPostgresql(context)
  if (server === undefined) return
  await (await postgresqlSession(context, server.port))(SCHEMA)
  await context.test('directly', async (part) => await sinkContract(part, await adapterFor(part, server.port, server.port)))
  await context.test('behind PgBouncer', async (part) => {
    const pooler = await startPgbouncer(part, server.port)
    if (pooler !== undefined) await sinkContract(part, await adapterFor(part, server.port, pooler.port))
  })
})

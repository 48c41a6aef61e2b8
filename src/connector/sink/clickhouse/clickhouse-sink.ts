// SPDX-License-Identifier: Apache-2.0
// Writes messages as rows into a table of ClickHouse, by its HTTP interface.
import { z } from 'zod'
import { formatRfc3339 } from '#base/text/rfc3339'
import { payloadOf } from '#contract/record/payload'
import { serverUrl } from '../server.ts'
import { DURATION } from '../setting.ts'
import { type SinkRecord, sinkType, type WriteOutcome } from '../sink.ts'
import { judgeStatus, reasonOf, type SendRequest, type WebAnswer, webSink } from '../web-sink.ts'

const NAME = z.string().regex(/^\w{1,128}$/, 'expected a name of letters, digits and "_"')

const SCHEMA = z.strictObject({
  url: serverUrl(['http', 'https'], 'http://user:password@host:8123').describe(
    'The HTTP interface of the server: http://user:${env:CONNECTOR_PASSWORD}@host:8123',
  ),
  database: NAME.default('default').describe('The database of the table.'),
  table: NAME.default('mqtt_messages').describe(
    'Gets a row for each message. It is created when it is missing. Members of a payload in JSON go to columns of the same name, where the table has them.',
  ),
  timeout: DURATION.prefault('30s').describe('Messages without an answer are written again after this time.'),
})
type Settings = z.output<typeof SCHEMA>

const UNKNOWN_TABLE = 60
/** Values that can't be read as the type of their column, or break a rule of the table. */
const OF_RECORD: readonly number[] = [
  6, 25, 26, 27, 32, 33, 38, 41, 53, 69, 70, 72, 117, 128, 130, 131, 248, 321, 349, 376, 407, 441, 467, 469, 675, 676,
]
/** Missing tables and columns, logins, rights. */
const OF_SET_UP: readonly number[] = [16, 47, 48, 60, 62, 81, 115, 192, 193, 194, 195, 291, 497, 516]

async function write({ url, database, table }: Settings, records: readonly SinkRecord[], send: SendRequest): Promise<WriteOutcome> {
  const name = `\`${database}\`.\`${table}\``
  const ask = (query: string, settings: Readonly<Record<string, string>>, body: string): Promise<WebAnswer> =>
    send({ url: `${url.replace(/\/+$/, '')}/?${new URLSearchParams({ query, ...settings })}`, body })
  const insert = () => ask(`insert into ${name} format JSONEachRow`, insertSettings(records), records.map(lineOf).join(''))
  const answer = await insert()
  if (codeOf(answer) !== UNKNOWN_TABLE) return judge(answer)
  const made = await ask(createText(name), {}, '')
  return judge(codeOf(made) === 0 ? await insert() : made)
}

/** The token lets the server drop a batch that it has. Rows that come again in another batch go when `ReplacingMergeTree` merges. */
const insertSettings = (records: readonly SinkRecord[]): Readonly<Record<string, string>> => ({
  insert_deduplication_token: `${records[0]?.id} ${records.at(-1)?.id} ${records.length}`,
  date_time_input_format: 'best_effort',
  input_format_skip_unknown_fields: '1',
  // The answer comes when all is written, so that its status is true.
  wait_end_of_query: '1',
  async_insert: '0',
})

function rowOf(record: SinkRecord): Readonly<Record<string, unknown>> {
  const { id, topic, timeMs, qos, retain, json, fields } = record
  const payload = payloadOf(record)
  const isText = typeof payload === 'string'
  return {
    ...(typeof json === 'object' && !Array.isArray(json) && json),
    ...fields,
    id,
    topic,
    time: formatRfc3339(timeMs),
    qos,
    retain,
    payload: isText ? payload : '',
    payload_base64: isText ? '' : payload.toString('base64'),
  }
}

const lineOf = (record: SinkRecord): string => `${JSON.stringify(rowOf(record))}\n`

const createText = (table: string): string => `create table if not exists ${table} (
  id String, topic LowCardinality(String), time DateTime64(3, 'UTC'), qos UInt8, retain Bool, payload String, payload_base64 String
) engine = ReplacingMergeTree order by (topic, time, id) settings non_replicated_deduplication_window = 1000`

/** 'Code: 60. DB::Exception: …'; 0 for none. */
const codeOf = ({ body }: WebAnswer): number => Number(/^Code: (\d+)/.exec(body)?.[1] ?? 0)

/** The code says more than the status. */
function judge(answer: WebAnswer): WriteOutcome {
  const code = codeOf(answer)
  if (code === 0) return judgeStatus(answer, (status) => (status === 401 || status === 403 ? 'blocked' : 'retry'))
  const kind = OF_RECORD.includes(code) ? 'refused' : OF_SET_UP.includes(code) ? 'blocked' : 'retry'
  return { kind, reason: reasonOf(answer, answer.body) }
}

export const CLICKHOUSE_SINK = sinkType({
  type: 'clickhouse',
  summary: 'Writes messages into a table of ClickHouse.',
  schema: SCHEMA,
  secrets: [],
  // Each insert makes a part, which the server has to merge.
  batch: () => ({ records: 5000, waitMs: 2000 }),
  open: (settings, services) => webSink(services, { timeoutMs: settings.timeout }, (records, send) => write(settings, records, send)),
  preview: (_, record) => rowOf(record),
})

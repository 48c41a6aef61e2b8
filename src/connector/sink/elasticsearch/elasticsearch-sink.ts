// SPDX-License-Identifier: Apache-2.0
// Indexes messages in Elasticsearch or OpenSearch. The record id is the document id, which makes retries idempotent.
import * as z from 'zod'
import type { HttpResponse } from '#base/port/http'
import { parseValue, stringifyValue } from '#base/value/json'
import { numberText } from '#base/value/number'
import { ExactNumber, isValueObject } from '#base/value/value'
import { encodeEach, RecordError } from '../record-error.ts'
import { recordJson } from '../record-json.ts'
import { fitsFloat, payloadNumberOf } from '../scalar.ts'
import { CA_CERTIFICATE, SERVER_NAME, serverUrl } from '../server.ts'
import { DURATION } from '../setting.ts'
import { type SinkRecord, sinkType, type WriteOutcome } from '../sink.ts'
import { fillTemplate, type Placeholder, placeholderName, TEMPLATE, textOf } from '../template.ts'
import { excerptOf, headerDefects, reasonOf, type SendRequest, unrecognisedOutcome, urlDefects, webSink } from '../web-sink.ts'

const SCHEMA = z.strictObject({
  url: serverUrl(['http', 'https'], 'https://user:password@host:9200').describe(
    'The server: https://user:${env:CONNECTOR_PASSWORD}@host:9200',
  ),
  index: TEMPLATE.prefault('mqtt-messages').describe('The index or data stream. It may depend on the message: mqtt-${topic.0}'),
  api_key: z.string().min(1).optional().describe('Encoded API key, instead of a user and password.'),
  split_payload: z
    .boolean()
    .default(true)
    .describe(
      'Payloads other than JSON objects go to payloadText and payloadNumber, because one field cannot hold objects and scalars. With false, all go to payload.',
    ),
  ca: CA_CERTIFICATE,
  server_name: SERVER_NAME,
  timeout: DURATION.prefault('30s').describe('Write timeout, after which the batch is retried.'),
})
type Settings = z.output<typeof SCHEMA>

/** Limits the response to the fields that classify each document's result. */
const FILTER_PATH = 'error,errors,items.*.status,items.*.error.type,items.*.error.reason'
/** Some hundred bytes for each document that was refused. */
const ANSWER_BYTES_MAX = 8 * 1024 * 1024

/** The result for one document. */
const ITEM = z.object({ status: z.number(), error: z.object({ type: z.string(), reason: z.string().nullish() }).optional() })
type Item = z.output<typeof ITEM>
const BULK_RESPONSE = z.object({ value: z.object({ items: z.array(z.record(z.string(), ITEM)) }) })

async function write(settings: Settings, records: readonly SinkRecord[], send: SendRequest): Promise<WriteOutcome> {
  const { api_key } = settings
  const batch = encodeEach(records, (record) => linesOf(settings, record).map((line) => `${stringifyValue(line)}\n`))
  const refused = [...batch.refused]
  if (batch.encoded.length === 0) return { kind: 'done', refused }
  const response = await send({
    url: bulkUrl(settings),
    headers: { 'content-type': 'application/x-ndjson', ...(api_key !== undefined && { authorization: `ApiKey ${api_key}` }) },
    body: batch.encoded.flatMap(({ value }) => value).join(''),
  })
  const items = itemsIn(response)
  if (items?.length !== batch.encoded.length) return requestFailure(response)
  for (const [at, { index }] of batch.encoded.entries()) {
    const item = items[at] as Item
    const kind = itemKind(item, settings.index.places.length > 0)
    if (kind === 'done') continue
    const reason = excerptOf(`${item.error?.type ?? item.status}: ${item.error?.reason ?? ''}`)
    if (kind !== 'refused') return { kind, reason }
    refused.push({ index, reason })
  }
  return { kind: 'done', refused: refused.sort((a, b) => a.index - b.index) }
}

/** Keeps parameters of the configured URL, such as `pipeline`. */
function bulkUrl(settings: Settings): string {
  const url = new URL(settings.url)
  url.pathname = url.pathname.replace(/(\/_bulk)?\/*$/, '/_bulk')
  url.searchParams.set('filter_path', FILTER_PATH)
  return url.href
}

/** The action and the document. `create` works for data streams too, and never replaces a document. */
const linesOf = ({ index, split_payload }: Settings, record: SinkRecord): readonly [unknown, unknown] => [
  { create: { _index: fillTemplate(index, record, indexPart), _id: record.id } },
  documentOf(record, split_payload),
]

/** The server would evaluate these characters as date math. */
function indexPart(value: unknown, placeholder: Placeholder): string {
  const text = textOf(value)
  if (/[<>{}]/.test(text)) throw new RecordError(`${placeholderName(placeholder)} has characters that an index name cannot contain`)
  return text
}

const itemsIn = ({ status, body }: HttpResponse): readonly Item[] | undefined =>
  status === 200 ? BULK_RESPONSE.safeParse(parseValue(body)).data?.value.items.flatMap((item) => Object.values(item)) : undefined

function requestFailure(response: HttpResponse): WriteOutcome {
  const { status, body } = response
  const reason = reasonOf(response)
  if (status === 400) return { kind: body.includes('no handler found') ? 'blocked' : 'refused', reason }
  // Errors quote the offending values, and may exceed what is read of a response.
  if (status === 200 && body.startsWith('{"errors":true')) return { kind: 'suspect', reason }
  return unrecognisedOutcome(response, 'Elasticsearch')
}

function itemKind({ status, error }: Item, isIndexPerRecord: boolean): WriteOutcome['kind'] {
  // 409: an earlier attempt has stored the document.
  if (status < 300 || status === 409) return 'done'
  // Indices become read-only when the disk is nearly full.
  if (status > 500 || status === 429 || error?.type === 'cluster_block_exception') return 'retry'
  if (status === 500) return 'suspect'
  if (error?.type === 'invalid_index_name_exception') return isIndexPerRecord ? 'refused' : 'blocked'
  if (status === 400 && !isIndexError(error)) return 'refused'
  return isIndexPerRecord ? 'suspect' : 'blocked'
}

/** A closed index, the shard limit, a broken alias and a missing pipeline have status 400 like a bad document. */
const isIndexError = (error: Item['error']): boolean =>
  /^(index_closed|validation)_exception$/.test(error?.type ?? '') ||
  /^(no write index is defined|pipeline with id)/.test(error?.reason ?? '')

function defects({ url, index, api_key }: Settings): string[] {
  const name = index.texts.join('x')
  const isValid = /^<.*>$/.test(name) || /^(?![-_+])[^A-Z\\/*?"<>| ,#:]+$/.test(name)
  return [
    ...urlDefects(url),
    ...headerDefects('api_key', api_key),
    ...(isValid ? [] : ['index: must be lower case, without spaces or any of \\/*?"<>|,#: and must not begin with -, _ or +']),
  ]
}

export const ELASTICSEARCH_SINK = sinkType({
  type: 'elasticsearch',
  summary: 'Writes messages into an Elasticsearch or OpenSearch index.',
  schema: SCHEMA,
  secrets: ['api_key'],
  batch: () => ({ records: 500, waitMs: 1000 }),
  open: (settings, services) =>
    webSink(
      services,
      { timeoutMs: settings.timeout, ca: settings.ca, serverName: settings.server_name, answerBytesMax: ANSWER_BYTES_MAX },
      (records, send) => write(settings, records, send),
    ),
  preview: linesOf,
  defects,
})

/** A record as a document. The first value of a field fixes its mapping, so each kind of payload has a field of its own. */
function documentOf(record: SinkRecord, splitsPayload: boolean): Readonly<Record<string, unknown>> {
  const { time, ...members } = recordJson(record)
  const { payload, ...others } = members
  if (!splitsPayload || payload === undefined || Object.hasOwn(record.fields, 'payload') || mapsAsObject(record.json))
    return { '@timestamp': time, ...members }
  const payloadText = record.payload.toString()
  const payloadNumber = floatIn(record)
  return { '@timestamp': time, payloadText, ...(payloadNumber !== undefined && { payloadNumber }), ...others }
}

const mapsAsObject = (json: unknown): boolean => (Array.isArray(json) ? json.every(isValueObject) : isValueObject(json))

/** Always with a fraction: a field that began with 21 would be mapped as long, and index 21.5 as 21. */
function floatIn(record: SinkRecord): ExactNumber | undefined {
  const number = payloadNumberOf(record)
  const text = number !== undefined && fitsFloat(number, 64) ? numberText(number) : undefined
  // Dynamic mapping chooses a 32-bit float, which rejects larger values.
  if (text === undefined || !Number.isFinite(Math.fround(Number(text)))) return undefined
  return new ExactNumber(/[.eE]/.test(text) ? text : `${text}.0`)
}

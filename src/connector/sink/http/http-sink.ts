// SPDX-License-Identifier: Apache-2.0
// Sends messages to a web service: each in a request of its own, or many in one as a JSON array.
import * as z from 'zod'
import { payloadOf } from '#contract/record/payload'
import { encodeEach, RecordError } from '../record-error.ts'
import { recordJsonText } from '../record-json.ts'
import { utf8Text } from '../scalar.ts'
import { CA_CERTIFICATE, SERVER_NAME } from '../server.ts'
import { DURATION, HTTP_URL } from '../setting.ts'
import { type SinkRecord, sinkType, type WriteOutcome } from '../sink.ts'
import { fillTemplate, PAYLOAD_TEMPLATE, type Placeholder, placeholderName, TEMPLATE, textOf } from '../template.ts'
import { headerDefects, reasonOf, type SendRequest, urlDefects, type WebRequest, webSink } from '../web-sink.ts'
import { escapeFormulas } from './csv-formulas.ts'
import { bodyDefects, CSV_TYPE, JSON_TYPE, requestBody } from './request-body.ts'

const SCHEMA = z.strictObject({
  url: HTTP_URL.describe(
    'Request URL. Placeholders in the path or query are percent-encoded: https://example.org/rooms/${payload.room}',
  ).meta({ examples: ['https://example.org/readings'] }),
  method: z.enum(['POST', 'PUT', 'PATCH']).default('POST').describe('Method of the requests.'),
  headers: z
    .record(z.string().regex(/^[\w!#$%&'*+.^`|~-]+$/, 'expected the name of a header'), TEMPLATE)
    .default({})
    .describe('Further headers, such as authorization = "Bearer ${env:TOKEN}".'),
  body: PAYLOAD_TEMPLATE.optional().describe(
    'Body template, such as {"t": ${payload.temp}}. Values are encoded for the content type; "${payload}" alone sends the payload unchanged. By default, the whole message as a JSON object.',
  ),
  escape_formulas: z
    .boolean()
    .optional()
    .describe('In a text/csv body, put an apostrophe before each cell that a spreadsheet would run as a formula. On by default.'),
  array: z.boolean().default(false).describe('Many messages in one request, as a JSON array of whole messages.'),
  ca: CA_CERTIFICATE,
  server_name: SERVER_NAME,
  timeout: DURATION.prefault('10s').describe('Request timeout, after which the request is retried.'),
})
type Settings = z.output<typeof SCHEMA>

/** Whether the URL, a header or the body varies per message, which prevents batching. */
const variesPerMessage = ({ url, headers, body }: Settings): boolean =>
  body !== undefined || [url, ...Object.values(headers)].some(({ places }) => places.length > 0)

async function write(settings: Settings, records: readonly SinkRecord[], send: SendRequest): Promise<WriteOutcome> {
  const { encoded, refused } = encodeEach(records, (record) => requestOf(settings, record))
  const [first] = encoded
  if (first === undefined) return { kind: 'done', refused }
  const response = await send(
    combine(
      settings,
      first.record,
      encoded.map(({ value }) => value),
    ),
  )
  if (response.status >= 200 && response.status < 300) return { kind: 'done', refused }
  return { kind: failureKind(response.status, settings), reason: reasonOf(response) }
}

/** What a URL or header with a placeholder names may be missing or forbidden for one record only. */
function failureKind(status: number, { url, headers }: Settings): 'refused' | 'suspect' | 'blocked' {
  if (status >= 500) return 'suspect'
  if (status === 404 || status === 410) return url.places.length > 0 ? 'refused' : 'blocked'
  if (status >= 400 && ![401, 402, 403, 405, 407].includes(status)) return 'refused'
  return [url, ...Object.values(headers)].some(({ places }) => places.length > 0) ? 'suspect' : 'blocked'
}

/** Throws a RecordError when the record lacks what the URL or a header needs. */
function requestOf({ method, url, headers, body, escape_formulas: isEscaped }: Settings, record: SinkRecord): WebRequest {
  const filled = Object.fromEntries(
    Object.entries(headers).map(([name, value]) => [name.toLowerCase(), fillTemplate(value, record, headerText)]),
  )
  const { contentType, content } =
    body === undefined ? { contentType: JSON_TYPE, content: recordJsonText(record) } : requestBody(body, record, filled['content-type'])
  return {
    method,
    url: fillTemplate(url, record, urlComponent),
    headers: { 'content-type': contentType, ...filled },
    body: (isEscaped ?? (body !== undefined && CSV_TYPE.test(filled['content-type'] ?? ''))) ? escapeFormulas(content) : content,
  }
}

/** The one request for a batch. There are several `requests` only when they differ in nothing but their bodies. */
function combine({ array, body }: Settings, first: SinkRecord, requests: readonly WebRequest[]): WebRequest {
  const [request] = requests as readonly [WebRequest]
  return {
    ...request,
    headers: { ...(requests.length === 1 && { 'idempotency-key': first.id }), ...request.headers },
    body: array && body === undefined ? `[${requests.map((each) => each.body).join()}]` : request.body,
  }
}

/** An empty or relative path segment would address another resource. */
function urlComponent(value: unknown, placeholder: Placeholder): string {
  const text = utf8Text(value)
  if (text === '' || text === '.' || text === '..')
    throw new RecordError(`${placeholderName(placeholder)} is ${text === '' ? 'missing' : `'${text}'`}, and cannot be used in a URL`)
  return encodeURIComponent(text)
}

function headerText(value: unknown, placeholder: Placeholder): string {
  const text = textOf(value)
  if (!/^[\t\x20-\x7e]*$/.test(text))
    throw new RecordError(`${placeholderName(placeholder)} has characters that are not allowed in a header`)
  return text
}

function defects({ url, headers, body, array, escape_formulas: isEscaped }: Settings): string[] {
  const constants = new Map(Object.entries(headers).map(([name, { texts }]) => [name.toLowerCase(), texts.join('')]))
  const isCsv = body !== undefined && CSV_TYPE.test(constants.get('content-type') ?? '')
  return [
    ...urlDefects(url.texts.join('x')),
    ...[...constants].flatMap(([name, text]) => headerDefects(`headers.${name}`, text)),
    ...(body === undefined ? [] : bodyDefects(body, constants.get('content-type'))),
    ...(isEscaped === true && !isCsv ? ['escape_formulas: needs body, and the content-type text/csv in headers'] : []),
    ...(array && body !== undefined ? ['array: cannot be combined with body, which makes one request per message'] : []),
  ]
}

function preview(settings: Settings, record: SinkRecord): WebRequest {
  const request = combine(settings, record, [requestOf(settings, record)])
  return { ...request, body: textOf(payloadOf({ payload: Buffer.from(request.body) })) }
}

export const HTTP_SINK = sinkType({
  type: 'http',
  summary: 'Sends messages to a web service (webhook).',
  schema: SCHEMA,
  secrets: ['headers'],
  batch: (settings) => (settings.array && !variesPerMessage(settings) ? { records: 500, waitMs: 1000 } : { records: 1, waitMs: 0 }),
  open: (settings, services) =>
    webSink(
      services,
      { timeoutMs: settings.timeout, ca: settings.ca, serverName: settings.server_name, connectionsMax: 16 },
      (records, send) => write(settings, records, send),
    ),
  preview,
  defects,
})

// SPDX-License-Identifier: Apache-2.0
// Writes line protocol to InfluxDB 1 to 3, VictoriaMetrics and compatible servers. Retries are idempotent, because a point overwrites
// one with the same series and time.
import * as z from 'zod'
import type { HttpResponse } from '#base/port/http'
import { timeSettings } from '../device-time.ts'
import { encodeEach } from '../record-error.ts'
import { CA_CERTIFICATE, SERVER_NAME } from '../server.ts'
import { DURATION, HTTP_URL } from '../setting.ts'
import { type SinkRecord, sinkType, type WriteOutcome } from '../sink.ts'
import { TEMPLATE, type Template } from '../template.ts'
import { headerDefects, isEmptySuccess, reasonOf, type SendRequest, unrecognisedOutcome, urlDefects, webSink } from '../web-sink.ts'
import { lineOf, pointDefects } from './line-protocol.ts'

const NAMED = z.record(z.string().min(1).max(200), TEMPLATE)

const SCHEMA = z.strictObject({
  url: HTTP_URL.refine(({ places }) => places.length === 0, 'expected a URL without placeholders')
    .describe(
      'Where points are written: http://host:8086/api/v2/write?org=o&bucket=b, http://host:8086/write?db=d, or http://host:8428/write.',
    )
    .meta({ examples: ['http://host:8086/api/v2/write?org=o&bucket=b'] }),
  token: z.string().optional().describe('InfluxDB API token, as "${env:CONNECTOR_INFLUX}".'),
  measurement: TEMPLATE.describe('Name of the measurement, as "plant" or "${topic.0}".').meta({ examples: ['plant'] }),
  tags: NAMED.optional().describe('Tags of the point: { room = "${topic.1}" }. By default, the topic is the tag `topic`.'),
  fields: NAMED.refine((fields) => Object.keys(fields).length > 0, 'expected at least one field')
    .describe('Fields of the point: { temp = "${payload.temp}" }. Numbers are floats; "${payload.count}i" is a 64-bit integer.')
    .meta({ examples: [{ temp: '${payload.temp}' }] }),
  ...timeSettings('Timestamp of the point'),
  ca: CA_CERTIFICATE,
  server_name: SERVER_NAME,
  timeout: DURATION.prefault('10s').describe('Request timeout, after which the request is retried.'),
})
type Settings = z.output<typeof SCHEMA>

/** These errors come with the status of a bad point (400) or of any failure (500). */
const CONFIGURATION_ERROR =
  /"(error|message)":\s*"(database is required|retention policy not found|(please provide either|missing) (org|bucket|query)|bucket required)/i
const OVERLOAD_ERROR = /timeout|cache.max|no space left|queue is full|engine is closed/

async function write(settings: Settings, records: readonly SinkRecord[], send: SendRequest): Promise<WriteOutcome> {
  const { encoded, refused } = encodeEach(records, (record) => lineOf(settings, record))
  if (encoded.length === 0) return { kind: 'done', refused }
  const { token } = settings
  const url = addressOf(settings.url)
  const headers = { 'content-type': 'text/plain; charset=utf-8', ...(token !== undefined && { authorization: `Token ${token}` }) }
  const response = await send({ url: url.href, headers, body: encoded.map(({ value }) => value).join('\n') })
  return isAcknowledgement(response, url) ? { kind: 'done', refused } : failureOf(response)
}

/** InfluxDB acknowledges with 204, and serves its web interface with 200. Some compatible servers acknowledge with an empty 200. */
const isAcknowledgement = (response: HttpResponse, url: URL): boolean =>
  response.status === 204 ? !isOtherEndpoint(url) : isEmptySuccess(response) && url.pathname.includes('/write')

/** /ping answers 204 too. */
const isOtherEndpoint = ({ pathname }: URL): boolean => /\/(ping|health|query)\/?$/.test(pathname)

/** After a partial write, the accepted points are written again and replace themselves. */
function failureOf(response: HttpResponse): WriteOutcome {
  const { status, body } = response
  const reason = reasonOf(response)
  if (CONFIGURATION_ERROR.test(body)) return { kind: 'blocked', reason }
  if (status === 400 || status === 422) return { kind: 'refused', reason }
  if (status === 500 && OVERLOAD_ERROR.test(body)) return { kind: 'retry', reason }
  return unrecognisedOutcome(response, 'InfluxDB')
}

/** Without `precision`, all servers read timestamps as nanoseconds. */
function addressOf({ texts }: Template): URL {
  const url = new URL(texts[0] as string)
  url.searchParams.delete('precision')
  return url
}

function defects(settings: Settings): string[] {
  const url = addressOf(settings.url)
  return [
    ...urlDefects(url.href),
    ...(isOtherEndpoint(url) ? ['url: expected the write endpoint, such as /api/v2/write?org=o&bucket=b'] : []),
    ...headerDefects('token', settings.token),
    ...pointDefects(settings),
  ]
}

export const INFLUXDB_SINK = sinkType({
  type: 'influxdb',
  summary: 'Writes measurements into InfluxDB, VictoriaMetrics and others that take its line protocol.',
  schema: SCHEMA,
  secrets: ['token'],
  batch: () => ({ records: 5000, waitMs: 1000 }),
  open: (settings, services) =>
    webSink(services, { timeoutMs: settings.timeout, ca: settings.ca, serverName: settings.server_name }, (records, send) =>
      write(settings, records, send),
    ),
  preview: (settings, record) => ({ url: addressOf(settings.url).href, line: lineOf(settings, record) }),
  defects,
})

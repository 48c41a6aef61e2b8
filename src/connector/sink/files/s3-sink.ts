// SPDX-License-Identifier: Apache-2.0
// Writes messages as objects into a bucket of S3, or of a server that speaks its protocol.
import { z } from 'zod'
import { regionOfHost, signS3 } from '#base/s3-signature'
import { recordJson } from '../record-json.ts'
import { serverUrl } from '../server.ts'
import { DURATION } from '../setting.ts'
import { type SinkRecord, type SinkServices, sinkType, type WriteOutcome } from '../sink.ts'
import { judgeStatus, reasonOf, type SendRequest, type WebAnswer, webSink } from '../web-sink.ts'
import { FILE_BATCH, FORMAT, fileContent, fileName } from './record-file.ts'

const SCHEMA = z.strictObject({
  url: serverUrl(['http', 'https'], 'https://bucket.s3.eu-central-1.amazonaws.com/mqtt').describe(
    'The bucket, and the beginning of the names in it: https://bucket.s3.eu-central-1.amazonaws.com/mqtt, or https://host:9000/bucket/mqtt',
  ),
  access_key: z
    .string()
    .min(1)
    .describe('Name of the key that may write there.')
    .meta({ examples: ['AKIAEXAMPLE'] }),
  secret_key: z
    .string()
    .min(1)
    .describe('The key itself: ${env:CONNECTOR_S3_KEY}')
    .meta({ examples: ['${env:CONNECTOR_S3_KEY}'] }),
  region: z
    .string()
    .min(1)
    .optional()
    .describe('Region of the bucket. By default the one that the address of Amazon names, else us-east-1.'),
  format: FORMAT,
  timeout: DURATION.default(60_000).describe('An object without an answer is written again after this time.'),
})
type Settings = z.output<typeof SCHEMA>

async function write(services: SinkServices, settings: Settings, records: readonly SinkRecord[], send: SendRequest): Promise<WriteOutcome> {
  const { format } = settings
  const url = new URL(`${settings.url.replace(/\/+$/, '')}/${fileName(records, format)}`)
  const key = { accessKey: settings.access_key, secretKey: settings.secret_key, region: settings.region ?? regionOfHost(url.hostname) }
  const body = await fileContent(records, format)
  const type = { 'content-type': format === 'parquet' ? 'application/vnd.apache.parquet' : 'application/x-ndjson' }
  const headers = signS3(services.hashing, services.clock.realtime(), key, { method: 'PUT', url, headers: type })
  return judge(await send({ method: 'PUT', url: url.href, headers, body }))
}

/** No object is refused for what is in it. */
function judge(answer: WebAnswer): WriteOutcome {
  const [, code = ''] = /<Code>(\w+)<\/Code>/.exec(answer.body) ?? []
  const [, message = answer.body] = /<Message>([^<]*)/.exec(answer.body) ?? []
  return judgeStatus(
    answer,
    (status) => (status === 409 || code === 'RequestTimeout' ? 'retry' : 'blocked'),
    reasonOf(answer, `${code} ${message}`),
  )
}

export const S3_SINK = sinkType({
  type: 's3',
  summary: 'Writes messages into files in a bucket of S3, as JSON Lines or Parquet.',
  schema: SCHEMA,
  secrets: ['secret_key'],
  batch: () => FILE_BATCH,
  open: (settings, services) =>
    webSink(services, { timeoutMs: settings.timeout }, (records, send) => write(services, settings, records, send)),
  preview: ({ format }, record) => ({ name: fileName([record], format), record: recordJson(record) }),
})

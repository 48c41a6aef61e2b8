// SPDX-License-Identifier: Apache-2.0
// Writes files as objects to an S3-compatible bucket.

import * as z from 'zod'
import { ProgressTimeout } from '#base/async/progress-timeout'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { checkS3Credentials, ROLE_SOURCES } from '#base/s3-credentials'
import { checkS3Encryption, ENCRYPTION_MODES, KMS_KEY_ID, type S3Encryption } from '#base/s3-encryption'
import { regionOfHost } from '#base/s3-signature'
import { Bucket, type BucketAddress } from '#storage'
import { readSecretFile, SECRET_FILE_NAME } from '../secret-file.ts'
import { CA_CERTIFICATE, connectionOutcome, SERVER_NAME, serverUrl } from '../server.ts'
import { DURATION } from '../setting.ts'
import { type SinkServices, sinkType, type WriteOutcome } from '../sink.ts'
import { headerDefects, urlDefects } from '../web-sink.ts'
import { FILE_SINK_PARTS, FORMAT_SCHEMA, formatDefects, openFileSink } from './file-sink-type.ts'
import type { FileStore, StoredFile } from './file-store.ts'

const SCHEMA = z.strictObject({
  url: serverUrl(['http', 'https'], 'https://bucket.s3.eu-central-1.amazonaws.com/mqtt').describe(
    'Bucket and key prefix: https://bucket.s3.eu-central-1.amazonaws.com/mqtt, or https://host:9000/bucket/mqtt',
  ),
  access_key: z
    .string()
    .min(1)
    .optional()
    .describe('Access key id. Required without node_role or web_identity_token_file.')
    .meta({ examples: ['AKIAEXAMPLE'] }),
  secret_key: z
    .string()
    .min(1)
    .optional()
    .describe('Secret access key: ${env:CONNECTOR_S3_KEY}')
    .meta({ examples: ['${env:CONNECTOR_S3_KEY}'] }),
  session_token: z.string().min(1).optional().describe('Token of a temporary key.'),
  web_identity_token_file: z
    .string()
    .regex(SECRET_FILE_NAME, 'expected the name of a file in the directory "secrets" of the data; mount or link the token there')
    .optional()
    .describe('File in data_path/secrets with an OIDC token, which STS exchanges for temporary credentials.'),
  role_arn: z.string().min(1).optional().describe('Role to assume with the token.'),
  sts_url: serverUrl(['http', 'https'], 'https://sts.eu-central-1.amazonaws.com')
    .optional()
    .describe('STS endpoint. Default for an AWS bucket: the endpoint of its region.'),
  region: z.string().min(1).optional().describe('Region of the bucket. By default taken from an AWS URL, otherwise us-east-1.'),
  node_role: z
    .enum(ROLE_SOURCES)
    .optional()
    .describe("Use the node's IAM role. The variable CONNECTOR_ROLE_URLS of the nodes must list url."),
  encryption: z.enum(ENCRYPTION_MODES).optional().describe("Server-side encryption. Default: the bucket's setting."),
  kms_key_id: z.string().regex(KMS_KEY_ID.pattern, `expected ${KMS_KEY_ID.expected}`).optional().describe('The key for sse-kms.'),
  bucket_key: z.boolean().optional().describe("Whether sse-kms uses an S3 Bucket Key. Default: the bucket's setting."),
  ...FORMAT_SCHEMA.shape,
  ca: CA_CERTIFICATE,
  server_name: SERVER_NAME,
  timeout: DURATION.default(60_000).describe('An upload that makes no progress for this long is retried.'),
})
type Settings = z.output<typeof SCHEMA>

class S3Store implements FileStore {
  readonly #settings: Settings
  readonly #services: SinkServices
  #bucket: Bucket | undefined

  constructor(settings: Settings, services: SinkServices) {
    this.#settings = settings
    this.#services = services
  }

  async put({ name, content, keepsExisting }: StoredFile): Promise<WriteOutcome> {
    const { timeout } = this.#settings
    const { backends, clock, hashing } = this.#services
    if (backends === undefined) return { kind: 'blocked', reason: 'this node cannot reach object storage' }
    this.#bucket ??= new Bucket({ backends, clock, hashing }, addressOf(this.#settings, this.#services))
    const contentType = name.endsWith('.parquet') ? 'application/vnd.apache.parquet' : 'application/x-ndjson'
    const upload = new AbortController()
    const timer = new ProgressTimeout(clock, timeout, () => upload.abort())
    try {
      const transfer = { signal: upload.signal, progressed: () => timer.progressed() }
      await this.#bucket.put(name, contentType, [content], transfer, { keepsExisting })
      return { kind: 'done' }
    } catch (error) {
      if (upload.signal.aborted) return { kind: 'retry', reason: `no answer within ${timeout} ms` }
      return isPlatformError(error, ERROR_CODES.configInvalid) ? { kind: 'blocked', reason: error.message } : connectionOutcome(error)
    } finally {
      timer.cancel()
    }
  }

  async close(): Promise<void> {
    this.#bucket?.close()
  }
}

function addressOf(settings: Settings, { disk }: SinkServices): BucketAddress {
  const { url, access_key = '', secret_key = '', session_token, web_identity_token_file: tokenFile, role_arn, sts_url, ca } = settings
  const { origin, hostname, pathname } = new URL(url)
  const base = origin + pathname.replace(/\/+$/, '')
  const region = settings.region ?? regionOfHost(hostname)
  const key =
    tokenFile === undefined
      ? { accessKey: access_key, secretKey: secret_key, sessionToken: session_token, region }
      : { readToken: () => readSecretFile(disk, tokenFile), roleArn: role_arn, stsUrl: sts_url, region }
  const role = settings.node_role && { source: settings.node_role, region }
  return { name: base, url: base, key: role ?? key, encryption: encryptionOf(settings), authority: ca, serverName: settings.server_name }
}

const encryptionOf = ({ encryption, kms_key_id, bucket_key }: Settings): S3Encryption => ({
  encryption,
  kmsKeyId: kms_key_id,
  bucketKey: bucket_key,
})

export const S3_SINK = sinkType({
  type: 's3',
  summary: 'Writes messages into files in an S3 bucket, as JSON Lines, Parquet or a typed table.',
  schema: SCHEMA.superRefine((settings, check) => {
    const credentials = checkS3Credentials((key) => settings[key] !== undefined, settings.url)
    for (const { path, expected } of [...credentials, ...checkS3Encryption(encryptionOf(settings))])
      check.addIssue({ code: 'custom', path: [path], message: `expected ${expected}` })
  }),
  // An operator may paste the token itself in place of its file's name.
  secrets: ['secret_key', 'session_token', 'web_identity_token_file'],
  deduplicatesBatches: true,
  ...FILE_SINK_PARTS,
  open: (settings, services) => openFileSink(new S3Store(settings, services), settings, services),
  defects: (settings) => [
    ...formatDefects(settings),
    ...urlDefects(settings.url),
    ...(settings.sts_url === undefined || URL.canParse(settings.sts_url) ? [] : ['sts_url: expected a valid URL with one host']),
    ...headerDefects('access_key', settings.access_key),
  ],
})

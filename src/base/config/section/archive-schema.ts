// SPDX-License-Identifier: Apache-2.0
// The keys of [[archive]], and the [[topic]] keys that refer to an archive.

import { ROLE_SOURCES } from '../../s3-credentials.ts'
import { ENCRYPTION_MODES, KMS_KEY_ID } from '../../s3-encryption.ts'
import { boolean, type Column, choice, duration, optional, size, tables, text } from '../key.ts'
import { secret } from '../secret-key.ts'
import { canonicalName } from '../text/normalize.ts'
import { DIRECTORY, FILE } from '../text/path-and-host.ts'

export const ARCHIVE_NAME = /^[A-Za-z0-9][\w.-]{0,63}$/

export const TOPIC_ARCHIVE = {
  archive: optional(
    text({
      example: 'cold',
      pattern: ARCHIVE_NAME,
      expected: 'the name of an [[archive]] table',
      text: 'Archive that keeps the stored messages until max_age. Reads from the archive are transparent to consumers. With storage = "external", the store of all payloads.',
    }),
  ),
  keepLocal: optional(
    duration({
      example: '1d',
      min: '1s',
      max: '36500d',
      text: 'Age at which archived messages are deleted from local disks. If unset, engine.retention and free disk space decide.',
    }),
  ),
}

export const ARCHIVE_TYPES = ['directory', 's3', 'postgresql', 'mysql', 'redis'] as const
export type ArchiveType = (typeof ARCHIVE_TYPES)[number]

const TYPE_ALIASES: Readonly<Record<string, ArchiveType>> = {
  file: 'directory',
  minio: 's3',
  postgres: 'postgresql',
  mariadb: 'mysql',
  valkey: 'redis',
}

const LOCAL_TYPES = '"segment", "rocksdb" or "memory"'

/** Advice for storage types of the Rust RobustMQ ("S3", "MinIO", "Mysql") that are archive types here, and for "external" as the default. */
export function explainStorage(value: unknown): string | undefined {
  const written = canonicalName(String(value))
  if (written === 'external') return `${LOCAL_TYPES}: "external" is chosen per topic, in a [[topic]] table that also names the archive`
  const type = ARCHIVE_TYPES.find((known) => known === written) ?? new Map(Object.entries(TYPE_ALIASES)).get(written)
  if (type === undefined) return undefined
  const table = `write an [[archive]] table with a name and type = "${type}", and archive = "NAME" in the [[topic]] tables of the topics`
  const ways = 'With storage = "external" there, payloads go straight to it; otherwise messages are stored on the nodes first'
  return `${LOCAL_TYPES}, or "external" in a [[topic]] table. For this store, ${table}. ${ways} (docs/data/storage.md)`
}

/** Sizes in bytes, durations in milliseconds. */
export const ARCHIVE_DEFAULTS = Object.freeze({
  packBytes: 16 * 1024 * 1024,
  packAge: 3_600_000,
  flushBytes: 8 * 1024 * 1024,
  maxAge: Number.POSITIVE_INFINITY,
  deleteAfter: 900_000,
  snapshotInterval: 3_600_000,
  timeout: 30_000,
  table: 'robustmq_archive',
})

/** S3 charges per request, so it gets fewer and larger objects. */
export const defaultFlushIntervalMs = (type: ArchiveType): number => (type === 's3' ? 250 : 5)

/** Resolved when the archive is first used: a missing secret must not keep the node from starting. */
const credential = (example: string, meaning: string, { isPublicUrl = false } = {}): Column<string, 'optional'> =>
  optional(
    secret({ example, pattern: /^[^\p{Cc}…]{1,8192}$/u, expected: '1 to 8192 characters', isPublicUrl, isDeferred: true, text: meaning }),
  )

export const ARCHIVES = tables(
  'External storage for the topics that refer to it: their older messages, or with storage = "external" all payloads. All engine nodes need the same tables, and for external topics all brokers too. Each description names the archive types that use the key.',
  {
    name: text({
      example: 'cold',
      pattern: ARCHIVE_NAME,
      expected: '1 to 64 letters, digits, ".", "_" or "-"',
      text: 'Name used in [[topic]] tables. Stored data refers to it, so do not change it.',
    }),
    type: choice({ example: 's3', values: ARCHIVE_TYPES, aliases: TYPE_ALIASES, text: 'Storage backend.' }),
    path: optional(
      text({
        example: '/mnt/nas/robustmq',
        ...DIRECTORY,
        text: 'directory: an existing directory outside data_path. In a cluster, all nodes must share it.',
      }),
    ),
    url: credential(
      'https://s3.eu-central-1.amazonaws.com',
      's3: the endpoint without the bucket; defaults to the AWS endpoint of the region. Databases: postgresql://USER@HOST:PORT/DATABASE, mysql://USER@HOST:PORT/DATABASE, redis://USER@HOST:PORT/NUMBER or rediss://.',
      { isPublicUrl: true },
    ),
    bucket: optional(
      text({
        example: 'plant-history',
        pattern: /^[A-Za-z0-9][\w.-]{1,254}$/,
        expected: 'the name of a bucket alone: letters, digits, ".", "_" or "-"',
        text: 's3: the bucket. It must exist.',
      }),
    ),
    region: optional(
      text({
        example: 'eu-central-1',
        pattern: /^[\w-]{1,64}$/,
        expected: 'the name of a region',
        text: 's3: region of the bucket. Default: the region in url, otherwise us-east-1.',
      }),
    ),
    prefix: optional(
      text({
        example: 'robustmq',
        pattern: /^(?=.{1,256}$)(?:\w[\w.:=-]*(?:\/|$))+$/,
        expected: 'up to 256 letters, digits, ".", "_", "-", ":" or "=", in parts that "/" separates',
        text: 's3, redis: prefix of all object names or keys. Default: none for S3, "robustmq" for Redis.',
      }),
    ),
    addressing: optional(
      choice({
        example: 'virtual',
        values: ['path', 'virtual'],
        aliases: { 'virtual-host': 'virtual', 'virtual-hosted': 'virtual' },
        text: 's3: path-style or virtual-hosted-style requests. Default: "virtual" for AWS, otherwise "path".',
      }),
    ),
    accessKey: credential('${env:AWS_ACCESS_KEY_ID}', 's3: access key id.'),
    secretKey: credential('${env:AWS_SECRET_ACCESS_KEY}', 's3: secret access key.'),
    sessionToken: credential('${file:/run/secrets/s3-token}', 's3: session token of temporary credentials.'),
    webIdentityTokenFile: credential(
      '${env:AWS_WEB_IDENTITY_TOKEN_FILE}',
      's3: path of an OIDC token that STS exchanges for temporary credentials. Replaces access_key and secret_key.',
    ),
    roleArn: credential('${env:AWS_ROLE_ARN}', 's3: role to assume with web_identity_token_file.'),
    stsUrl: credential(
      'https://sts.eu-central-1.amazonaws.com',
      's3: STS endpoint for web_identity_token_file. Default for an AWS bucket: the endpoint of its region.',
      { isPublicUrl: true },
    ),
    nodeRole: optional(
      choice({
        example: 'container',
        values: ROLE_SOURCES,
        text: 's3: use the IAM role of the EC2 "instance", or of the "container" with EKS Pod Identity or ECS. Replaces access_key and secret_key.',
      }),
    ),
    encryption: optional(
      choice({
        example: 'sse-kms',
        values: ENCRYPTION_MODES,
        text: "s3: server-side encryption of new objects. Default: the bucket's setting.",
      }),
    ),
    kmsKeyId: optional(
      text({
        example: 'alias/robustmq',
        ...KMS_KEY_ID,
        text: 's3: the key for "sse-kms". Default on AWS: the managed key aws/s3.',
      }),
    ),
    bucketKey: optional(
      boolean({
        example: true,
        text: 's3: whether "sse-kms" uses an S3 Bucket Key, which saves requests to KMS. Default: the setting of the bucket.',
      }),
    ),
    password: credential('${env:ARCHIVE_PASSWORD}', 'Databases: password of the user in url. Needs no percent-encoding here.'),
    table: optional(
      text({
        example: ARCHIVE_DEFAULTS.table,
        pattern: /^([a-z_][a-z0-9_]{0,62}\.)?[a-z_][a-z0-9_]{0,62}$/,
        expected: 'a name of lower-case letters, digits and "_", optionally qualified as schema.table',
        text: 'postgresql, mysql: table name; created if missing. Default: robustmq_archive.',
      }),
    ),
    ca: optional(
      text({
        example: '/etc/robustmq/archive-ca.pem',
        ...FILE,
        text: 'All types except directory: PEM file with the CA of the server certificate. Default: the CAs that Node.js trusts.',
      }),
    ),
    timeout: optional(
      duration({
        example: '30s',
        min: '100ms',
        max: '1h',
        text: 'How long a request may make no progress, per 4 MiB of its size. Requests that time out are retried later. Default: 30s.',
      }),
    ),
    packBytes: optional(
      size({
        example: '16MiB',
        min: '4KiB',
        max: '256MiB',
        text: 'Target size of a pack, the object that holds archived messages of one log. Default: 16MiB.',
      }),
    ),
    packAge: optional(
      duration({
        example: '1h',
        min: '1s',
        max: '30d',
        text: 'A smaller pack is written once its oldest message reaches this age. Default: 1h.',
      }),
    ),
    flushBytes: optional(
      size({
        example: '8MiB',
        min: '4KiB',
        max: '16MiB',
        text: 'A broker uploads the payloads of external topics as one object when they reach this size. Default: 8MiB.',
      }),
    ),
    flushInterval: optional(
      duration({
        example: '250ms',
        min: '1ms',
        max: '2s',
        text: 'A smaller object is uploaded after this long. It delays the acknowledgements of external topics. Default: 250ms for s3, otherwise 5ms.',
      }),
    ),
    maxAge: optional(
      duration({
        example: '1825d',
        min: '1s',
        max: '36500d',
        never: true,
        text: 'Retention of archived messages for topics without their own max_age. Default: never.',
      }),
    ),
    deleteAfter: optional(
      duration({
        example: '15m',
        min: '1s',
        max: '365d',
        text: 'Grace period before an unreferenced pack is deleted, so that readers can finish. Default: 15m.',
      }),
    ),
    snapshotInterval: optional(
      duration({
        example: '1h',
        min: '1s',
        max: '365d',
        never: true,
        text: 'Interval between snapshots of sessions, retained messages and settings, from which a cluster can be restored. Default: 1h, but none in an archive that one tenant has to itself.',
      }),
    ),
  },
  { reload: true, risk: 'topics' },
)

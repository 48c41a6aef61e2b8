// SPDX-License-Identifier: Apache-2.0
// Archives, and the keys of [[topic]] that send topics there.

import { type Column, choice, duration, optional, size, tables, text } from '../key.ts'
import { secret } from '../secret-key.ts'
import { DIRECTORY, FILE } from '../text/place.ts'
import { spelling } from '../text/plain.ts'

export const ARCHIVE_NAME = /^[A-Za-z0-9][\w.-]{0,63}$/

export const TOPIC_ARCHIVE = {
  archive: optional(
    text({
      example: 'cold',
      pattern: ARCHIVE_NAME,
      expected: 'the name of an [[archive]] table',
      text: 'The archive that keeps its stored messages for max_age. Readers do not notice whether a message comes from there.',
    }),
  ),
  keepLocal: optional(
    duration({
      example: '1d',
      min: '1s',
      max: '36500d',
      text: 'Age at which messages that are in the archive leave the disks of the nodes. Without it they leave by engine.retention, or when room runs short.',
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

/** For a type of storage that is a type of archive here, as "S3", "MinIO" and "Mysql" of the RobustMQ in Rust. */
export function explainStorage(value: unknown): string | undefined {
  const written = spelling(String(value))
  const type = ARCHIVE_TYPES.find((known) => known === written) ?? new Map(Object.entries(TYPE_ALIASES)).get(written)
  if (type === undefined) return undefined
  const way = `write an [[archive]] table with a name and type = "${type}", and archive = "NAME" in the [[topic]] tables of the topics`
  return `"segment", "rocksdb" or "memory": messages are stored on the nodes first, and move on to an archive. For that, ${way} (docs/data/archive-types.md)`
}

/** Of the keys that a table leaves out. Sizes in bytes, durations in milliseconds. */
export const ARCHIVE_DEFAULTS = Object.freeze({
  packBytes: 16 * 1024 * 1024,
  packAge: 3_600_000,
  maxAge: Number.POSITIVE_INFINITY,
  deleteAfter: 900_000,
  snapshotInterval: 3_600_000,
  timeout: 30_000,
  table: 'robustmq_archive',
})

/** Resolved when the archive is first used: a missing secret must not keep the node from starting. */
const credential = (example: string, meaning: string, { isPublicUrl = false } = {}): Column<string, 'optional'> =>
  optional(
    secret({ example, pattern: /^[^\p{Cc}…]{1,8192}$/u, expected: '1 to 8192 characters', isPublicUrl, isDeferred: true, text: meaning }),
  )

export const ARCHIVES = tables(
  'Archives: places outside of the cluster that keep the older messages of the topics that name them. All nodes with the role engine need the same tables. Each type takes some of the keys: docs/data/archive-types.md.',
  {
    name: text({
      example: 'cold',
      pattern: ARCHIVE_NAME,
      expected: '1 to 64 letters, digits, ".", "_" or "-"',
      text: 'What [[topic]] tables call it. Stored messages refer to this name: keep it.',
    }),
    type: choice({ example: 's3', values: ARCHIVE_TYPES, aliases: TYPE_ALIASES, text: 'What kind of place it is.' }),
    path: optional(
      text({
        example: '/mnt/nas/robustmq',
        ...DIRECTORY,
        text: 'directory: where it is, outside of data_path. It must exist, and in a cluster all nodes must see the same one.',
      }),
    ),
    url: credential(
      'https://s3.eu-central-1.amazonaws.com',
      's3: the server, without the bucket; left out, that of Amazon in the region. Databases: postgresql://USER@HOST:PORT/DATABASE, mysql://USER@HOST:PORT/DATABASE, redis://USER@HOST:PORT/NUMBER or rediss://.',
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
        text: 's3: region of the bucket. Left out, the one that url names, else us-east-1.',
      }),
    ),
    prefix: optional(
      text({
        example: 'robustmq',
        pattern: /^(?=.{1,256}$)(?:\w[\w.:=-]*(?:\/|$))+$/,
        expected: 'up to 256 letters, digits, ".", "_", "-", ":" or "=", in parts that "/" separates',
        text: 's3, redis: what the names of all objects or keys begin with. Left out, nothing in S3 and "robustmq" in Redis.',
      }),
    ),
    addressing: optional(
      choice({
        example: 'virtual',
        values: ['path', 'virtual'],
        aliases: { 'virtual-host': 'virtual', 'virtual-hosted': 'virtual' },
        text: 's3: whether the bucket is named in the path, or before the name of the host. Left out, "virtual" at Amazon and "path" elsewhere.',
      }),
    ),
    accessKey: credential('${env:AWS_ACCESS_KEY_ID}', 's3: name of the key.'),
    secretKey: credential('${env:AWS_SECRET_ACCESS_KEY}', 's3: the key itself.'),
    sessionToken: credential('${file:/run/secrets/s3-token}', 's3: the token that goes with a temporary key.'),
    password: credential('${env:ARCHIVE_PASSWORD}', 'Databases: the password of the user in url. Unlike one in url, it needs no escapes.'),
    table: optional(
      text({
        example: ARCHIVE_DEFAULTS.table,
        pattern: /^([a-z_][a-z0-9_]{0,62}\.)?[a-z_][a-z0-9_]{0,62}$/,
        expected: 'a name of small letters, digits and "_", perhaps behind that of a schema and a "."',
        text: 'postgresql, mysql: the table, which is created when it is missing. Left out, robustmq_archive.',
      }),
    ),
    ca: optional(
      text({
        example: '/etc/robustmq/archive-ca.pem',
        ...FILE,
        text: 'All but directory: the authority that signed the certificate of the server, in PEM. Left out, those that Node.js trusts.',
      }),
    ),
    timeout: optional(
      duration({
        example: '30s',
        min: '100ms',
        max: '1h',
        text: 'Time that a call may take for each 4 MiB that it moves; then it is given up and made again later. Left out, 30s.',
      }),
    ),
    packBytes: optional(
      size({
        example: '16MiB',
        min: '4KiB',
        max: '256MiB',
        text: 'Messages go to the archive in packs: one is made when so many bytes of a log wait. Left out, 16MiB.',
      }),
    ),
    packAge: optional(
      duration({
        example: '1h',
        min: '1s',
        max: '30d',
        text: 'A smaller pack is made when its oldest message has waited so long. Left out, 1h.',
      }),
    ),
    maxAge: optional(
      duration({
        example: '1825d',
        min: '1s',
        max: '36500d',
        never: true,
        text: 'Age at which messages are deleted for good, of topics that have no max_age of their own. Left out, never.',
      }),
    ),
    deleteAfter: optional(
      duration({
        example: '15m',
        min: '1s',
        max: '365d',
        text: 'How long a pack stays when nothing refers to it any more: readers may be in the middle of it. Left out, 15m.',
      }),
    ),
    snapshotInterval: optional(
      duration({
        example: '1h',
        min: '1s',
        max: '365d',
        never: true,
        text: 'Time between two snapshots of sessions, retained messages and settings, from which a cluster can be restored. Left out, 1h.',
      }),
    ),
  },
  { reload: true },
)

// SPDX-License-Identifier: Apache-2.0
// One server of each kind that can hold external topics, and its [[archive]] table.
import type { TestContext } from 'node:test'
import type { Table } from '../../unit/storage/open-archives.ts'
import { createBucket, startSeaweedfs } from '../sinks/message-servers.ts'
import { PASSWORD, startMariadb, startPostgresql, startRedis, type UserServer } from '../sources/user-servers.ts'

export interface RealStore {
  /** Also the name of its archive. */
  readonly name: string
  readonly port: number
  /** The table of a node that reaches the server at `port`. */
  tableAt(port: number): Table
}

const S3_KEYS = { type: 's3', bucket: 'plant', access_key: 'admin', secret_key: 'secret' }

/** Every server syncs its writes, except SeaweedFS. Undefined, and the test is skipped, if one is not installed. */
export async function startStores(context: TestContext): Promise<readonly RealStore[] | undefined> {
  const s3 = await startSeaweedfs(context, 256)
  const servers: readonly (readonly [string, UserServer | undefined, (port: number) => Table])[] = [
    ['s3', s3, (port) => ({ ...S3_KEYS, url: `http://127.0.0.1:${port}` })],
    [
      'mariadb',
      await startMariadb(context),
      (port) => ({ type: 'mysql', url: `mysql://robustmq@127.0.0.1:${port}/users`, password: PASSWORD }),
    ],
    [
      'postgresql',
      await startPostgresql(context, ['-c', 'fsync=on']),
      (port) => ({ type: 'postgresql', url: `postgresql://robustmq@127.0.0.1:${port}/postgres`, password: PASSWORD }),
    ],
    [
      'redis',
      await startRedis(context, ['--appendonly', 'yes', '--appendfsync', 'always', '--auto-aof-rewrite-percentage', '0']),
      (port) => ({ type: 'redis', url: `redis://127.0.0.1:${port}`, password: PASSWORD }),
    ],
  ]
  const stores = servers.flatMap(([name, server, tableAt]) => (server === undefined ? [] : [{ name, port: server.port, tableAt }]))
  if (s3 === undefined || stores.length < servers.length) return undefined
  await createBucket(s3, S3_KEYS.bucket)
  return stores
}

/** One table of a configuration file. */
export const tomlTable = (list: string, keys: Readonly<Record<string, unknown>>): string =>
  `[[${list}]]\n${Object.entries(keys)
    .map(([key, value]) => `${key} = ${JSON.stringify(value)}\n`)
    .join('')}`

// SPDX-License-Identifier: Apache-2.0
// The backend of each type of archive.
import type { Backend, BackendGround, Place } from './backend.ts'
import { DirectoryBackend } from './directory/directory-backend.ts'
import { RedisBackend } from './redis/redis-backend.ts'
import { S3Backend } from './s3/s3-backend.ts'
import { MYSQL } from './sql/mysql.ts'
import { POSTGRESQL } from './sql/postgresql.ts'
import { SqlBackend } from './sql/sql-backend.ts'

/** Loads and connects nothing yet. */
export function openBackend(ground: BackendGround, place: Place): Backend {
  switch (place.type) {
    case 'directory':
      return new DirectoryBackend(ground, place)
    case 's3':
      return new S3Backend(ground, place)
    case 'postgresql':
      return new SqlBackend(ground, place, POSTGRESQL)
    case 'mysql':
      return new SqlBackend(ground, place, MYSQL)
    case 'redis':
      return new RedisBackend(ground, place)
  }
}

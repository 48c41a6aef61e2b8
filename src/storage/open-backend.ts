// SPDX-License-Identifier: Apache-2.0
// The backend of each type of archive.
import type { ArchiveLocation, Backend, BackendDeps } from './backend.ts'
import { DirectoryBackend } from './directory/directory-backend.ts'
import { RedisBackend } from './redis/redis-backend.ts'
import { S3Backend } from './s3/s3-backend.ts'
import { MYSQL } from './sql/mysql.ts'
import { POSTGRESQL } from './sql/postgresql.ts'
import { SqlBackend } from './sql/sql-backend.ts'

/** Loads and connects nothing yet. */
export function openBackend(deps: BackendDeps, location: ArchiveLocation): Backend {
  switch (location.type) {
    case 'directory':
      return new DirectoryBackend(deps, location)
    case 's3':
      return new S3Backend(deps, location)
    case 'postgresql':
      return new SqlBackend(deps, location, POSTGRESQL)
    case 'mysql':
      return new SqlBackend(deps, location, MYSQL)
    case 'redis':
      return new RedisBackend(deps, location)
  }
}

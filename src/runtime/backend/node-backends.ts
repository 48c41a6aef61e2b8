// SPDX-License-Identifier: Apache-2.0
// Archive backends on Node.js and optional npm drivers.

import { createHash } from 'node:crypto'
import { Socket } from 'node:net'
import { resolve } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { Semaphore } from '#base/async/semaphore'
import type { Backends, DatabaseAddress, ExternalDirectory, SqlConnection, WebClient } from '#base/port/backends'
import type { Dialer } from '#base/port/dialer'
import { connectSql } from '../sql/connect-sql.ts'
import { fetchNodeRole } from './aws-role.ts'
import { NodeDirectory } from './node-directory.ts'
import { NodeWebClient } from './node-web-client.ts'
import { connectRedis } from './redis-connection.ts'
import { slicesOf } from './slices.ts'

/** A call to a hung mount blocks a libuv thread, of which there may be only four. All archive directories share this many. */
const THREADS_TOTAL = 3
/** One hung directory must leave a thread for the others. */
const THREADS_PER_DIRECTORY = 2
/** Hashed in one turn of the loop: about a millisecond. */
const TURN_BYTES = 256 * 1024

export class NodeBackends implements Backends {
  readonly #threads = new Semaphore(THREADS_TOTAL)
  /** Cached by absolute path, so that reopening a directory does not raise its thread limit. */
  readonly #directories = new Map<string, ExternalDirectory>()

  readonly redis = connectRedis
  readonly nodeRole = fetchNodeRole

  sql(address: DatabaseAddress, lifetime: AbortSignal): Promise<SqlConnection> {
    return connectSql(address, lifetime, { isWriter: true, createSocket: () => new Socket() })
  }

  web(authority: string | undefined, dialer?: Dialer): WebClient {
    return new NodeWebClient(authority, dialer)
  }

  async digest(algorithm: 'md5' | 'sha256', parts: readonly Buffer[]): Promise<Buffer> {
    const hash = createHash(algorithm)
    let inTurn = 0
    for (const slice of slicesOf(parts, TURN_BYTES)) {
      hash.update(slice)
      inTurn += slice.length
      if (inTurn < TURN_BYTES) continue
      inTurn = 0
      await setImmediate()
    }
    return hash.digest()
  }

  directory(root: string): ExternalDirectory {
    const absolute = resolve(root)
    const own = new Semaphore(THREADS_PER_DIRECTORY)
    const directory =
      this.#directories.get(absolute) ??
      new NodeDirectory(absolute, { run: (work, claim) => own.run(() => this.#threads.run(work, claim), claim) })
    this.#directories.set(absolute, directory)
    return directory
  }
}

// SPDX-License-Identifier: Apache-2.0
// Waits until the replicas of a Redis primary have a write, so that a failover keeps it (D-2650).
import type { RedisConnection } from '#base/port/backends'
import type { Clock } from '#base/port/clock'
import { unreachable } from '../backend.ts'
import { ifAllowed } from './durability.ts'

const WAIT_MS = 2_000
/** A replica that has been silent for longer is not awaited. Redis has the same default for `min-replicas-max-lag`. */
const LAG_SECONDS_MAX = 10
/** How long writes fail once no replica confirms them. Sentinel by default takes as long to give up a primary that is cut off. */
const GRACE_MS = 30_000
const RISK = 'a failover can lose acknowledged messages'

export class ReplicaWait {
  readonly #clock: Pick<Clock, 'monotonic'>
  /** The server process that was last seen with a replica. A promoted replica has another id, and may have no replica of its own. */
  #replicatedRunId: string | undefined
  /** Monotonic. */
  #unconfirmedSinceMs: number | undefined

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  /** Covers the earlier writes of the connection; `info` is from before them. Resolves with a warning if a failover may lose writes. */
  async confirm(redis: Pick<RedisConnection, 'send'>, info: ReadonlyMap<string, string>): Promise<string | undefined> {
    const runId = info.get('run_id') ?? ''
    const online = onlineReplicas(info)
    // The server reports this field only with `min-replicas-to-write`.
    const isRequired = info.has('min_slaves_good_slaves')
    if (online > 0 || isRequired) this.#replicatedRunId = runId
    if (this.#replicatedRunId !== runId) return withoutReplica(info)
    const confirmed = await ifAllowed(redis, ['WAIT', `${Math.max(online, 1)}`, `${WAIT_MS}`])
    if (confirmed === undefined) return `the server has replicas but refuses WAIT, so ${RISK}: allow this user the command WAIT`
    if (confirmed !== 0) {
      this.#unconfirmedSinceMs = undefined
      if (isRequired) return undefined
      return `if the server's replicas are disconnected for ${GRACE_MS / 1000} s, writes continue and ${RISK}: set "min-replicas-to-write 1"`
    }
    this.#unconfirmedSinceMs ??= this.#clock.monotonic()
    if (isRequired || this.#clock.monotonic() - this.#unconfirmedSinceMs < GRACE_MS)
      throw unreachable(`no replica of the server has confirmed the write within ${WAIT_MS} ms`)
    this.#replicatedRunId = undefined
    return withoutReplica(info)
  }
}

/** A primary keeps its replication backlog for `repl-backlog-ttl` after its last replica has left. */
const withoutReplica = (info: ReadonlyMap<string, string>): string | undefined =>
  info.get('repl_backlog_active') === '1' ? `no replica of the server is up to date, so ${RISK}` : undefined

const onlineReplicas = (info: ReadonlyMap<string, string>): number =>
  [...info].filter(
    ([name, value]) =>
      /^slave\d+$/.test(name) && value.includes('state=online') && Number(/lag=(\d+)/.exec(value)?.[1] ?? 0) <= LAG_SECONDS_MAX,
  ).length

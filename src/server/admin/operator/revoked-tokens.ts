// SPDX-License-Identifier: Apache-2.0
// The tokens of password logins that were logged out. A token is valid by its signature, so its row is kept until it has expired.
import * as z from 'zod'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'

/** `revision` is that of the operator's password. */
const REVOCATION = z.object({ revision: z.string(), expiresMs: z.number() })
type Revocation = z.infer<typeof REVOCATION>

/** Per operator, so that nobody can keep others from logging out. */
const REVOCATIONS_MAX = 10_000
/** A node whose clock is behind accepts a token for longer. */
const SKEW_MS_MAX = 3_600_000
/** Each logout deletes up to this many expired rows. */
const SWEEP_MAX = 32

export class RevokedTokens {
  readonly #clock: Pick<Clock, 'realtime'>
  readonly #table: ClusterTable<Revocation>

  constructor(clock: Pick<Clock, 'realtime'>, tables: Pick<ClusterTables, 'table'>) {
    this.#clock = clock
    this.#table = tables.table('revoked-tokens', (value) => REVOCATION.safeParse(value).data)
  }

  /** Resolves when the table is loaded. */
  watch(changed: () => void): Promise<void> {
    return this.#table.watch(changed)
  }

  has(id: string): boolean {
    return this.#table.entries.has(id)
  }

  /** Rejects with quotaExceeded. */
  async add(id: string, revocation: Revocation): Promise<void> {
    const nowMs = this.#clock.realtime()
    const rows = [...this.#table.entries]
    if (rows.filter(([, { revision, expiresMs }]) => revision === revocation.revision && expiresMs > nowMs).length >= REVOCATIONS_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, 'you have logged out too often: change your password, which ends all your logins')
    await this.#table.put(id, revocation)
    const expired = rows.filter(([, { expiresMs }]) => expiresMs + SKEW_MS_MAX < nowMs).slice(0, SWEEP_MAX)
    await Promise.all(expired.map(([old]) => this.#table.remove(old))).catch(ignoreFailure)
  }
}

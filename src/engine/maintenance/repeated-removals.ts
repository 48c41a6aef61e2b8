// SPDX-License-Identifier: Apache-2.0
// Retention and compaction write no Raft entries, so a restored recovery point has what they had removed since its bases. They run again
// as of the point, and until then the reads of each tenant wait (D-3962).
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type Clock, expiryTime } from '#base/port/clock'
import type { LogId } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import type { LogTable } from '../catalogue/log-table.ts'

export interface RemovalDeps {
  readonly clock: Clock
  readonly table: Pick<LogTable, 'all' | 'tenantOf'>
  /** Resolves when the store has the records of all logs, and the metadata their retained messages. Retention spares them until then. */
  readonly settle: () => Promise<void>
  readonly retain: (nowMs: number) => Promise<void>
  readonly compact: () => Promise<void>
}

/** A tenant that has not asked for its pass this long after the last one is suspended, or cannot start. */
const COPY_DELAY_MS_MAX = 60_000

export class RepeatedRemovals {
  readonly #deps: RemovalDeps
  readonly #done = new Set<TenantId>()
  readonly #gates = new Map<TenantId, { readonly opened: Promise<void>; readonly open: () => void }>()
  /** Undefined unless removals are to be repeated. */
  #pointMs: number | undefined
  /** Monotonic. Infinity before the end of the first pass, and during later ones. */
  #idleSinceMs = Number.POSITIVE_INFINITY
  #running: Promise<void> = Promise.resolve()
  /** The pass that has not begun yet. Tenants that start together share it. */
  #next: Promise<void> | undefined

  constructor(deps: RemovalDeps) {
    this.#deps = deps
  }

  /** Call before the engine starts. */
  begin(pointMs: number): void {
    this.#pointMs = pointMs
  }

  /** Undefined if the log may be read now. */
  pendingFor(log: LogId): Promise<void> | undefined {
    if (this.#pointMs === undefined) return undefined
    const tenant = this.#deps.table.tenantOf(log)
    if (tenant === undefined || this.#done.has(tenant)) return undefined
    let gate = this.#gates.get(tenant)
    if (gate === undefined) {
      let open = (): void => {}
      gate = { opened: new Promise((resolve) => (open = resolve)), open }
      this.#gates.set(tenant, gate)
    }
    return gate.opened
  }

  /** Throws notReady while a new replica must wait, because it would copy removed records and serve them. */
  requireCopyable(log: LogId): void {
    if (this.pendingFor(log) !== undefined && this.#deps.clock.monotonic() < this.#idleSinceMs + COPY_DELAY_MS_MAX)
      throw new PlatformError(ERROR_CODES.notReady, `log ${log} is still being restored`)
  }

  /** Call once the engine has the tenant's settings and can ask its readers. Resolves with whether this has completed the last tenant. */
  async repeat(tenant: TenantId): Promise<boolean> {
    const pointMs = this.#pointMs
    if (pointMs === undefined || this.#done.has(tenant)) return false
    this.#next ??= this.#running.then(() => {
      this.#next = undefined
      return this.#pass(pointMs)
    })
    this.#running = this.#next
    await this.#next
    this.#done.add(tenant)
    this.#gates.get(tenant)?.open()
    const { table } = this.#deps
    if (!table.all.every(({ machine }) => this.#done.has(table.tenantOf(machine.log) ?? tenant))) return false
    this.#pointMs = undefined
    for (const { open } of this.#gates.values()) open()
    return true
  }

  async #pass(pointMs: number): Promise<void> {
    const { clock, settle, retain, compact } = this.#deps
    this.#idleSinceMs = Number.POSITIVE_INFINITY
    await settle()
    await retain(Math.min(pointMs, expiryTime(clock)))
    await compact()
    this.#idleSinceMs = clock.monotonic()
  }
}

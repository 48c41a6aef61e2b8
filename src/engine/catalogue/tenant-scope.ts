// SPDX-License-Identifier: Apache-2.0
// What a tenant's view shares with its parts.
import type { LogId } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'

export interface TenantScope {
  readonly tenant: TenantId
  /** The table's id of a log that the tenant's stack has named, or `NO_LOG` unless the tenant owns it. */
  own(log: LogId): LogId
  readonly isClosed: boolean
  /** Rejects with stopping once the view is closed. */
  whileOpen<Result>(work: () => Promise<Result>): Promise<Result>
  /** Registers something until the view is closed. `register` returns the function that undoes it. */
  untilClosed(register: () => () => void): void
}

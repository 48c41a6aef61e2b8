// SPDX-License-Identifier: Apache-2.0
// Cluster-wide ownership of exclusive subscriptions. Durability and rejections are those of MetaClient.
import type { Session } from '../record/session.ts'

export type ExclusiveOwner = Pick<Session, 'tenant' | 'clientId' | 'uid' | 'epoch'>

/** 'held': another existing session owns the filter. 'fenced': a later connection of this session claimed it. */
export type ExclusiveClaim = 'granted' | 'held' | 'fenced'

export interface ExclusiveClient {
  /** Makes the session the owner, unless another one is. Ownership ends with `release` and with the session. */
  claim(filter: string, owner: ExclusiveOwner): Promise<ExclusiveClaim>
  /** The recorded owner, whose session may have ended. */
  holder(tenant: string, filter: string): Promise<ExclusiveOwner | undefined>
  /** Ignores filters that the session does not own. */
  release(filters: readonly string[], owner: ExclusiveOwner): Promise<void>
}

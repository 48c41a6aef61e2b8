// SPDX-License-Identifier: Apache-2.0
// A tenant's `stored_bytes` as a limit on its topics.
import type { Tenant } from '../client/tenant-directory.ts'

export interface StorageQuota {
  readonly bytes: number
  /** 'keep-unread' is how release 0.4.0 stores 'reject' by default. Writing the same keeps the policies of a mixed cluster equal. */
  readonly mode: 'keep-unread' | 'reject' | 'drop-oldest'
}

export function storageQuotaOf({ settings }: Pick<Tenant, 'settings'>): StorageQuota | undefined {
  const { storedBytes: bytes, onFull } = settings
  return bytes === undefined ? undefined : { bytes, mode: onFull === 'drop-oldest' ? onFull : 'keep-unread' }
}

// SPDX-License-Identifier: Apache-2.0
// A tenant's `stored_bytes` as a limit on its topics.
import type { Tenant } from '../client/tenant-directory.ts'

export interface StorageQuota {
  readonly bytes: number
  /** 'keep-unread' rejects too, and exempts unread messages from the default size limit. */
  readonly mode: 'keep-unread' | 'reject' | 'drop-oldest'
}

export function storageQuotaOf({ settings }: Pick<Tenant, 'settings'>): StorageQuota | undefined {
  const { storedBytes: bytes, onFull = 'reject', keepUnread = true } = settings
  return bytes === undefined ? undefined : { bytes, mode: onFull === 'reject' && keepUnread ? 'keep-unread' : onFull }
}

/** Whether the default size limit deletes unread messages that the quota has space for. */
export const isUndercut = (quota: StorageQuota | undefined, defaultBytes: number): boolean =>
  quota !== undefined && quota.mode !== 'keep-unread' && defaultBytes > 0 && quota.bytes > defaultBytes

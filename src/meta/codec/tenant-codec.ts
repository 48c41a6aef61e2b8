// SPDX-License-Identifier: Apache-2.0
// How stored names and keys carry their tenant. Those of `default` carry none.
//
//   name := '~' decimal-id ':' name       the `tenant` of a session, a retained message or an exclusive subscription
//   key  := 0xffffff id-u32 key           in a key-value store
//
// Both prefixes sort after everything of `default` and preserve order, so each tenant has one range in each table.
import { TENANT } from '#contract/record/session'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'

/** Begins the names of all tenants but `default`. */
export const NAME_MARK = '~'

export const namePrefixOf = (tenant: TenantId): string => (tenant === DEFAULT_TENANT ? '' : `${NAME_MARK}${tenant}:`)

/** The name under which a tenant's retained messages are stored. */
export const retainedNameOf = (tenant: TenantId): string => namePrefixOf(tenant) + TENANT

export const tenantOfName = (stored: string): TenantId =>
  stored.startsWith(NAME_MARK) ? Number.parseInt(stored.slice(1), 10) : DEFAULT_TENANT

/** A stored name as its tenant sees it. */
export const localNameOf = (stored: string): string => (stored.startsWith(NAME_MARK) ? stored.slice(stored.indexOf(':') + 1) : stored)

/** Begins the keys of all tenants but `default`, whose own keys end before it. */
export const KEY_MARK: Buffer = Buffer.of(0xff, 0xff, 0xff)
const KEY_PREFIX_BYTES = KEY_MARK.length + 4

export function keyPrefixOf(tenant: TenantId): Buffer {
  if (tenant === DEFAULT_TENANT) return Buffer.alloc(0)
  const prefix = Buffer.alloc(KEY_PREFIX_BYTES, KEY_MARK)
  prefix.writeUInt32BE(tenant, KEY_MARK.length)
  return prefix
}

export const hasKeyMark = (key: Buffer): boolean => key[0] === 0xff && key[1] === 0xff && key[2] === 0xff

const hasKeyPrefix = (key: Buffer): boolean => hasKeyMark(key) && key.length >= KEY_PREFIX_BYTES

export const tenantOfKey = (stored: Buffer): TenantId => (hasKeyPrefix(stored) ? stored.readUInt32BE(KEY_MARK.length) : DEFAULT_TENANT)

/** A stored key as its tenant sees it. */
export const localKeyOf = (stored: Buffer): Buffer => (hasKeyPrefix(stored) ? stored.subarray(KEY_PREFIX_BYTES) : stored)

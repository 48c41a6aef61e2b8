// SPDX-License-Identifier: Apache-2.0
// Pairs the engine that was restored with a cluster's logs with the meta nodes that were restored with its metadata (D-2190). The meta
// nodes reserve an engine id, and the first engine with logs from the same source takes it. Every step is idempotent.
//
//   key := 'restored-from'        value := JSON of RestoreOrigin
import { RESTORED_ENGINE } from '#base/node-kind'
import type { KvPair } from '#base/port/kv'
import type { KvClient } from '#contract/client/kv-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { encodeEntry, prefixOfTable } from '../codec/table-codec.ts'
import { keyPrefixOf } from '../codec/tenant-codec.ts'
import { RestoredItem } from '../meta-snapshot.ts'
import { idKey } from './engine-admission.ts'

const ORIGIN = Buffer.from('restored-from')
/** No admission key looks like this. */
const RESERVED = Buffer.from('reserved for the restored engine')

/** The backup or archive snapshot that a node was restored from. */
export interface RestoreSource {
  readonly digest: string
  /** For messages, such as 'the backup of 2026-03-01T12:00:00Z'. */
  readonly name: string
}

export interface RestoreOrigin {
  readonly source: RestoreSource
  /** The group counts by configuration key. Meta nodes cannot tell the stripe count to nodes that join before the restored engine. */
  readonly numbers: Readonly<Record<string, number>>
}

export interface RestoredLogs {
  readonly source: RestoreSource
  /** Table entries that depend on the time of the restore. The meta nodes cannot write them, since their states must be identical. */
  readonly entries: readonly { readonly tenant?: TenantId; readonly table: string; readonly name: string; readonly entry: unknown }[]
}

export type LogsClaim =
  | { readonly kind: 'claimed' }
  /** Another engine has brought the same logs. */
  | { readonly kind: 'duplicate' }
  /** `source` is undefined if the meta nodes were not restored. */
  | { readonly kind: 'foreign'; readonly source: RestoreSource | undefined }

/** What a restore adds to the root group of each meta node. */
export const reservationPairs = (root: number, origin: RestoreOrigin): readonly KvPair[] => [
  new RestoredItem(root, ORIGIN).pairWith(Buffer.from(JSON.stringify(origin))),
  new RestoredItem(root, idKey(RESTORED_ENGINE)).pairWith(RESERVED),
]

export async function readRestoreOrigin(kv: Pick<KvClient, 'get'>): Promise<RestoreOrigin | undefined> {
  const { item } = await kv.get(ORIGIN)
  return item && (JSON.parse(item.value.toString()) as RestoreOrigin)
}

/** Assigns the reserved id to the data directory with this admission key. Any rejection is worth a retry. */
export async function claimRestoredLogs(
  kv: Pick<KvClient, 'get' | 'put' | 'transaction'>,
  admissionKey: string,
  { source, entries }: RestoredLogs,
): Promise<LogsClaim> {
  const origin = await readRestoreOrigin(kv)
  if (origin?.source.digest !== source.digest) return { kind: 'foreign', source: origin?.source }
  const [key, value] = [idKey(RESTORED_ENGINE), Buffer.from(admissionKey)]
  await kv.transaction({ compares: [{ kind: 'value', key, value: RESERVED }], success: [{ kind: 'put', key, value }], failure: [] })
  if ((await kv.get(key)).item?.value.equals(value) !== true) return { kind: 'duplicate' }
  for (const { tenant = DEFAULT_TENANT, table, name, entry } of entries)
    await kv.put(Buffer.concat([keyPrefixOf(tenant), Buffer.from(prefixOfTable(table) + name)]), encodeEntry(entry))
  return { kind: 'claimed' }
}

// SPDX-License-Identifier: Apache-2.0
// Pauses the restored connectors that reach another system, where the original may still be at work (D-3963).

import { pagesIn } from '#base/collection/kv-pages'
import type { Kv, KvPair, KvRange } from '#base/port/kv'
import { CONNECTORS_TABLE, connectorOfProgress, fileConnectors, HOLDS_TABLE, PROGRESS_PREFIX, restoreNoticeOf } from '#connector'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { RestoredTable, storedEntries, storedValues } from '#meta'
import { GROUP } from '../../wiring/group-ids.ts'
import type { RestoreTarget } from '../input.ts'

type Table = Parameters<typeof restoreNoticeOf>[0]

export interface OutwardConnector {
  readonly tenant: TenantId
  readonly name: string
  /** As it is stored. Empty for a connector of the configuration file that was never paused. */
  readonly entry: object
  /** What it does once it runs. */
  readonly notice: string
}

export async function pauseConnectors(target: RestoreTarget): Promise<void> {
  const pairs = (await outwardConnectors(target)).map(({ tenant, name, entry }) =>
    new RestoredTable(GROUP.metadata, CONNECTORS_TABLE, tenant).pairWith(name, { ...entry, isPaused: true }),
  )
  await target.kv.write(pairs, { sync: false })
}

export async function outwardConnectors(target: RestoreTarget): Promise<readonly OutwardConnector[]> {
  const found = new Map<string, OutwardConnector>()
  const ofFile = await fileTables(target)
  const add = (tenant: TenantId, name: string, entry: object, table: Table | undefined): void => {
    const notice = table && restoreNoticeOf(table)
    if (notice === undefined) found.delete(`${tenant} ${name}`)
    else found.set(`${tenant} ${name}`, { tenant, name, entry, notice })
  }
  for (const [name, table] of ofFile) add(DEFAULT_TENANT, name, {}, table)
  for (const { tenant, name, entry } of await storedEntries(target.kv, GROUP.metadata, CONNECTORS_TABLE))
    add(tenant, name, entry as object, (entry as { readonly table?: Table }).table ?? ofFile.get(name))
  return [...found.values()]
}

/**
 * The connectors that files may define. The file of a meta node need not have those of the brokers, and must not influence the result,
 * so every connector that has run counts, with what its holds know of its settings.
 */
async function fileTables({ kv, config, part }: RestoreTarget): Promise<ReadonlyMap<string, Table>> {
  const progress = await storedValues((range) => allPairsIn(kv, range), GROUP.metadata, PROGRESS_PREFIX)
  const tables = new Map<string, Table>([...progress.keys()].flatMap((key) => connectorOfProgress(key) ?? []).map((name) => [name, {}]))
  for (const { tenant, name, entry } of await storedEntries(kv, GROUP.metadata, HOLDS_TABLE))
    if (tenant === DEFAULT_TENANT && tables.has(name))
      tables.set(name, (entry as { readonly current?: { readonly settings?: Table } }).current?.settings ?? {})
  if (part === 'all') for (const { name, table } of fileConnectors(config)) tables.set(name, table)
  return tables
}

async function allPairsIn(kv: Kv, range: KvRange): Promise<readonly KvPair[]> {
  const pairs: KvPair[] = []
  for await (const page of pagesIn(kv, range)) pairs.push(...page)
  return pairs
}

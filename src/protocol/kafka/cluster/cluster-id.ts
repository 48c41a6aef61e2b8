// SPDX-License-Identifier: Apache-2.0
// The id by which Kafka's tools tell clusters apart: 16 random bytes in base64url. The first node that serves Kafka clients draws it, and the metadata keeps it.
import { isPlatformError } from '#base/error'
import { sleep } from '#base/pace/sleep'
import type { Ports } from '#base/port/ports'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'

const ENTRY = 'id'
const RETRY_MS = 100

/** Waits for the metadata when no id has been drawn yet. Resolves with '' once `isWanted` says no. */
export async function loadClusterId(
  { clock, random }: Pick<Ports, 'clock' | 'random'>,
  tables: ClusterTables,
  isWanted: () => boolean,
): Promise<string> {
  const table = tables.table('kafka-cluster', (value) => (typeof value === 'string' ? value : undefined))
  await table.follow(() => {})
  while (!table.entries.has(ENTRY) && isWanted()) {
    // Command lines would take an id that begins with '-' for an option.
    const drawn = random.bytes(16).toString('base64url').replace(/^-/, 'A')
    const isAdded = await table.add(ENTRY, drawn).catch((error: unknown) => {
      if (!isPlatformError(error)) throw error
      return false
    })
    if (!isAdded) await sleep(clock, RETRY_MS)
  }
  return table.entries.get(ENTRY) ?? ''
}

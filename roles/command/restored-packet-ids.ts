// SPDX-License-Identifier: Apache-2.0
// Releases the QoS 2 packet ids in restored data (D-2505). Their publishers have completed those exchanges since, and use the ids again.
import { logDirectories } from '#backup'
import type { Config } from '#base/config/schema'
import { packetIdReleases } from '#engine'
import { receiptsOfMetaGroup } from '#meta'
import { type Entry, entryPages } from '#raft'
import { storedMetaGroups } from '../wiring/backup-groups.ts'
import { GROUP } from '../wiring/group-ids.ts'
import { type DataPorts, withLogStore } from './recover/surviving-replicas.ts'
import { rewritePairs } from './restored-groups.ts'

/** The metadata must have no unapplied entries. */
export async function releaseDelayedPacketIds({ kv }: DataPorts, config: Config): Promise<void> {
  for (const group of await storedMetaGroups(kv, config, 'data')) await rewritePairs(kv, receiptsOfMetaGroup(group), () => undefined)
}

/** Appends entries instead of editing the state, because replicas that join later may replay the log. */
export async function releasePacketIds(ports: DataPorts): Promise<void> {
  for (const directory of await logDirectories(ports.disk))
    await withLogStore(ports, directory, async (store, groups) => {
      for (const recovered of groups) {
        const { group, lastIndex, hardState } = recovered
        if (group < GROUP.log) continue
        const releases = await packetIdReleases(ports.kv, group - GROUP.log, (applied) =>
          entryPages(store, group, Math.max(applied, recovered.start.index) + 1, lastIndex),
        )
        const entries = releases.map((data, at): Entry => ({ index: lastIndex + at + 1, term: hardState.term, kind: 'normal', data }))
        if (entries.length > 0)
          await store.write([{ group, entries, hardState: { ...hardState, commit: lastIndex + entries.length } }], { sync: true })
      }
    })
}

// SPDX-License-Identifier: Apache-2.0
// Frees the QoS 2 packet ids in restored data (D-2505). Their publishers may have completed those exchanges since, and use the ids again.
import { logDirectories } from '#backup'
import { pagesOf } from '#base/collection/kv-pages'
import type { Config } from '#base/config/schema'
import { isInternalTopic } from '#base/topic-filter'
import { packetIdRetirements, partitionNamed } from '#engine'
import { cataloguedLogOf, keysOfMetaGroup, receiptsOfMetaGroup } from '#meta'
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
export async function retirePacketIds(ports: DataPorts): Promise<void> {
  const streams = await streamLogs(ports)
  for (const directory of await logDirectories(ports.disk))
    await withLogStore(ports, directory, async (store, groups) => {
      for (const recovered of groups) {
        const { group, lastIndex, hardState } = recovered
        if (group < GROUP.log || streams.has(group - GROUP.log)) continue
        const commands = await packetIdRetirements(ports.kv, group - GROUP.log, (applied) =>
          entryPages(store, group, Math.max(applied, recovered.start.index) + 1, lastIndex),
        )
        const entries = commands.map((data, at): Entry => ({ index: lastIndex + at + 1, term: hardState.term, kind: 'normal', data }))
        if (entries.length > 0)
          await store.write([{ group, entries, hardState: { ...hardState, commit: lastIndex + entries.length } }], { sync: true })
      }
    })
}

/** The sequences of an AMQP stream number the messages that were forwarded to it. */
async function streamLogs({ kv }: DataPorts): Promise<ReadonlySet<number>> {
  const streams = new Set<number>()
  const view = kv.iterate(keysOfMetaGroup(GROUP.metadata))
  try {
    for await (const page of pagesOf(view))
      for (const log of page.map(cataloguedLogOf))
        if (log !== undefined && isInternalTopic(partitionNamed(log.topic)?.topic ?? '')) streams.add(log.id)
  } finally {
    await view.close()
  }
  return streams
}

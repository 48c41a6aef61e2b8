// SPDX-License-Identifier: Apache-2.0
// Frees the QoS 2 packet ids in restored data (D-2505). Their publishers may have completed those exchanges since, and use the ids again.
import { logDirectories } from '#backup'
import { isInternalTopic } from '#base/topic-filter'
import { packetIdRetirements, partitionNamed } from '#engine'
import { receiptsOfMetaGroup } from '#meta'
import { type Entry, entryPages } from '#raft'
import { storedMetaGroups } from '../../wiring/backup-groups.ts'
import { GROUP } from '../../wiring/group-ids.ts'
import type { DataPorts, RestoreFacts, RestoreTarget } from '../input.ts'
import { withLogStore } from '../raft-logs.ts'
import { rewritePairs, type StoredLogs } from '../stored-state.ts'

export async function retirePacketIds(target: RestoreTarget, { logs }: RestoreFacts): Promise<void> {
  const { kv, config, part } = target
  for (const group of await storedMetaGroups(kv, config, 'data')) await rewritePairs(kv, receiptsOfMetaGroup(group), () => undefined)
  if (part !== 'metadata') await retireInLogs(target, logs)
}

/** Appends entries instead of editing the state, because replicas that join later may replay the log. */
async function retireInLogs(ports: DataPorts, logs: StoredLogs): Promise<void> {
  for (const directory of await logDirectories(ports.disk))
    await withLogStore(ports, directory, async (store, groups) => {
      for (const recovered of groups) {
        const { group, lastIndex, hardState } = recovered
        if (group < GROUP.log || isStream(logs.get(group - GROUP.log)?.topic)) continue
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
const isStream = (topic = ''): boolean => isInternalTopic(partitionNamed(topic)?.topic ?? '')

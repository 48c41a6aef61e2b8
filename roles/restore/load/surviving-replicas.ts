// SPDX-License-Identifier: Apache-2.0
// Finds the log replicas in a survivor's data, and adopts better ones from other survivors.
import { logDirectories } from '#backup'
import { pagesIn } from '#base/collection/kv-pages'
import type { Config } from '#base/config/schema'
import { isNodeRow, keysOfLog, SurvivingLog } from '#engine'
import { entryPages } from '#raft'
import { GROUP } from '../../wiring/group-ids.ts'
import type { DataPorts } from '../input.ts'
import { createGroupLogs, dropRaftLogs, finishGroupLogs, lastReplicated, unappliedEntries, withLogStore } from '../raft-logs.ts'
import { rewritePairs, type StoredLogs } from '../stored-state.ts'

/** A copy of the data directory of a surviving node. */
export interface Survivor extends DataPorts {
  /** The id that the node had in the old cluster. */
  readonly node: number
}

export interface FoundReplica {
  readonly node: number
  readonly log: SurvivingLog
  readonly directory: string
  readonly applied: number
  readonly last: { readonly index: number; readonly term: number }
}

/** Returns the replicas by log id. One that has never received an entry does not count. */
export async function readReplicas(survivor: Survivor, logs: StoredLogs): Promise<Map<number, FoundReplica>> {
  const { disk, kv, node } = survivor
  const found = new Map<number, FoundReplica>()
  for (const directory of await logDirectories(disk))
    await withLogStore(survivor, directory, async (store, groups) => {
      for (const recovered of groups) {
        const id = recovered.group - GROUP.log
        const kind = logs.get(id)
        const last = lastReplicated(store, recovered)
        // After an interrupted move between stores, the copy in the shared store is the valid one.
        if (kind === undefined || last.index === 0 || found.has(id)) continue
        const log = new SurvivingLog(kv, id, kind.storage === 'segment', node)
        const applied = await log.open()
        for await (const entries of unappliedEntries(store, recovered, applied)) log.preview(entries)
        found.set(id, { node, log, directory, applied, last })
      }
    })
  return found
}

/** Like `readReplicas`, and makes each replica's tables fit its records. */
export async function findReplicas(survivor: Survivor, logs: StoredLogs): Promise<Map<number, FoundReplica>> {
  const replicas = await readReplicas(survivor, logs)
  for (const { log } of replicas.values()) await log.rewindTables()
  return replicas
}

/** Copies the full replicas of `other` that are more recent than those in `best`, and updates `best`. */
export async function adoptReplicas(
  own: DataPorts,
  other: Survivor,
  config: Config,
  logs: StoredLogs,
  best: Map<number, FoundReplica>,
): Promise<void> {
  const better = new Map([...(await findReplicas(other, logs))].filter(([id, replica]) => isBetter(replica, best.get(id))))
  await dropRaftLogs(own, (id) => better.has(id))
  const copies = createGroupLogs(own, config)
  for (const directory of new Set([...better.values()].map((replica) => replica.directory)))
    await withLogStore(other, directory, async (store, groups) => {
      for (const { group, start, lastIndex, hardState } of groups) {
        const id = group - GROUP.log
        const replica = better.get(id)
        if (replica?.directory !== directory) continue
        await copyState(other, own, id)
        const first = (logs.get(id)?.storage === 'segment' ? start.index : replica.applied) + 1
        for await (const entries of entryPages(store, group, first, lastIndex)) await copies.append(group, entries)
        await copies.end({ group, last: { index: lastIndex, term: hardState.term } })
        best.set(id, replica)
      }
    }).finally(() => copies.close())
  await finishGroupLogs(copies, logs)
}

/** Compares logs as a Raft election does. */
function isBetter({ log, last }: FoundReplica, known: FoundReplica | undefined): boolean {
  if (log.isPartial) return false
  return known === undefined || known.log.isPartial || (last.term - known.last.term || last.index - known.last.index) > 0
}

async function copyState(from: DataPorts, to: DataPorts, log: number): Promise<void> {
  await rewritePairs(to.kv, keysOfLog(log), () => undefined)
  for await (const page of pagesIn(from.kv, keysOfLog(log))) {
    const kept = page.filter(({ key }) => !isNodeRow(key))
    await to.kv.write(kept, { sync: false })
  }
}

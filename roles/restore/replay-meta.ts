// SPDX-License-Identifier: Apache-2.0
// Brings the stored metadata up to the end of its Raft logs.
import type { RestoredGroup } from '#backup'
import type { Config } from '#base/config/schema'
import {
  completeSplits,
  createMetaMachine,
  groupsImpliedBy,
  keysOfMetaGroup,
  type MetaGroupKind,
  type ReplayedGroup,
  storedGroupCount,
} from '#meta'
import type { Entry } from '#raft'
import { WAL_DIRECTORY } from '../compose/node.ts'
import { GROUP, initialCountOf } from '../wiring/group-ids.ts'
import type { DataPorts } from './input.ts'
import { dropGroups, inconsistentGroup, lastReplicated, unappliedEntries, withLogStore } from './raft-logs.ts'
import { rewritePairs } from './stored-state.ts'

const FIRST_ENTRY: Entry = { index: 1, term: 1, kind: 'empty', data: Buffer.alloc(0) }

/**
 * Applies all entries of the metadata and drops its Raft logs, so that nodes that join later get the rewritten state as a snapshot.
 * Groups without a replica are `lost`, and restart empty. A split in progress is completed.
 */
export function replayMeta(
  ports: DataPorts,
  config: Config,
  isRequired: (group: number) => boolean,
): Promise<{ readonly restarted: RestoredGroup[]; readonly lost: readonly number[] }> {
  return withLogStore(ports, WAL_DIRECTORY, async (store, groups) => {
    const stored = groups.filter(({ group }) => group < GROUP.log)
    const { kv } = ports
    const lost: number[] = []
    const replay = async (kind: MetaGroupKind, ordinal: number, hasData = true): Promise<ReplayedGroup> => {
      const id = GROUP[kind] + ordinal
      const recovered = stored.find((one) => one.group === id && lastReplicated(store, one).index > 0)
      if (recovered === undefined) {
        if (hasData && isRequired(id)) throw inconsistentGroup(id)
        if (hasData) lost.push(id)
        // The node may have been deleting its replica.
        await rewritePairs(kv, keysOfMetaGroup(id), () => undefined)
      }
      const machine = createMetaMachine(kind, id, ordinal, initialCountOf(config, kind), kv)
      const applied = await machine.open()
      for await (const entries of recovered ? unappliedEntries(store, recovered, applied) : [[FIRST_ENTRY]]) await machine.apply(entries)
      return { id, machine }
    }
    const replayed = [await replay('metadata', 0)]
    for (const kind of ['offset', 'data'] as const) {
      const initial = initialCountOf(config, kind)
      const { groups: complete = initial, isSplitting = false } = (await storedGroupCount(kv, GROUP.metadata, kind)) ?? {}
      const ofKind: ReplayedGroup[] = []
      // A new group has no data until its parent has begun to move rows.
      for (let withData = complete; ofKind.length < Math.max(withData, complete + Number(isSplitting)); ) {
        const group = await replay(kind, ofKind.length, ofKind.length < withData)
        ofKind.push(group)
        withData = Math.max(withData, await groupsImpliedBy(kv, group.id, initial))
      }
      await completeSplits(kv, GROUP.metadata, kind, initial, ofKind)
      replayed.push(...ofKind)
    }
    const restarted: RestoredGroup[] = []
    for (const { id, machine } of replayed) restarted.push({ group: id, applied: await machine.persist(), directory: WAL_DIRECTORY })
    await dropGroups(store, stored)
    return { restarted, lost }
  })
}

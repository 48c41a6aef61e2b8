// SPDX-License-Identifier: Apache-2.0
// Reads and rewrites the counters in a node's data, through production's codecs. The result is what years of traffic leave once
// retention has removed all messages and the Raft logs are compacted.
import { logDirectories } from '#backup'
import { assert, must } from '#base/assert'
import type { Clock } from '#base/port/clock'
import type { GroupId, GroupWrite } from '#raft'
import { withLogStore } from '../../../roles/restore/raft-logs.ts'
import { GROUP, groupKind } from '../../../roles/wiring/group-ids.ts'
import { decodeState, encodeState, LogKeys, type StoredState } from '../../../src/engine/log/store/key-layout.ts'
import { decodeApplied, encodeApplied } from '../../../src/meta/codec/applied-codec.ts'
import { decodeCount, encodeCount } from '../../../src/meta/codec/count-codec.ts'
import { GroupKeys } from '../../../src/meta/codec/key.ts'
import { decodeKvHead, encodeKvHead, firstRevisionOf } from '../../../src/meta/codec/kv-codec.ts'
import { Membership } from '../../../src/raft/core/membership.ts'
import type { DataCopy } from '../cluster/cluster-node.ts'
import type { SortedMap } from '../port/sorted-map.ts'
import type { Age } from './age.ts'

const textOf = (key: Buffer): string => key.toString('latin1')

function logStateOf(stored: SortedMap, group: GroupId): StoredState | undefined {
  const bytes = stored.get(textOf(new LogKeys(group - GROUP.log).state))
  return bytes && decodeState(bytes)
}

/** The stored counters of a group by name. `index` is the applied one, and 0 without a state. */
export function countersOf(stored: SortedMap, group: GroupId): { readonly index: number } & Readonly<Record<string, number>> {
  if (group >= GROUP.log) {
    const { appliedIndex = 0, end = 0, nextTopicId = 0 } = logStateOf(stored, group) ?? {}
    return { index: appliedIndex, position: end, 'topic-id': nextTopicId }
  }
  const keys = new GroupKeys(group)
  const applied = stored.get(textOf(keys.applied))
  return {
    index: applied === undefined ? 0 : decodeApplied(applied).index,
    'session-epoch': decodeCount(stored.get(textOf(keys.sessionCounter))),
    revision: decodeKvHead(stored.get(textOf(keys.kvHead))).revision,
  }
}

/** Changes the data of a stopped node, whose replicas of `groups` have applied and stored all their entries. */
export async function ageData({ disk, stored }: DataCopy, clock: Clock, age: Age, groups: ReadonlySet<GroupId>): Promise<void> {
  for (const directory of await logDirectories(disk))
    await withLogStore({ disk, clock }, directory, async (store, recovered) => {
      const writes: GroupWrite[] = []
      for (const { group, start, lastIndex, confEntries, hardState } of recovered) {
        if (!groups.has(group)) continue
        const applied = countersOf(stored, group).index
        assert(applied === lastIndex, `the state of group ${group} covers its log: ${applied} of ${lastIndex} entries`)
        const index = age.startOf('index', group)
        const term = must(store.term(group, lastIndex), 'the last entry has a term')
        const { conf } = new Membership(0, start, lastIndex, confEntries)
        writes.push({ group, entries: [], hardState: { ...hardState, commit: index }, start: { index, term, conf } })
        ;(group >= GROUP.log ? ageLog : ageMetadata)(stored, group, age)
      }
      if (writes.length > 0) await store.write(writes, { sync: true })
    })
}

function ageLog(stored: SortedMap, group: GroupId, age: Age): void {
  const end = age.startOf('position', group)
  const state: StoredState = {
    ...must(logStateOf(stored, group), 'a log that has applied entries has a state'),
    appliedIndex: age.startOf('index', group),
    nextTopicId: age.startOf('topicId', group),
    ...{ start: end, end, topicsSavedUpTo: end, retainedUpTo: end },
  }
  stored.set(textOf(new LogKeys(group - GROUP.log).state), encodeState(state))
}

function ageMetadata(stored: SortedMap, group: GroupId, age: Age): void {
  const keys = new GroupKeys(group)
  const applied = decodeApplied(must(stored.get(textOf(keys.applied)), 'a group that has applied entries has a state'))
  stored.set(textOf(keys.applied), encodeApplied(applied, age.startOf('index', group), applied.hash))
  if (groupKind(group) === 'data') stored.set(textOf(keys.sessionCounter), encodeCount(age.startOf('epoch', group)))
  if (group !== GROUP.metadata) return
  const head = decodeKvHead(stored.get(textOf(keys.kvHead)))
  for (let revision = firstRevisionOf(head); revision <= head.revision; revision++) stored.delete(textOf(keys.kvEvents(revision)))
  stored.set(textOf(keys.kvHead), encodeKvHead({ revision: age.startOf('revision', group), blockBytes: 0, blocks: [] }))
}

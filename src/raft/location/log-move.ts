// SPDX-License-Identifier: Apache-2.0
// Moves a running group's log from one store to another. A crash leaves the log in one store, or identical copies in both.
import { must } from '#base/assert'
import type { Entry, GroupId } from '../core/message.ts'
import type { GroupDriver } from '../group/driver.ts'
import type { Lane } from '../lane.ts'
import type { GroupWrite } from '../log-store.ts'
import type { LogLocation } from './log-location.ts'

const READ_BYTES = 1024 * 1024
/** Applied entries that may move along for followers that are slightly behind, and would otherwise need a snapshot. */
const TRAILING_ENTRIES_MAX = 64

/** Compacts first, so only entries that the state machine needs are copied. Resolves when the move is durable. */
export async function moveLog(group: GroupDriver, location: LogLocation, to: Lane): Promise<void> {
  const from = location.lane
  if (from === to) return
  await group.compact(group.applied - TRAILING_ENTRIES_MAX)
  await group.pause.begin()
  await to.pipeline.writeOnce(await copyOf(group.id, from))
  from.pipeline.forget(group)
  from.groups.delete(group.id)
  to.groups.set(group.id, group)
  location.lane = to
  await from.pipeline.writeOnce({ group: group.id, entries: [], dropped: true })
  location.isProvisional = false
  group.pause.end()
}

async function copyOf(group: GroupId, { store }: Lane): Promise<GroupWrite> {
  const { hardState, start, lastIndex } = must(store.stateOf?.(group), 'the log of a group that runs is in its store')
  const entries: Entry[] = []
  for (let from = start.index + 1; from <= lastIndex; from = (entries.at(-1) as Entry).index + 1)
    entries.push(...(await store.read(group, from, lastIndex + 1, READ_BYTES)))
  return { group, entries, hardState, start }
}

/** Finds the log of a group that is not yet running. If a crash left two copies, the one in `given` is kept. */
export async function laneOf(group: GroupId, given: Lane, lanes: readonly Lane[]): Promise<Lane> {
  const other = lanes.find((lane) => lane !== given && lane.unclaimed.has(group))
  if (other === undefined || !given.unclaimed.has(group)) return other ?? given
  await other.pipeline.writeOnce({ group, entries: [], dropped: true })
  other.unclaimed.delete(group)
  return given
}

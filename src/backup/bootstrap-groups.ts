// SPDX-License-Identifier: Apache-2.0
// Creates the Raft logs of restored state machines.
import type { Ports } from '#base/port/ports'
import { createEmptyLogs, FileLogStore, type GroupId, type LogIndex } from '#raft'

export interface RestoredGroup {
  readonly group: GroupId
  readonly applied: LogIndex
  /** Directory of the group's log, relative to the data path. */
  readonly directory: string
}

/** Gives each group an empty Raft log, with this node as its only member. */
export async function bootstrapGroups(
  { disk, clock }: Pick<Ports, 'disk' | 'clock'>,
  nodeId: number,
  groups: readonly RestoredGroup[],
): Promise<void> {
  const stores = new Map<string, Map<GroupId, LogIndex>>()
  for (const { group, applied, directory } of groups) stores.set(directory, (stores.get(directory) ?? new Map()).set(group, applied))
  for (const [directory, applied] of stores)
    await createEmptyLogs(new FileLogStore(disk, clock, { directory }), { voters: [nodeId], learners: [] }, applied)
}

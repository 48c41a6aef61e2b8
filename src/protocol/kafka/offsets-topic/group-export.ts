// SPDX-License-Identifier: Apache-2.0
// A coordinator's answers to the broker that serves __consumer_offsets. The coordinator keeps no state for them.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LoadedGroup } from '../group/loaded-group.ts'
import type { GroupDeps } from '../group/service/group-deps.ts'
import type { KafkaTopics } from '../topic/topic.ts'
import { type GroupRow, membersRow } from './record-format.ts'

/** Rises with every change of a group, also when it moves to another coordinator. */
export type GroupVersion = readonly [claimRevision: number, saveCount: number]

interface RowPage {
  /** The rows of the leading groups of the request; null for one that this node no longer has. */
  readonly groups: readonly (readonly GroupRow[] | null)[]
  /** Whether the last of them has more rows. */
  readonly isCut: boolean
}

export type ExportQueries = {
  /** `loadsAll` does not wait for the coordinator's sweep to load idle groups. */
  versions(loadsAll: boolean): Promise<readonly (readonly [id: string, version: GroupVersion])[]>
  /** Omits the first `skip` rows of the first group. */
  rows(ids: readonly string[], skip: number): Promise<RowPage>
}

const PAGE_BYTES = 512 * 1024
const ROW_BYTES = 128

export const exportGroups = ({ coordinator, topics }: GroupDeps): ExportQueries => ({
  async versions(loadsAll) {
    if (loadsAll) await coordinator.loadAll()
    return Array.from(coordinator.groups.values(), ({ id, claimRevision, saveCount }) => [id, [claimRevision, saveCount]])
  },
  async rows(ids, skip) {
    const groups = ids.map((id) => coordinator.loaded(id))
    const page = pageOf(topics, groups, skip)
    // A commit is in memory before it is stored.
    const saved = await Promise.all(groups.slice(0, page.groups.length).map((group) => group?.saved()))
    if (saved.includes(false)) throw new PlatformError(ERROR_CODES.notReady, 'a group could not be stored')
    return page
  },
})

function pageOf(topics: KafkaTopics, loaded: readonly (LoadedGroup | undefined)[], skip: number): RowPage {
  const groups: (GroupRow[] | null)[] = []
  let bytes = 0
  for (const [at, group] of loaded.entries()) {
    const rows: GroupRow[] = []
    groups.push(group === undefined ? null : rows)
    for (const row of group === undefined ? [] : rowsOf(topics, group, at === 0 ? skip : 0)) {
      if (bytes >= PAGE_BYTES) return { groups, isCut: true }
      rows.push(row)
      bytes += ROW_BYTES + ('members' in row ? row.members.length : row.topic.length + row.committed.metadata.length)
    }
  }
  return { groups, isCut: false }
}

function* rowsOf(topics: KafkaTopics, { offsets, members }: LoadedGroup, skip: number): Generator<GroupRow> {
  let left = skip
  for (const [id, partitions] of offsets.topics) {
    const topic = topics.byId(id)?.name
    if (topic === undefined) continue
    if (left >= partitions.size) left -= partitions.size
    else for (const [partition, committed] of partitions) if (--left < 0) yield { topic, partition, committed }
  }
  if (members.type !== 'share' && members.protocolType !== '') yield membersRow(topics, members)
}

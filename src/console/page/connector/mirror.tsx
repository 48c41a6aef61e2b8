// SPDX-License-Identifier: Apache-2.0
// Shows a Kafka mirror's lag by partition and by group.
import { segmentOf } from '../../api/admin-api.ts'
import type { ListResponse, MirrorGroup, MirrorPartition } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatCount } from '../../component/format.ts'
import { type Column, Table } from '../../component/table.tsx'
import { Title } from '../../component/title.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

export const MIRROR_TYPE = 'kafka-mirror'

/** A larger table would slow the page down. */
const PARTITIONS_MAX = 500

const countText = (count: number | undefined): string => (count === undefined ? '' : formatCount(count))

const hasProblem = ({ problem }: MirrorPartition | MirrorGroup): boolean => problem !== undefined

const stateText = ({ state, problem }: MirrorPartition | MirrorGroup) => (
  <>
    <span class={problem === undefined ? undefined : 'bad'}>{state}</span>
    {problem !== undefined && <div class="muted">{problem}</div>}
  </>
)

const PARTITION_COLUMNS: readonly Column<MirrorPartition>[] = [
  { title: 'Topic', kind: 'text', render: ({ topic }) => <a href={linkTo(['kafka-topics', topic])}>{topic}</a> },
  { title: 'Partition', kind: 'number', render: ({ partition }) => partition },
  { title: 'State', kind: 'text', render: stateText },
  { title: 'End offset', kind: 'number', isWide: true, render: ({ end }) => end },
  { title: 'Source end offset', kind: 'number', isWide: true, render: ({ sourceEnd }) => sourceEnd },
  { title: 'Lag', kind: 'number', render: ({ lag }) => countText(lag) },
]

const GROUP_COLUMNS: readonly Column<MirrorGroup>[] = [
  { title: 'Group', kind: 'text', render: ({ name }) => <a href={linkTo(['kafka-groups', name])}>{name}</a> },
  { title: 'State', kind: 'text', render: stateText },
  { title: 'Lag of the copy', kind: 'number', render: ({ lag }) => countText(lag) },
  { title: 'Consumer lag in the source', kind: 'number', render: ({ consumerLag }) => countText(consumerLag) },
]

export function MirrorPage({ api, name }: PageProps & { readonly name: string }) {
  const path = `/connectors/${segmentOf(name)}`
  const partitions = usePolled(`mirror partitions ${name}`, 2_000, () => api.get<ListResponse<MirrorPartition>>(`${path}/partitions`))
  const groups = usePolled(`mirror groups ${name}`, 2_000, () => api.get<ListResponse<MirrorGroup>>(`${path}/groups`))
  const all = partitions.value?.data ?? []
  const worstFirst = (a: MirrorPartition, b: MirrorPartition): number =>
    Number(hasProblem(b)) - Number(hasProblem(a)) || (b.lag ?? 0) - (a.lag ?? 0)
  const shown = all.length > PARTITIONS_MAX ? [...all].sort(worstFirst).slice(0, PARTITIONS_MAX) : all
  return (
    <>
      <p class="way">
        <a href={linkTo(['connectors'])}>Connectors</a>
      </p>
      <Title text={name} note={`A Kafka mirror. Its topics are read-only until robustmq ctl connectors promote ${name}`} />
      <Failure of={partitions.failure ?? groups.failure} />
      {shown.length < all.length && (
        <p class="muted">
          The {PARTITIONS_MAX} of {formatCount(all.length)} partitions that have problems or the most lag.
        </p>
      )}
      {all.length > 0 && (
        <Table
          label="Mirrored partitions"
          entries={shown}
          keyOf={({ topic, partition }) => `${topic} ${partition}`}
          columns={PARTITION_COLUMNS}
          isHighlighted={hasProblem}
        />
      )}
      {partitions.value && all.length === 0 && <p class="empty">No topic is mirrored yet.</p>}
      {groups.value !== undefined && groups.value.data.length > 0 && (
        <Table
          label="Mirrored groups"
          entries={groups.value.data}
          keyOf={(group) => group.name}
          columns={GROUP_COLUMNS}
          isHighlighted={hasProblem}
        />
      )}
    </>
  )
}

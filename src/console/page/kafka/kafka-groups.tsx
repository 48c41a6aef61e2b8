// SPDX-License-Identifier: Apache-2.0
// Lists Kafka consumer groups with their state and lag.

import { useListed } from '../../api/listed.ts'
import type { KafkaGroupSummary } from '../../api/types.ts'
import { formatCount } from '../../part/format.ts'
import { List } from '../../part/list.tsx'
import type { Column } from '../../part/table.tsx'
import { Title } from '../../part/title.tsx'
import type { PageProps } from '../page.ts'
import { linkTo } from '../route.ts'

export const STATE_WORDS: Readonly<Record<KafkaGroupSummary['state'], string>> = {
  Empty: 'no members',
  PreparingRebalance: 'rebalancing',
  CompletingRebalance: 'rebalancing',
  Reconciling: 'rebalancing',
  Stable: 'stable',
}

const TOPICS_SHOWN = 3

const COLUMNS: readonly Column<KafkaGroupSummary>[] = [
  { title: 'Group', kind: 'name', show: ({ name }) => <a href={linkTo(['kafka-groups', name])}>{name}</a> },
  {
    title: 'Topics',
    isWide: true,
    show: ({ topics }) =>
      topics.slice(0, TOPICS_SHOWN).join(', ') + (topics.length > TOPICS_SHOWN ? ` and ${topics.length - TOPICS_SHOWN} more` : ''),
  },
  {
    title: 'State',
    show: ({ state }) => <span class={state === 'Empty' ? 'muted' : state === 'Stable' ? '' : 'warn'}>{STATE_WORDS[state]}</span>,
  },
  { title: 'Members', kind: 'number', isWide: true, show: ({ memberCount }) => formatCount(memberCount) },
  { title: 'Lag', kind: 'number', show: ({ lag }) => <span class={lag > 0 ? 'warn' : ''}>{formatCount(lag)}</span> },
]

export const KafkaGroupsPage = ({ api, place }: PageProps) => (
  <>
    <Title text="Consumer groups" note="Lag is the end offset minus the committed offset, summed over partitions" />
    <KafkaGroupList api={api} place={place} />
  </>
)

/** With `topic`, lists only the groups that have committed offsets for that topic. */
export function KafkaGroupList({ api, place: { path, query }, topic }: Pick<PageProps, 'api' | 'place'> & { readonly topic?: string }) {
  const page = useListed<KafkaGroupSummary>(api, '/kafka/groups', { topic }, query)
  const empty = topic === undefined ? 'There are no consumer groups.' : 'No consumer group has offsets in this topic.'
  return <List label="Consumer groups" page={page} keyOf={({ name }) => name} columns={COLUMNS} empty={empty} path={path} place={query} />
}

// SPDX-License-Identifier: Apache-2.0
// The largest backlogs of all protocols, each with a link to its queue, group, session, connector or site.
import { type AdminApi, queryOf } from '../../api/admin-api.ts'
import type { Backlog, Backlogs } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatCount, formatLag, formatSince } from '../../component/format.ts'
import { type Column, Table } from '../../component/table.tsx'
import { resourceLink } from '../amqp/vhost.tsx'
import { linkTo } from '../route.ts'

const STALE_MS = 120_000

const KINDS: Readonly<Record<Backlog['kind'], readonly [label: string, section: string]>> = {
  queue: ['AMQP queue', 'queues'],
  'kafka-group': ['Kafka group', 'kafka-groups'],
  'rocketmq-group': ['RocketMQ group', 'rocketmq-groups'],
  'shared-subscription': ['MQTT shared', 'shared-groups'],
  session: ['MQTT session', 'clients'],
  connector: ['Connector', 'connectors'],
  site: ['Site', 'sites'],
}

interface Row {
  readonly name: string
  readonly link: string
  readonly type: string
  readonly count: string
}

const COLUMNS: readonly Column<Row>[] = [
  {
    title: 'Largest backlogs',
    kind: 'name',
    render: ({ name, link }) => (
      <a href={link} title={name}>
        {name}
      </a>
    ),
  },
  { title: 'Type', render: ({ type }) => type },
  { title: 'Messages', kind: 'number', render: ({ count }) => count },
]

function rowOfBacklog({ kind, name, vhost, messages, isEstimate, measuredAt }: Backlog): Row {
  const [type, section] = KINDS[kind]
  const age = Date.now() - Date.parse(measuredAt) > STALE_MS ? ` (${formatSince(measuredAt)} ago)` : ''
  return {
    name: vhost === undefined || vhost === '/' ? name : `${name} (${vhost})`,
    link: vhost === undefined ? linkOf(kind, section, name) : resourceLink('queues', { vhost, name }),
    type,
    // The lag of a connector or site includes the other topics of its logs.
    count:
      (kind === 'connector' || kind === 'site'
        ? `up to ${formatCount(messages)}`
        : formatLag({ lag: messages, isLagEstimated: isEstimate })) + age,
  }
}

/** Connectors and sites show their backlogs in their lists. */
function linkOf(kind: Backlog['kind'], section: string, name: string): string {
  if (kind === 'site') return linkTo([section], new URLSearchParams({ text: name }))
  return linkTo(kind === 'connector' ? [section] : [section, name])
}

export const BACKLOG_KINDS = Object.entries(KINDS).map(([kind, [label]]) => [kind, label] as const)

interface LargestBacklogsProps {
  readonly api: AdminApi
  readonly limit?: number
  readonly kind?: string | undefined
  /** Shown if there is no backlog. */
  readonly empty?: string
}

export function LargestBacklogs({ api, limit = 8, kind, empty }: LargestBacklogsProps) {
  const path = `/backlogs${queryOf({ limit, kind })}`
  const { value, failure } = usePolled(path, 5000, () => api.find<Backlogs>(path))
  const rows = value?.data.map(rowOfBacklog) ?? []
  const { missingNodes = [], incomplete = [] } = value?.meta ?? {}
  return (
    <>
      <Failure of={failure} />
      {rows.length > 0 && <Table label="Largest backlogs" entries={rows} keyOf={({ link, name }) => `${link} ${name}`} columns={COLUMNS} />}
      {value?.data.length === 0 && empty !== undefined && <p class="empty">{empty}</p>}
      {missingNodes.length > 0 && <p class="muted small">Backlogs on node {missingNodes.join(', ')} are unknown.</p>}
      {incomplete.length > 0 && <p class="muted small">Not all counted yet: {incomplete.map((one) => KINDS[one][0]).join(', ')}.</p>}
    </>
  )
}

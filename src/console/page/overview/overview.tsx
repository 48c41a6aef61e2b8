// SPDX-License-Identifier: Apache-2.0
// The Overview page: cluster health, traffic rates, latency and totals.

import type { AdminApi } from '../../api/admin-api.ts'
import type { Traffic } from '../../api/traffic.ts'
import type { Alarm, ClusterMember, Latency, ListResponse, NodeStatus, Stats } from '../../api/types.ts'
import { type Polled, usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatCount, formatRate, formatSince, formatTime } from '../../component/format.ts'
import { MissingNodes } from '../../component/missing-nodes.tsx'
import { PropertyList } from '../../component/property-list.tsx'
import { Stat } from '../../component/stat.tsx'
import { Title } from '../../component/title.tsx'
import { linkTo, type PageRoute } from '../route.ts'
import { Usage } from '../tenant/usage.tsx'
import { Alerts } from './alarms.tsx'
import { LargestBacklogs } from './backlogs.tsx'
import { HistoryCharts, RangeSelect, TRAFFIC_CHARTS } from './history-charts.tsx'
import { NodeCards } from './nodes.tsx'
import { ProtocolTable } from './protocols.tsx'

interface OverviewProps {
  readonly api: AdminApi
  readonly route: PageRoute
  readonly traffic: Polled<Traffic | null>
}

const NO_ALARMS: readonly Alarm[] = []

export function OverviewPage({ api, route, traffic }: OverviewProps) {
  const node = usePolled('node', 5000, () => api.get<NodeStatus>('/node'))
  const nodes = usePolled('nodes', 5000, () => api.get<ListResponse<ClusterMember>>('/nodes'))
  const alarms = usePolled('alarms', 5000, async () => (await api.find<ListResponse<Alarm>>('/alarms'))?.data ?? NO_ALARMS)
  const members = nodes.value?.data ?? []
  return (
    <>
      <div class="title">
        <h1>Overview</h1>
        {node.failure || node.isStale ? (
          <span class="pill bad">Unreachable</span>
        ) : (
          nodes.value && alarms.value && <Health nodes={members} alarms={alarms.value} />
        )}
        {node.value && <span class="muted">{node.value.clusterName}</span>}
        {traffic.value && (
          <div class="actions">
            <RangeSelect route={route} />
          </div>
        )}
      </div>
      <Failure of={node.failure ?? nodes.failure ?? traffic.failure} />
      <MissingNodes nodes={traffic.value?.stats.meta?.missingNodes} />
      <Alerts alarms={alarms.value ?? NO_ALARMS} nodes={members} />
      {traffic.value && <TrafficFigures {...traffic.value} />}
      {traffic.value && <ProtocolTable {...traffic.value} />}
      {traffic.value && <LargestBacklogs api={api} />}
      {traffic.value && <HistoryCharts api={api} route={route} charts={TRAFFIC_CHARTS} />}
      {members.length > 0 && <NodeCards api={api} nodes={members} isStale={nodes.isStale} />}
      <div class="columns">
        {node.value && <NodeInfo node={node.value} isClustered={members.length > 1} />}
        {traffic.value && <Totals stats={traffic.value.stats} />}
      </div>
    </>
  )
}

/** Without the nodes, their alarms and their history, which belong to the cluster. */
export const TenantOverviewPage = ({ api, tenant, traffic }: Omit<OverviewProps, 'route'> & { readonly tenant: string }) => (
  <>
    <Title text="Overview" note={`Tenant ${tenant}`} />
    <Failure of={traffic.failure} />
    {traffic.value && <TrafficFigures {...traffic.value} />}
    {traffic.value && <ProtocolTable {...traffic.value} />}
    {traffic.value && <LargestBacklogs api={api} />}
    <Usage api={api} tenant={tenant} />
    {traffic.value && <Totals stats={traffic.value.stats} />}
  </>
)

function Health({ nodes, alarms }: { readonly nodes: readonly ClusterMember[]; readonly alarms: readonly Alarm[] }) {
  const unready = nodes.filter(({ ready }) => ready !== true)
  if (unready.length > 0) {
    const text = nodes.length === 1 ? 'Not ready' : `${nodes.length - unready.length} of ${nodes.length} nodes ready`
    return <span class="pill bad">{text}</span>
  }
  if (alarms.length > 0 || nodes.some(({ warnings = [] }) => warnings.length > 0))
    return <span class="pill warn">Ready, with warnings</span>
  return <span class="pill good">{nodes.length === 1 ? 'Ready' : `All ${nodes.length} nodes ready`}</span>
}

function TrafficFigures({ stats, rates: now }: Traffic) {
  return (
    <dl class="figures">
      <Stat name="Connections" value={<a href={linkTo(['clients'])}>{formatCount(stats.total.connections)}</a>} />
      <Stat name="Messages in" value={now && formatRate(now.total.messagesIn)} unit="/s" />
      <Stat name="Messages out" value={now && formatRate(now.total.messagesOut)} unit="/s" />
      <Stat name="MQTT dropped" value={now && formatRate(now.dropped)} unit="/s" isBad={(now?.dropped ?? 0) > 0} />
      {stats.latency && (
        <>
          <LatencyStat name="MQTT ack" latency={stats.latency.acknowledged} />
          <LatencyStat name="MQTT delivery" latency={stats.latency.delivered} />
        </>
      )}
    </dl>
  )
}

/** Shows the 95th percentile, with the others in a tooltip. */
function LatencyStat({ name, latency: { p50Ms, p95Ms, p99Ms } }: { readonly name: string; readonly latency: Latency }) {
  if (p95Ms === undefined) return <Stat name={name} value={undefined} note="No messages in the last minute" />
  const note = `Latency in the last minute: p50 ${p50Ms} ms, p95 ${p95Ms} ms, p99 ${p99Ms} ms`
  return <Stat name={name} value={p95Ms < 10 ? p95Ms.toFixed(1) : formatCount(Math.round(p95Ms))} unit="ms p95" note={note} />
}

const Totals = ({ stats }: { readonly stats: Stats }) => (
  <section class="panel">
    <h2>Totals</h2>
    <PropertyList
      rows={[
        ['MQTT sessions', formatCount(stats.sessions), 'including offline sessions'],
        ['MQTT subscriptions', formatCount(stats.subscriptions), 'of connected clients'],
        ['Retained messages', formatCount(stats.retained)],
        ['Messages in', formatCount(stats.total.messagesIn), 'since startup'],
        ['Messages out', formatCount(stats.total.messagesOut), 'since startup'],
        ['MQTT dropped', formatCount(stats.messages.dropped), 'since startup'],
      ]}
    />
  </section>
)

const NodeInfo = ({ node, isClustered }: { readonly node: NodeStatus; readonly isClustered: boolean }) => (
  <section class="panel">
    <h2>{isClustered ? 'This node' : 'Node'}</h2>
    <PropertyList
      rows={[
        ['Version', node.version],
        ['Commit', node.commit ?? 'Unknown'],
        ['Node', String(node.nodeId)],
        ['Roles', node.roles.join(', ')],
        ['Uptime', formatSince(node.startedAt), `since ${formatTime(node.startedAt)}`],
        ['Listeners', node.addresses.map((address) => <p key={address}>{address}</p>)],
      ]}
    />
  </section>
)

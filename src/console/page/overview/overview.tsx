// SPDX-License-Identifier: Apache-2.0
// The Overview page: cluster health, traffic rates, latency and totals.
import type { ComponentChildren } from 'preact'
import type { AdminApi } from '../../api/admin-api.ts'
import { type Polled, usePolled } from '../../api/polled.ts'
import { TRAFFIC_EVERY_MS, type Traffic } from '../../api/traffic.ts'
import type { Alarm, Latency, ListAnswer, MemberAnswer, NodeAnswer, StatsAnswer } from '../../api/types.ts'
import { Facts } from '../../part/facts.tsx'
import { Failure } from '../../part/failure.tsx'
import { formatBytes, formatCount, formatRate, formatSince, formatTime } from '../../part/format.ts'
import { MissingNodes } from '../../part/missing-nodes.tsx'
import { RateChart } from '../../part/rate-chart.tsx'
import { linkTo } from '../route.ts'
import { Concerns } from './alarms.tsx'
import { NodeCards } from './nodes.tsx'

interface OverviewProps {
  readonly api: AdminApi
  readonly traffic: Polled<Traffic | null>
}

const NO_ALARMS: readonly Alarm[] = []

export function OverviewPage({ api, traffic }: OverviewProps) {
  const node = usePolled('node', 5000, () => api.get<NodeAnswer>('/node'))
  const nodes = usePolled('nodes', 5000, () => api.get<ListAnswer<MemberAnswer>>('/nodes'))
  const alarms = usePolled('alarms', 5000, async () => (await api.find<ListAnswer<Alarm>>('/alarms'))?.data ?? NO_ALARMS)
  const members = nodes.value?.data ?? []
  return (
    <>
      <div class="title">
        <h1>Overview</h1>
        {node.failure ? (
          <span class="pill bad">Unreachable</span>
        ) : (
          nodes.value && alarms.value && <Health nodes={members} alarms={alarms.value} />
        )}
        {node.value && <span class="muted">{node.value.clusterName}</span>}
      </div>
      <Failure of={node.failure ?? nodes.failure ?? traffic.failure} />
      <MissingNodes nodes={traffic.value?.stats.meta?.missingNodes} />
      <Concerns alarms={alarms.value ?? NO_ALARMS} nodes={members} />
      {traffic.value && <Flow {...traffic.value} />}
      {members.length > 1 && <NodeCards nodes={members} />}
      <div class="columns">
        {node.value && <AboutNode node={node.value} isOneOfSeveral={members.length > 1} />}
        {traffic.value && <Counts stats={traffic.value.stats} />}
      </div>
    </>
  )
}

function Health({ nodes, alarms }: { readonly nodes: readonly MemberAnswer[]; readonly alarms: readonly Alarm[] }) {
  const unready = nodes.filter(({ ready }) => ready !== true)
  if (unready.length > 0) {
    const text = nodes.length === 1 ? 'Not ready' : `${nodes.length - unready.length} of ${nodes.length} nodes ready`
    return <span class="pill bad">{text}</span>
  }
  if (alarms.length > 0 || nodes.some(({ warnings = [] }) => warnings.length > 0))
    return <span class="pill warn">Ready, with warnings</span>
  return <span class="pill good">{nodes.length === 1 ? 'Ready' : `All ${nodes.length} nodes ready`}</span>
}

function Flow({ stats, rates }: Traffic) {
  const now = rates.at(-1)
  return (
    <>
      <dl class="figures">
        <Figure name="Clients" value={<a href={linkTo(['clients'])}>{formatCount(stats.clients)}</a>} />
        <Figure name="Messages in" value={now && formatRate(now.messagesIn)} unit="/s" />
        <Figure name="Messages out" value={now && formatRate(now.messagesOut)} unit="/s" />
        <Figure name="Dropped" value={now && formatRate(now.dropped)} unit="/s" isBad={(now?.dropped ?? 0) > 0} />
        {stats.latency && (
          <>
            <LatencyFigure name="Ack latency" latency={stats.latency.acknowledged} />
            <LatencyFigure name="Delivery latency" latency={stats.latency.delivered} />
          </>
        )}
      </dl>
      <div class="columns">
        <section class="panel">
          <h2>Messages per second</h2>
          <RateChart
            everyMs={TRAFFIC_EVERY_MS}
            format={formatRate}
            lines={[
              { name: 'in', values: rates.map(({ messagesIn }) => messagesIn) },
              { name: 'out', values: rates.map(({ messagesOut }) => messagesOut) },
            ]}
          />
        </section>
        <section class="panel">
          <h2>Data per second</h2>
          <RateChart
            everyMs={TRAFFIC_EVERY_MS}
            format={formatBytes}
            thousand={1024}
            lines={[
              { name: 'in', values: rates.map(({ bytesIn }) => bytesIn) },
              { name: 'out', values: rates.map(({ bytesOut }) => bytesOut) },
            ]}
          />
        </section>
      </div>
    </>
  )
}

interface FigureProps {
  readonly name: string
  /** Undefined until the first measurement. */
  readonly value: ComponentChildren
  readonly unit?: string
  readonly note?: string
  readonly isBad?: boolean
}

const Figure = ({ name, value, unit, note, isBad = false }: FigureProps) => (
  <div title={note}>
    <dt>{name}</dt>
    <dd class={isBad ? 'bad' : undefined}>
      {value ?? '–'}
      {unit !== undefined && <small>{unit}</small>}
    </dd>
  </div>
)

/** Shows the 95th percentile, with the others in a tooltip. */
function LatencyFigure({ name, latency: { p50Ms, p95Ms, p99Ms } }: { readonly name: string; readonly latency: Latency }) {
  if (p95Ms === undefined) return <Figure name={name} value={undefined} note="No messages in the last minute" />
  const note = `Last minute: p50 ${p50Ms} ms, p95 ${p95Ms} ms, p99 ${p99Ms} ms`
  return <Figure name={name} value={p95Ms < 10 ? p95Ms.toFixed(1) : formatCount(Math.round(p95Ms))} unit="ms p95" note={note} />
}

const Counts = ({ stats }: { readonly stats: StatsAnswer }) => (
  <section class="panel">
    <h2>Totals</h2>
    <Facts
      rows={[
        ['Sessions', formatCount(stats.sessions), 'including offline sessions'],
        ['Subscriptions', formatCount(stats.subscriptions), 'of connected clients'],
        ['Retained messages', formatCount(stats.retained)],
        ['Messages in', formatCount(stats.messages.received), 'since startup'],
        ['Messages out', formatCount(stats.messages.sent), 'since startup'],
        ['Messages dropped', formatCount(stats.messages.dropped), 'since startup'],
      ]}
    />
  </section>
)

const AboutNode = ({ node, isOneOfSeveral }: { readonly node: NodeAnswer; readonly isOneOfSeveral: boolean }) => (
  <section class="panel">
    <h2>{isOneOfSeveral ? 'This node' : 'Node'}</h2>
    <Facts
      rows={[
        ['Version', node.version],
        ['Node', String(node.nodeId)],
        ['Roles', node.roles.join(', ')],
        ['Uptime', formatSince(node.startedAt), `since ${formatTime(node.startedAt)}`],
        ['Listeners', node.addresses.join('\n')],
      ]}
    />
  </section>
)

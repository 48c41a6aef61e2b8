// SPDX-License-Identifier: Apache-2.0
// A status card for each node of the cluster.
import type { ComponentChildren } from 'preact'
import type { AdminApi } from '../../api/admin-api.ts'
import type { ClusterMember, ReplicaMoves } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { formatBytes, formatCount, formatPercent, formatSince } from '../../component/format.ts'
import { linkTo } from '../route.ts'

interface NodeCardsProps {
  readonly api: AdminApi
  readonly nodes: readonly ClusterMember[]
  readonly isStale: boolean
  /** Renders the buttons of a card. */
  readonly actionsOf?: ((node: ClusterMember) => ComponentChildren) | undefined
}

export function NodeCards({ api, nodes, isStale, actionsOf }: NodeCardsProps) {
  const hasDrained = nodes.some(({ drained }) => drained !== undefined)
  const moves = usePolled(`moves ${hasDrained}`, 3000, async () =>
    hasDrained ? api.get<ReplicaMoves>('/replica-moves?limit=1000') : undefined,
  )
  const isMovingOff = ({ nodeId }: ClusterMember): boolean => moves.value?.data.some(({ source }) => source === nodeId) ?? true
  return (
    <ul class="nodes" aria-label="Nodes">
      {nodes.map((node) => (
        <li key={node.nodeId} class="panel">
          <div class="line">
            <h2>
              <a href={linkTo(['cluster'], new URLSearchParams({ show: 'history', node: String(node.nodeId) }))}>Node {node.nodeId}</a>
            </h2>
            <span class="muted small version" title="Version">
              {node.version}
            </span>
            {isStale ? <span class="pill">Unknown</span> : <State node={node} />}
          </div>
          <Identity {...node} />
          {node.drained !== undefined && <p class="notice warn small">{drainText(node, isMovingOff(node))}</p>}
          {node.answers && (
            <dl>
              {node.resources && <Resources {...node.resources} />}
              {(node.logBytes ?? 0) > 0 && <Stat name="Logs" value={formatBytes(node.logBytes ?? 0)} />}
              {(node.indexBytes ?? 0) > 0 && <Stat name="Log indexes" value={formatBytes(node.indexBytes ?? 0)} />}
              <Stat name="Connections" value={formatCount(node.totalConnections ?? node.connections ?? 0)} />
              <Stat name="Groups led" value={`${formatCount(node.groupsLed ?? 0)} of ${formatCount(node.groups ?? 0)}`} />
              <Stat name="Uptime" value={node.startedAt === undefined ? '–' : formatSince(node.startedAt)} />
            </dl>
          )}
          {actionsOf?.(node)}
        </li>
      ))}
    </ul>
  )
}

/** A drained node keeps the votes that no other node can take. */
function drainText({ drained, votes = 0, groupsLed = 0 }: ClusterMember, isMovingOff: boolean): string {
  const state = `${isMovingOff || groupsLed > 0 ? 'Draining' : 'Drained'}${drained === 'outage' ? ' after an outage' : ''}`
  return votes === 0 ? state : `${state}; ${formatCount(votes)} ${votes === 1 ? 'group still needs' : 'groups still need'} its vote`
}

/** Also known for a node that does not respond. */
const Identity = ({ roles, zone, commit, build }: ClusterMember) => (
  <p class="identity muted small">
    {roles && <span title="Roles">{roles.join(', ')}</span>}
    {zone !== undefined && <span>Zone {zone}</span>}
    {commit !== undefined && <span>Commit {commit}</span>}
    {build !== undefined && <span>Build {build}</span>}
  </p>
)

const Resources = (resources: NonNullable<ClusterMember['resources']>) => (
  <>
    <Usage name="CPU" used={resources.cpuPercent} total={100 * resources.cpuCores} format={formatPercent} />
    <Usage name="Memory" used={resources.memoryBytes} total={resources.memoryTotalBytes} format={formatBytes} />
    <Usage name="Disk" used={resources.diskUsedBytes} total={resources.diskTotalBytes} format={formatBytes} />
  </>
)

interface UsageProps {
  readonly name: string
  readonly used: number
  readonly total: number
  readonly format: (value: number) => string
}

const Usage = ({ name, used, total, format }: UsageProps) => (
  <div>
    <dt>{name}</dt>
    <dd>
      {format(used)}
      <meter aria-label={name} max={total} low={0.8 * total} high={0.9 * total} optimum={0} value={used} />
      <span class="muted small">of {format(total)}</span>
    </dd>
  </div>
)

const Stat = ({ name, value }: { readonly name: string; readonly value: string }) => (
  <div>
    <dt>{name}</dt>
    <dd>{value}</dd>
  </div>
)

function State({ node: { answers, state, ready, reasons = [], warnings = [] } }: { readonly node: Partial<ClusterMember> }) {
  if (state === 'slow')
    return (
      <span class="pill warn" title="The node sends heartbeats, but did not respond within a second">
        Slow
      </span>
    )
  if (answers === false) return <span class="pill bad">Unreachable</span>
  if (ready !== true)
    return (
      <span class="pill bad" title={reasons.join('; ')}>
        Not ready
      </span>
    )
  if (warnings.length > 0)
    return (
      <span class="pill warn" title={warnings.join('; ')}>
        Ready, with warnings
      </span>
    )
  return <span class="pill good">Ready</span>
}

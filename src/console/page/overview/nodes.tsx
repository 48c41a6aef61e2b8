// SPDX-License-Identifier: Apache-2.0
// A status card for each node of the cluster.
import type { ClusterMember } from '../../api/types.ts'
import { formatCount, formatSince } from '../../component/format.ts'

export const NodeCards = ({ nodes }: { readonly nodes: readonly ClusterMember[] }) => (
  <ul class="nodes" aria-label="Nodes">
    {nodes.map((node) => (
      <li key={node.nodeId} class="panel">
        <div class="line">
          <h2>Node {node.nodeId}</h2>
          <State node={node} />
        </div>
        {node.answers && (
          <dl>
            <Stat name="Connections" value={formatCount(node.connections ?? 0)} />
            <Stat name="Groups led" value={`${formatCount(node.groupsLed ?? 0)} of ${formatCount(node.groups ?? 0)}`} />
            <Stat name="Uptime" value={node.startedAt === undefined ? '–' : formatSince(node.startedAt)} />
            <Stat name="Version" value={node.version ?? '–'} />
          </dl>
        )}
      </li>
    ))}
  </ul>
)

const Stat = ({ name, value }: { readonly name: string; readonly value: string }) => (
  <div>
    <dt>{name}</dt>
    <dd>{value}</dd>
  </div>
)

export function State({ node: { answers, ready, reasons = [], warnings = [] } }: { readonly node: Partial<ClusterMember> }) {
  if (answers === false) return <span class="pill bad">Unreachable</span>
  if (ready !== true)
    return (
      <span class="pill bad" title={reasons.join('\n')}>
        Not ready
      </span>
    )
  if (warnings.length > 0)
    return (
      <span class="pill warn" title={warnings.join('\n')}>
        Ready, with warnings
      </span>
    )
  return <span class="pill good">Ready</span>
}

// SPDX-License-Identifier: Apache-2.0
// The Cluster page: node cards, a matrix of Raft replicas by group and node, and tabs for history, logs and archives.
import { type ClusterView, type GroupView, type Replica, useCluster, warningsOf } from '../../api/cluster.ts'
import { Failure } from '../../component/failure.tsx'
import { formatCount } from '../../component/format.ts'
import { Outcome, Tabs, Title, tabIn } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { NodeCards } from '../overview/nodes.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { Archives } from './archives.tsx'
import { Logs } from './logs.tsx'
import { NodeHistory } from './node-history.tsx'

const TABS = [
  ['groups', 'Nodes and groups'],
  ['history', 'History'],
  ['logs', 'Message logs'],
  ['archives', 'Archives'],
] as const

export function ClusterPage(props: PageProps) {
  const { query } = props.route
  const tab = tabIn(query, TABS)
  const actions = useActionRunner(() => undefined)
  const backUp = (): Promise<void> =>
    actions.run(() => props.api.download('/backup'), 'The backup was downloaded. Use robustmq restore to restore it.')
  return (
    <>
      <Title text="Cluster">
        {hasRole(props.role, 'admin') && (
          <button type="button" onClick={() => void backUp()}>
            Back up
          </button>
        )}
      </Title>
      <Outcome of={actions} />
      <Tabs path={['cluster']} params={query} tabs={TABS} />
      {tab === 'groups' && <Groups api={props.api} />}
      {tab === 'history' && <NodeHistory api={props.api} route={props.route} />}
      {tab === 'logs' && <Logs api={props.api} />}
      {tab === 'archives' && <Archives api={props.api} />}
    </>
  )
}

function Groups({ api }: Pick<PageProps, 'api'>) {
  const { value: cluster, failure } = useCluster(api)
  if (cluster === undefined) return failure === undefined ? <p class="empty">Loading …</p> : <Failure of={failure} />
  const warnings = warningsOf(cluster)
  return (
    <>
      <Failure of={failure} />
      {warnings.length === 0 ? (
        <p class="notice good">All {cluster.groups.length} groups have a leader, and every replica is up to date.</p>
      ) : (
        <ul class="concerns" aria-label="Warnings">
          {warnings.map((warning) => (
            <li key={warning} class="warn">
              {warning}
            </li>
          ))}
        </ul>
      )}
      <NodeCards nodes={cluster.members} />
      <GroupMatrix cluster={cluster} />
    </>
  )
}

/** Topics with a dedicated log can add thousands of groups. */
const GROUPS_MAX = 100
const KINDS: Readonly<Record<GroupView['kind'], string>> = {
  metadata: 'Metadata',
  offset: 'Cursors',
  data: 'Data',
  log: 'Messages',
}
/** The Raft group id of log 0. */
const FIRST_LOG = 0x1000

function GroupMatrix({ cluster: { members, groups } }: { readonly cluster: ClusterView }) {
  const shown = groups.length <= GROUPS_MAX ? groups : [...groups].sort((a, b) => severityOf(b) - severityOf(a)).slice(0, GROUPS_MAX)
  return (
    <section class="panel table matrix">
      <table aria-label="Raft groups">
        <thead>
          <tr>
            <th scope="col">Group</th>
            {members.map(({ nodeId }) => (
              <th key={nodeId} scope="col">
                Node {nodeId}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {shown.map((group) => (
            <tr key={group.id} class={group.leader === undefined ? 'marked' : undefined}>
              <th scope="row">
                {KINDS[group.kind]}
                {group.kind === 'log' && <span class="muted"> log {group.id - FIRST_LOG}</span>}
              </th>
              {members.map(({ nodeId }) => (
                <td key={nodeId}>
                  <ReplicaBadge replica={group.replicas.get(nodeId)} />
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {shown.length < groups.length && (
        <p class="muted foot">
          {shown.length} of {formatCount(groups.length)} groups, unhealthy ones first.
        </p>
      )}
    </section>
  )
}

const severityOf = ({ leader, replicas }: GroupView): number =>
  (leader === undefined ? 2 : 0) + Number([...replicas.values()].some(({ state, behind }) => state === 'silent' || behind > 0))

function ReplicaBadge({ replica }: { readonly replica: Replica | undefined }) {
  if (replica === undefined) return null
  const { state, behind } = replica
  if (state === 'silent') return <span class="replica bad">unreachable</span>
  if (behind > 0) return <span class="replica warn">{formatCount(behind)} behind</span>
  if (state === 'leads') return <span class="replica leads">leader</span>
  return <span class="replica">{state === 'follows' ? 'in sync' : state === 'alone' ? 'local' : 'learner'}</span>
}

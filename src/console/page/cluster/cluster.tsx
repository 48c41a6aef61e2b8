// SPDX-License-Identifier: Apache-2.0
// The Cluster page: node cards, a matrix of Raft replicas by group and node, and tabs for history, logs and archives.

import { type ClusterView, type GroupView, type Replica, useCluster, warningsOf } from '../../api/cluster.ts'
import type { ClusterMember } from '../../api/types.ts'
import { Failure } from '../../component/failure.tsx'
import { formatCount } from '../../component/format.ts'
import { Outcome, Tabs, Title, tabIn } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { NodeCards } from '../overview/nodes.tsx'
import { hasRole, type PageProps } from '../page.ts'
import { Archives } from './archives.tsx'
import { ContinuousBackup } from './continuous-backup.tsx'
import { Logs } from './logs.tsx'
import { Moves } from './moves.tsx'
import { NodeActions } from './node-actions.tsx'
import { NodeHistory } from './node-history.tsx'
import { Placement } from './placement.tsx'
import { Splits } from './splits.tsx'
import { UpgradeNotice } from './upgrade.tsx'

const TABS = [
  ['groups', 'Nodes and groups'],
  ['placement', 'Placement'],
  ['moves', 'Moves'],
  ['history', 'History'],
  ['logs', 'Message logs'],
  ['archives', 'Archives'],
  ['splits', 'Splits'],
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
      <UpgradeNotice api={props.api} role={props.role} />
      <Tabs path={['cluster']} params={query} tabs={TABS} />
      {tab === 'groups' && <Groups {...props} />}
      {tab === 'placement' && <Placement {...props} />}
      {tab === 'moves' && <Moves {...props} />}
      {tab === 'history' && <NodeHistory api={props.api} route={props.route} />}
      {tab === 'logs' && <Logs api={props.api} />}
      {tab === 'archives' && <ContinuousBackup api={props.api} role={props.role} />}
      {tab === 'archives' && <Archives api={props.api} />}
      {tab === 'splits' && <Splits api={props.api} role={props.role} />}
    </>
  )
}

function Groups({ api, role }: PageProps) {
  const { value: cluster, failure, isStale, refresh } = useCluster(api)
  const actions = useActionRunner(refresh)
  if (cluster === undefined) return failure === undefined ? <p class="empty">Loading …</p> : <Failure of={failure} />
  const warnings = warningsOf(cluster)
  const mayChange = hasRole(role, 'admin') && cluster.members.filter(hasStorage).length > 1
  return (
    <>
      <Outcome of={actions} />
      <Failure of={failure} />
      {warnings.length === 0 ? (
        !isStale && <p class="notice good">All {cluster.groups.length} groups have a leader, and every replica is up to date.</p>
      ) : (
        <ul class="concerns" aria-label="Warnings">
          {warnings.map((warning) => (
            <li key={warning} class="warn">
              {warning}
            </li>
          ))}
        </ul>
      )}
      <NodeCards
        api={api}
        isStale={isStale}
        nodes={cluster.members}
        actionsOf={(node) => mayChange && hasStorage(node) && <NodeActions api={api} node={node} actions={actions} />}
      />
      <GroupMatrix cluster={cluster} />
    </>
  )
}

/** A broker-only node has nothing to drain, and leaves by itself. */
const hasStorage = ({ roles }: ClusterMember): boolean => roles?.join() !== 'broker'

/** Topics with a dedicated log can add thousands of groups. */
const GROUPS_MAX = 100
const KINDS: Readonly<Record<GroupView['kind'], string>> = {
  metadata: 'Metadata',
  offset: 'Cursors',
  data: 'Data',
  log: 'Messages',
}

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
                {group.id} <span class="muted">{KINDS[group.kind]}</span>
              </th>
              {members.map(({ nodeId, state }) => (
                <td key={nodeId}>
                  <ReplicaBadge replica={group.replicas.get(nodeId)} isDown={state === 'down'} />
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

function ReplicaBadge({ replica, isDown }: { readonly replica: Replica | undefined; readonly isDown: boolean }) {
  if (replica === undefined) return null
  const { state, behind } = replica
  if (state === 'silent') return isDown ? <span class="replica bad">unreachable</span> : <span class="replica warn">no report</span>
  if (behind > 0) return <span class="replica warn">{formatCount(behind)} behind</span>
  if (state === 'leads') return <span class="replica leads">leader</span>
  return <span class="replica">{state === 'follows' ? 'in sync' : state === 'alone' ? 'local' : 'learner'}</span>
}

// SPDX-License-Identifier: Apache-2.0
// Formats `robustmq ctl cluster status` as tables.

import type { ReplicaMove } from '#contract/client/cluster/replica-directory'
import type { UpgradeSummary } from '#contract/client/meta-admin-client'
import { Table } from '../text/table.ts'
import { cellText } from '../text/value-text.ts'
import { appliedBy, type ClusterStatus, type GroupSummary, isMember, type NodeSummary, unreadyNodes } from './cluster-inspector.ts'

const MOVES_MAX = 20

export function clusterText(
  { clusterVersion, nodes, groups }: ClusterStatus,
  moves: readonly ReplicaMove[] = [],
  upgrade?: UpgradeSummary,
): string {
  const heading = `${nodes.length} nodes, ${groups.length} groups, cluster version ${clusterVersion}`
  const details = NODE_DETAILS.filter(([, of]) => nodes.some((node) => of(node) !== undefined))
  const nodeRows = nodes.map((node) => [...nodeRow(node, groups), ...details.map(([, of]) => cellText(of(node), 'text', 0))])
  const groupRows = groups.map(({ group, leader, term, commit, voters, learners, partial }) => {
    const fullReplicas = [...voters, ...learners].filter((node) => !partial.includes(node)).sort((a, b) => a - b)
    return [group, leader === 0 ? 'none' : leader, term, commit, listed(voters), listed(learners), listed(fullReplicas)].map(String)
  })
  const moving = new Set([...groups.filter(isMoving), ...moves].map(({ group }) => group)).size
  const parts = [
    heading,
    table([['NODE', 'ADDRESS', 'STATE', 'VERSION', 'VOTES', 'LEARNS', 'LEADS', 'BEHIND', ...details.map(([title]) => title)], ...nodeRows]),
    table([['GROUP', 'LEADER', 'TERM', 'COMMIT', 'VOTERS', 'LEARNERS', 'WHOLE'], ...groupRows]),
    ...(moving === 0 ? [] : [`replicas of ${moving} groups are being moved`]),
    ...(moves.length === 0 ? [] : [movesText(moves)]),
    ...(upgrade === undefined ? [] : [upgradeText(upgrade)]),
    ...problemsOf(nodes, groups),
    ...unreadyNodes(nodes).map((line) => `! ${line}`),
  ]
  return `${parts.join('\n\n')}\n`
}

const upgradeText = ({ message, rollbackRisks }: UpgradeSummary): string =>
  [message, ...rollbackRisks.map((risk) => `  after a rollback: ${cellText(risk, 'text', 0)}`)].join('\n')

/** The columns that appear if any node has a value. */
const NODE_DETAILS: readonly (readonly [title: string, of: (node: NodeSummary) => string | undefined])[] = [
  ['ZONE', ({ zone }) => zone],
  ['ROLES', ({ knownRoles }) => knownRoles?.join(',')],
  ['RELEASE', ({ release }) => release],
  ['COMMIT', ({ commit }) => commit],
  ['BUILD', ({ build }) => build],
  ['DRAINED', ({ drained }) => drained && `by ${drained}`],
]

/** Lists the moves that have the most left to copy. */
function movesText(moves: readonly ReplicaMove[]): string {
  const remaining = ({ copiedBytes, totalBytes = copiedBytes }: ReplicaMove): number => totalBytes - copiedBytes
  const size = (bytes: number | undefined): string => cellText(bytes, 'bytes', 0)
  const rows = moves
    .toSorted((a, b) => remaining(b) - remaining(a))
    .slice(0, MOVES_MAX)
    .map(({ group, source, target, phase, copiedBytes, totalBytes, bytesPerSecond, secondsLeft, content }) => [
      ...[group, source, target, phase].map((value) => cellText(value, 'text', 0)),
      ...[size(copiedBytes), size(totalBytes), `${size(bytesPerSecond)}/s`, cellText(secondsLeft, 'seconds', 0)],
      cellText(content, 'text', 0),
    ])
  const text = table([['MOVE', 'SOURCE', 'TARGET', 'PHASE', 'COPIED', 'SIZE', 'RATE', 'LEFT', 'CONTENT'], ...rows])
  return moves.length <= MOVES_MAX ? text : `${text}\nand ${moves.length - MOVES_MAX} more: robustmq ctl replica-moves list --all`
}

/** One line for each unreachable node, and one for the leaderless groups. */
export function problemsOf(nodes: readonly NodeSummary[], groups: readonly GroupSummary[]): readonly string[] {
  const unreachable = nodes
    .filter(({ problem }) => problem !== undefined)
    .map(
      ({ node, state, problem }) => `! node ${node} ${state === 'slow' ? 'sends heartbeats, but is slow' : 'does not answer'}: ${problem}`,
    )
  const leaderless = groups.filter(({ leader }) => leader === 0).map(({ group }) => group)
  return leaderless.length === 0
    ? unreachable
    : [...unreachable, `! no leader is known for group ${leaderless.join(', ')}: start nodes until it has a quorum`]
}

function nodeRow(summary: NodeSummary, groups: readonly GroupSummary[]): readonly string[] {
  const { node, address, programVersion, groups: own, problem } = summary
  const votes = groups.filter(({ voters }) => voters.includes(node)).length
  const learns = groups.filter(({ learners }) => learners.includes(node)).length
  const leads = groups.filter(({ leader }) => leader === node).length
  const shared = groups.filter((group) => isMember(group, node))
  const behind = shared.map(({ group, commit }) => commit - (appliedBy(summary, group) ?? 0))
  const state = problem !== undefined ? summary.state : own.some(({ term }) => term === 0) ? 'waiting' : 'up'
  const version = programVersion === 0 ? '-' : programVersion
  return [node, address, state, version, votes, learns, leads, problem === undefined ? Math.max(0, ...behind) : '-'].map(String)
}

function isMoving({ voters, learners, assigned }: GroupSummary): boolean {
  const differ = (some: readonly number[], others: readonly number[]): boolean =>
    some.length !== others.length || some.some((node) => !others.includes(node))
  return assigned !== undefined && (differ(voters, assigned.voters) || differ(learners, assigned.learners))
}

const listed = (nodes: readonly number[]): string => (nodes.length === 0 ? '-' : nodes.join(','))

/** The first row has the headings. */
const table = ([headings = [], ...rows]: readonly (readonly string[])[]): string =>
  new Table(
    headings.map((text) => ({ text, isNumber: false })),
    undefined,
  )
    .render(rows)
    .trimEnd()

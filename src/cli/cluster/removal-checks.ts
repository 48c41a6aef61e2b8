// SPDX-License-Identifier: Apache-2.0
// The safety checks of a removal. Each judges one status, and names the nodes whose silence it depends on, so that a command can wait.
import type { NodeId } from '#base/port/peer-transport'
import { appliedBy, type ClusterStatus, type GroupSummary } from './cluster-inspector.ts'
import {
  describeGroups,
  describeNodes,
  groupsWithVoteOf,
  hasQuorum,
  isLog,
  isRunning,
  logsWithoutSuccessor,
  operatorGroups,
} from './managed-groups.ts'

export interface Objection {
  readonly text: string
  /** The objection may lapse when these nodes answer. Empty if it is permanent. */
  readonly silent: readonly NodeId[]
}

/** The logs that have no quorum, and in which the node votes. A removal discards them. */
export const lostLogs = (node: NodeId, status: ClusterStatus): readonly GroupSummary[] =>
  groupsWithVoteOf(node, status).filter((log) => isLog(log) && !hasQuorum(log, status))

/** `ran` are the nodes that were up or slow at an earlier check of the same command. */
export function removalObjection(
  node: NodeId,
  status: ClusterStatus,
  losesMessages: boolean,
  ran: ReadonlySet<NodeId>,
): Objection | undefined {
  const stuck = logsWithoutSuccessor(node, status)
  if (stuck.length > 0)
    return { text: `no other engine can take the place of node ${node} in ${describeGroups(stuck)}: add an engine first`, silent: [] }
  let objection = discardObjection(node, status, losesMessages)
  if (ran.has(node) && lostLogs(node, status).length > 0)
    objection ??= {
      text: `node ${node} was running during this command, so its logs are not discarded: start it, or repeat the command if it is gone`,
      silent: [node],
    }
  for (const group of operatorGroups(status)) if (group.voters.includes(node)) objection ??= quorumObjection(node, group, status)
  return objection
}

/** Logs are discarded only with `losesMessages`, and only if they can never have a quorum without the node, which is down. */
export function discardObjection(node: NodeId, status: ClusterStatus, losesMessages: boolean): Objection | undefined {
  const lost = lostLogs(node, status)
  const slow = status.nodes.find(({ node: other, state }) => state === 'slow' && lost.some(({ voters }) => voters.includes(other)))
  if (slow !== undefined) return { text: `node ${slow.node} is slow, not down, so its logs are not lost`, silent: [slow.node] }
  // A log with three or more voters regains its quorum when the others return, whatever became of this node.
  const recoverable = lost.filter(({ voters }) => voters.length > 2 || isRunning(node, status))
  if (recoverable.length > 0) {
    const absent = [...new Set(recoverable.flatMap(({ voters }) => voters))].filter((voter) => voter !== node && !isRunning(voter, status))
    const silent = absent.length > 0 ? absent : [node]
    const advice = `start ${describeNodes(silent)} first. If that data is gone, see robustmq recover`
    return { text: `there is no quorum in ${describeGroups(recoverable)}: ${advice}`, silent }
  }
  if (lost.length === 0 || losesMessages) return undefined
  return {
    text: `node ${node} is unreachable, and without it ${describeGroups(lost)} would permanently lose quorum. Start the node and then remove it, or discard those messages with --lose-messages`,
    silent: [node],
  }
}

/** The other voters that report the group, most up to date first. */
export function successorsOf(node: NodeId, { group, voters }: GroupSummary, { nodes }: ClusterStatus): readonly NodeId[] {
  const applied = (voter: NodeId): number =>
    appliedBy(
      nodes.find((some) => some.node === voter),
      group,
    ) ?? -1
  return voters.filter((voter) => voter !== node && applied(voter) >= 0).sort((a, b) => applied(b) - applied(a))
}

/** The successors must form a quorum without the node. */
export function quorumObjection(node: NodeId, group: GroupSummary, status: ClusterStatus): Objection | undefined {
  const others = group.voters.filter((voter) => voter !== node)
  if (others.length === 0)
    return { text: `node ${node} is the only voter of group ${group.group}: add and promote another node first`, silent: [] }
  const answering = successorsOf(node, group, status)
  if (answering.length > others.length / 2) return undefined
  const silent = others.filter((voter) => !answering.includes(voter))
  return {
    text: `without node ${node}, group ${group.group} would have no quorum, since node ${silent.join(' and ')} does not answer: start it, or add and promote another node first`,
    silent,
  }
}

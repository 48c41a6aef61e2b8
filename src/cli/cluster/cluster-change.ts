// SPDX-License-Identifier: Apache-2.0
// Membership changes, applied through each Raft group's leader. Every operation is idempotent and retries transient failures until its
// timeout. A node joins as a learner, is promoted once it has caught up, and is demoted before it is removed.

import { must } from '#base/assert'
import { sleep } from '#base/async/sleep'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasAssignedId, isAssignedEngine, isBrokerNode } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { Effect } from '#contract/change/effect'
import type { Rejoin, RejoinClient } from '#contract/client/cluster/rejoin-client'
import type { MetaAdminClient } from '#contract/client/meta-admin-client'
import {
  appliedBy,
  type ClusterAccess,
  type ClusterInspector,
  type ClusterStatus,
  canHost,
  type GroupSummary,
  isMember,
  lacksRole,
  unreadyNodes,
} from './cluster-inspector.ts'
import {
  describeGroups,
  groupsStillWith,
  groupsWithout,
  groupsWithVoteOf,
  hasQuorum,
  isLog,
  isManaged,
  isReplaceable,
  isRunning,
  logsWithoutSuccessor,
  operatorGroups,
  underReplicatedGroups,
} from './managed-groups.ts'
import { rejoinObjection, remainingCatchUp } from './rejoin.ts'
import { removalEffects } from './removal-effects.ts'

export interface ChangeOptions {
  readonly timeoutMs: number
  /** Receives progress messages. */
  readonly onProgress: (line: string) => void
}

/** Deadline of one call, which has to wait for a quorum. */
const CHANGE_MS = 10_000
const PAUSE_MS = 200
/** The time allowed for a node with an empty disk to start and respond. */
const STARTUP_MS = 10_000

/** Transient errors: a leader change, another membership change in progress, or an unavailable node. */
const RETRIABLE: readonly unknown[] = [
  ERROR_CODES.notLeader,
  ERROR_CODES.conflict,
  ERROR_CODES.proposalDropped,
  ERROR_CODES.outcomeUnknown,
  ERROR_CODES.unreachable,
  ERROR_CODES.notReady,
  ERROR_CODES.stopping,
]

/** Acts on one group, and reports either what it did or what it is waiting for. */
type Step = (group: GroupSummary, status: ClusterStatus) => Promise<{ readonly done: string } | { readonly waits: string }>

export class ClusterChange {
  readonly #inspector: ClusterInspector
  readonly #access: ClusterAccess
  readonly #clock: Clock
  readonly #options: ChangeOptions
  readonly #deadlineMs: number
  #hasReachedCluster = false

  /** The timeout starts at construction. */
  constructor(inspector: ClusterInspector, access: ClusterAccess, clock: Clock, options: ChangeOptions) {
    this.#inspector = inspector
    this.#access = access
    this.#clock = clock
    this.#options = options
    this.#deadlineMs = clock.monotonic() + options.timeoutMs
  }

  /** Adds the node as a learner. Like every operation, returns the message to print. */
  async add(node: NodeId, address: string): Promise<string> {
    if (isAssignedEngine(node)) throw refused(`the cluster assigns ids such as ${node}: an engine without a node_id joins by itself`)
    const first = await this.#pollLeaders()
    const { members } = first
    const isKnown = operatorGroups(first).some((group) => isMember(group, node))
    const before = members.find((member) => member.node === node)
    const other = members.find((member) => member.node !== node && member.address === address)
    if (other !== undefined)
      throw refused(`${address} is the address of node ${other.node}: remove that node first, or correct the address`)
    if (!isKnown && (before?.programVersion ?? 0) > 0) await this.#retireDisk(node, { ...(await this.#lastRejoin(node)), phase: 'done' })
    if (before?.address !== address) {
      await this.#onAnyNode((admin) => admin.setAddress(node, address))
      this.#options.onProgress(`node ${node} is at ${address}`)
    }
    const status = await this.#addLearner(node)
    const answers = status.nodes.some((other) => other.node === node && other.problem === undefined)
    const missing = answers
      ? ''
      : ` and does not answer at ${address} yet: unless it is starting, start it with node_id = ${node} and join = true`
    return `node ${node} is a member${missing}. ${stepAfterAdd(status, node)}`
  }

  /** Promotes all nodes in one change per group. This avoids a stage with two voters, where either failure loses the quorum. */
  async promote(promoted: readonly NodeId[]): Promise<string> {
    // Such an engine needs the metadata quorum to start, so it cannot be part of that quorum.
    const engine = promoted.find(isAssignedEngine)
    if (engine !== undefined) throw refused(`node ${engine} has no meta role, and gets its votes in the logs without being promoted`)
    const before = await this.#pollLeaders()
    for (const node of promoted) {
      const missing = operatorGroups(before).filter((group) => !isMember(group, node) && canHost(before, node, group))
      if (missing.length > 0)
        throw refused(`node ${node} is not in ${describeGroups(missing)}: first, robustmq ctl cluster add ${node} HOST:PORT`)
    }
    const targets = new Map(before.groups.map(({ group, commit }) => [group, commit]))
    const status = await this.#converge(
      (now) => [...operatorGroups(now).filter((group) => pendingVoters(promoted, group, now).length > 0), ...underReplicatedGroups(now)],
      async (picked, now) => {
        const { group, leader, voters } = picked
        if (isManaged(picked, now))
          return {
            waits: `${voters.length} of ${picked.assigned?.voters.length ?? picked.votesMax} nodes vote, and the next one has not caught up`,
          }
        const learners = pendingVoters(promoted, picked, now)
        for (const node of learners) {
          const own = now.nodes.find((some) => some.node === node)
          const applied = appliedBy(own, group) ?? 0
          const target = targets.get(group) ?? 0
          if (own?.problem !== undefined) return { waits: `node ${node} does not answer: ${own.problem}` }
          if (applied < target) return { waits: `node ${node} has applied ${applied} of ${target} entries` }
        }
        await this.#admin(leader).changeMembers(group, 'promote', learners)
        return { done: `${describeNodes(learners)} ${learners.length === 1 ? 'votes' : 'vote'}` }
      },
    )
    const isEverywhere = status.groups.every(({ voters }) => promoted.every((node) => voters.includes(node)))
    const where = isEverywhere ? 'all groups' : 'the metadata'
    return `${describeNodes(promoted)} ${promoted.length === 1 ? 'votes' : 'vote'} in ${where}${stepAfterPromote(status)}`
  }

  /** `losesMessages` allows discarding logs that have no quorum without the node. */
  async remove(node: NodeId, losesMessages: boolean, onEffect?: (effect: Effect) => void): Promise<string> {
    const before = await this.#pollLeaders()
    if (!isKnownNode(node, before)) return `node ${node} is not a member: there is nothing to do`
    requireSuccessors(node, before)
    const lost = lostLogs(node, before, losesMessages)
    for (const effect of removalEffects(node, before, lost)) onEffect?.(effect)
    await this.#dropLogs(node, lost)
    await this.#demote(node)
    await this.#handOverVotes(node)
    await this.#leaveGroups(node)
    await this.#untilRemoved(node)
    // A node that is added under this id later must not start out drained.
    await this.#onAnyNode((admin) => admin.drain(node, false), node)
    await this.#onAnyNode((admin) => admin.removeAddress(node), node)
    return `node ${node} is no longer a member. Stop it if it still runs`
  }

  /** Changes nothing, and refuses what `remove` would. */
  async previewRemoval(node: NodeId, losesMessages: boolean): Promise<readonly Effect[]> {
    const status = await this.#pollLeaders()
    if (!isKnownNode(node, status)) return []
    requireSuccessors(node, status)
    const lost = lostLogs(node, status, losesMessages)
    for (const group of operatorGroups(status)) if (group.voters.includes(node)) this.#requireQuorumWithout(node, group, status)
    return removalEffects(node, status, lost)
  }

  /** Readmits a member that lost its data: removes it from all groups, retires its disk, adds it as a learner, and restores its votes (D-051). */
  async rejoin(node: NodeId, losesMessages: boolean): Promise<string> {
    const first = await this.#poll()
    const objection = rejoinObjection(node, first)
    if (objection !== undefined) throw refused(objection)
    let rejoin = await this.#lastRejoin(node)
    const isUp = first.nodes.some((other) => other.node === node && other.state !== 'down')
    const runs = isUp || (rejoin.phase === 'joining' && (await this.#comesUp(node)))
    if (runs && rejoin.phase === 'done')
      throw refused(`node ${node} is running. Rejoining discards its data: if that is what you want, stop it first`)
    const before = await this.#pollLeaders()
    // A node that stopped halfway may have lost its new disk too, so it gets another generation.
    if (!runs || rejoin.phase === 'removing') {
      await this.#dropLogs(node, lostLogs(node, before, losesMessages))
      const wasVoter = (rejoin.phase !== 'done' && rejoin.wasVoter) || operatorGroups(before).some(({ voters }) => voters.includes(node))
      await this.#saveRejoin(node, { ...rejoin, wasVoter, phase: 'removing' })
      await this.#demote(node)
      await this.#leaveGroups(node)
      rejoin = await this.#retireDisk(node, { ...rejoin, wasVoter, phase: 'joining' })
      this.#options.onProgress(`start node ${node} now, unless it restarts by itself`)
    }
    await this.#addLearner(node)
    if (rejoin.wasVoter) await this.promote([node])
    const earlier = new Map(before.groups.map((group) => [group.group, group]))
    const lack = (group: GroupSummary, now: ClusterStatus): string | undefined =>
      remainingCatchUp(group, node, earlier.get(group.group), now)
    await this.#converge(
      (now) => now.groups.filter((group) => lack(group, now) !== undefined),
      async (group, now) => ({ waits: lack(group, now) ?? '' }),
    )
    await this.#saveRejoin(node, { ...rejoin, phase: 'done' })
    return `node ${node} has rejoined and caught up`
  }

  /** Resolves once the cluster has stored the drain. */
  async startDrain(node: NodeId): Promise<string> {
    await this.#requireMember(node)
    await this.#onAnyNode((admin) => admin.drain(node, true))
    return `node ${node} is being drained: its replicas and leaderships move to other nodes, as far as those can take them`
  }

  /** Resolves once the node's leaderships and log replicas have moved, as far as other nodes can take them. */
  async drain(node: NodeId): Promise<string> {
    await this.startDrain(node)
    const status = await this.#converge(
      (now) => now.groups.filter((group) => (group.leader === node && group.voters.length > 1) || isReplaceable(node, group, now)),
      async ({ leader }) => ({
        waits: leader === node ? `node ${node} is transferring leadership` : `node ${node} votes until another one has caught up`,
      }),
    )
    const left = groupsWithVoteOf(node, status).filter(isLog).length
    const why = isRunning(node, status)
      ? 'since there is no other node to take it, or none with the disk space'
      : 'which cannot move until it runs again'
    const staying = left === 0 ? '' : `. It keeps its vote in ${left} logs, ${why}`
    return `node ${node} is drained, and leads nothing${staying}. To take it out of the cluster: robustmq ctl cluster remove ${node}; to use it again: robustmq ctl cluster drain ${node} --undo`
  }

  async undrain(node: NodeId): Promise<string> {
    await this.#requireMember(node)
    await this.#onAnyNode((admin) => admin.drain(node, false))
    return `node ${node} is back in service: replicas are rebalanced within minutes`
  }

  /** Resolves once every group has a leader, every replica has applied the current commit index, and every reachable node is ready. */
  async untilCaughtUp(): Promise<string> {
    const { groups } = await this.#pollLeaders()
    const targets = new Map(groups.map(({ group, commit }) => [group, commit]))
    const status = await this.#converge(
      (now) => now.groups.filter((group) => group.isSaidByLeader && laggingMember(group, now, targets.get(group.group) ?? 0) !== undefined),
      async (group, now) => ({ waits: `node ${laggingMember(group, now, targets.get(group.group) ?? 0)} has not caught up` }),
      (now) => [
        ...unreadyNodes(now.nodes),
        ...now.groups.filter(({ isSaidByLeader }) => !isSaidByLeader).map(missingLeader),
        ...missingAssignments(now),
      ],
    )
    return `all replicas of ${status.groups.length} groups have caught up`
  }

  async transfer(node: NodeId, only: number | undefined): Promise<string> {
    const before = await this.#pollLeaders()
    const wanted = before.groups.filter(({ group }) => only === undefined || group === only)
    if (wanted.length === 0) throw refused(`there is no group ${only}; robustmq ctl cluster status lists the groups`)
    if (!wanted.some(({ voters }) => voters.includes(node)))
      throw refused(`node ${node} does not vote in ${describeGroups(wanted)}, and can lead only where it votes`)
    const after = await this.#converge(
      ({ groups }) =>
        groups.filter(({ group, leader, voters }) => leader !== node && voters.includes(node) && (only === undefined || group === only)),
      async ({ group, leader }) => {
        await this.#admin(leader).transferLeadership(group, node)
        return { done: `node ${node} takes over from node ${leader}` }
      },
    )
    if (only !== undefined) return `node ${node} leads group ${only}`
    return `node ${node} leads all groups${after.groups.every(({ leader }) => leader === node) ? '' : ' in which it votes'}`
  }

  /** Only a refusal waits for the leaders, since a slow one may be the reason for a drain. */
  async #requireMember(node: NodeId): Promise<void> {
    const isListed = ({ groups }: ClusterStatus): boolean => groups.some((group) => isMember(group, node))
    if (!isListed(await this.#poll()) && !isListed(await this.#pollLeaders())) throw refused(`node ${node} is not a member`)
  }

  #addLearner(node: NodeId): Promise<ClusterStatus> {
    return this.#converge(
      (now) => [...operatorGroups(now).filter((group) => !isMember(group, node) && canHost(now, node, group)), ...groupsWithout(node, now)],
      async (picked, now) => {
        const { group, leader } = picked
        if (isManaged(picked, now)) return { waits: `it has not added node ${node} yet` }
        await this.#admin(leader).changeMembers(group, 'addLearner', [node])
        return { done: `node ${node} is a learner` }
      },
    )
  }

  async #dropLogs(node: NodeId, lost: readonly GroupSummary[]): Promise<void> {
    for (const { group } of lost) {
      await this.#onAnyNode((admin) => admin.dropLog(group), node)
      this.#options.onProgress(`group ${group}: discarded with its messages, except those in archives`)
    }
  }

  /** Makes the node a learner in the root group. */
  async #demote(node: NodeId): Promise<void> {
    await this.#converge(
      (status) => operatorGroups(status).filter(({ voters }) => voters.includes(node)),
      async (group, status) => {
        const successors = this.#requireQuorumWithout(node, group, status)
        if (group.leader === node) {
          await this.#admin(node).transferLeadership(group.group, successors[0] ?? 0)
          return { waits: `node ${node} is transferring leadership to node ${successors[0]}` }
        }
        await this.#admin(group.leader).changeMembers(group.group, 'addLearner', [node])
        return { done: `node ${node} is demoted to a learner` }
      },
    )
  }

  /** Waits until the node votes in no managed group. An engine keeps its votes until it is drained. */
  async #handOverVotes(node: NodeId): Promise<void> {
    if (groupsWithVoteOf(node, await this.#poll()).some(isLog)) await this.#onAnyNode((admin) => admin.drain(node, true), node)
    await this.#converge(
      (status) => groupsWithVoteOf(node, status),
      async ({ assigned }) => ({
        waits: assigned?.voters.includes(node)
          ? `node ${node} is drained, but no other node can take its vote yet; start or add an engine, or free disk space on one`
          : `node ${node} votes until another one has caught up`,
      }),
    )
  }

  async #leaveGroups(node: NodeId): Promise<void> {
    await this.#converge(
      (status) => operatorGroups(status).filter((group) => isMember(group, node)),
      async ({ group, leader }) => {
        await this.#admin(leader).changeMembers(group, 'remove', [node])
        return { done: `node ${node} is removed` }
      },
    )
  }

  async #untilRemoved(node: NodeId): Promise<void> {
    await this.#converge(
      (now) => groupsStillWith(node, now),
      async () => ({ waits: `it has not removed node ${node} yet` }),
    )
  }

  /** Starts a new generation of a node id that has left the metadata groups. */
  async #retireDisk(node: NodeId, rejoin: Rejoin): Promise<Rejoin> {
    await this.#untilRemoved(node)
    const reset = new Set<number>()
    const { groups } = await this.#converge(
      (now) => now.groups.filter((log) => isLog(log) && !reset.has(log.group) && hasQuorum(log, now)),
      async ({ group, leader }) => {
        await this.#rejoins(leader).resetReplica(group, node)
        reset.add(group)
        return { done: `node ${node} is removed` }
      },
    )
    const next = { ...rejoin, generation: rejoin.generation + 1, indexes: groups.map(({ group, commit }) => [group, commit] as const) }
    await this.#saveRejoin(node, next)
    this.#options.onProgress(`the members forget the previous disk of node ${node}`)
    return next
  }

  /** Waits briefly for a node that may be starting, and returns whether it responded. */
  async #comesUp(node: NodeId): Promise<boolean> {
    for (const endMs = this.#clock.monotonic() + STARTUP_MS; this.#clock.monotonic() < endMs; await sleep(this.#clock, PAUSE_MS))
      if (isRunning(node, await this.#poll())) return true
    return false
  }

  #lastRejoin(node: NodeId): Promise<Rejoin> {
    return this.#onAnyNode((_admin, member) => this.#rejoins(member).state(node))
  }

  #saveRejoin(node: NodeId, rejoin: Rejoin): Promise<void> {
    return this.#onAnyNode((_admin, member) => this.#rejoins(member).save(node, rejoin), node)
  }

  #rejoins(member: NodeId): RejoinClient {
    return must(this.#access.rejoin?.(member, CHANGE_MS), 'ids are reused only where nodes remember disks')
  }

  /** Fails at once if the cluster has never answered, which suggests wrong addresses. Later silence is retried until the timeout. */
  async #poll(): Promise<ClusterStatus> {
    for (;;) {
      try {
        const status = await this.#inspector.inspect()
        this.#hasReachedCluster = true
        return status
      } catch (error) {
        if (!isPlatformError(error) || !this.#hasReachedCluster || this.#clock.monotonic() >= this.#deadlineMs) throw error
      }
      await sleep(this.#clock, PAUSE_MS)
    }
  }

  /** Returns a status in which each group's membership comes from its leader, and is therefore authoritative. */
  #pollLeaders(): Promise<ClusterStatus> {
    return this.#converge(
      () => [],
      async () => ({ done: '' }),
    )
  }

  /** Polls the cluster and applies `step` to each `pending` group, until none is pending and `obstacles` is empty. */
  async #converge(
    pending: (status: ClusterStatus) => readonly GroupSummary[],
    step: Step,
    obstacles = unconfirmedGroups,
  ): Promise<ClusterStatus> {
    let waited = ''
    for (;;) {
      const status = await this.#poll()
      const groups = pending(status)
      const reasons = obstacles(status, groups)
      if (groups.length === 0 && reasons.length === 0) return status
      for (const group of groups) {
        const reason = await this.#tryStep(step, group, status)
        if (reason !== undefined) reasons.push(`group ${group.group}: ${reason}`)
      }
      if (reasons.length === 0) continue
      const [first = ''] = reasons
      if (this.#clock.monotonic() >= this.#deadlineMs) throw this.#timeoutError(reasons)
      if (first !== waited) this.#options.onProgress(`waiting, in ${reasons.length} of ${status.groups.length} groups. ${first}`)
      waited = first
      await sleep(this.#clock, PAUSE_MS)
    }
  }

  /** Returns what the group is waiting for, or undefined if the step succeeded. */
  async #tryStep(step: Step, group: GroupSummary, status: ClusterStatus): Promise<string | undefined> {
    if (group.leader === 0) return 'it has no leader'
    try {
      const outcome = await step(group, status)
      if ('waits' in outcome) return outcome.waits
      this.#options.onProgress(`group ${group.group}: ${outcome.done}`)
      return undefined
    } catch (error) {
      if (!isPlatformError(error) || !RETRIABLE.includes(error.code)) throw error
      return error.message
    }
  }

  /** Tries the call on each reachable node until one succeeds. */
  async #onAnyNode<Answer>(call: (admin: MetaAdminClient, member: NodeId) => Promise<Answer>, except: NodeId = 0): Promise<Answer> {
    for (;;) {
      const { nodes } = await this.#poll()
      const reasons: string[] = []
      for (const { node, problem } of nodes) {
        if (problem !== undefined || node === except) continue
        try {
          return await call(this.#admin(node), node)
        } catch (error) {
          if (!isPlatformError(error) || !RETRIABLE.includes(error.code)) throw error
          reasons.push(`node ${node}: ${error.message}`)
        }
      }
      if (this.#clock.monotonic() >= this.#deadlineMs) throw this.#timeoutError(reasons)
      await sleep(this.#clock, PAUSE_MS)
    }
  }

  /** Returns the other reachable voters, most up to date first. Throws if they would not form a quorum without the node. */
  #requireQuorumWithout(node: NodeId, { group, voters }: GroupSummary, { nodes }: ClusterStatus): readonly NodeId[] {
    const others = voters.filter((voter) => voter !== node)
    if (others.length === 0) throw refused(`node ${node} is the only voter of group ${group}: add and promote another node first`)
    const applied = (voter: NodeId): number =>
      appliedBy(
        nodes.find((some) => some.node === voter),
        group,
      ) ?? -1
    const answering = others.filter((voter) => applied(voter) >= 0)
    if (answering.length > others.length / 2) return answering.sort((a, b) => applied(b) - applied(a))
    const silent = others.filter((voter) => !answering.includes(voter)).join(' and ')
    throw refused(
      `without node ${node}, group ${group} would have no quorum, since node ${silent} does not answer: start it, or add and promote another node first`,
    )
  }

  #admin(node: NodeId): MetaAdminClient {
    return this.#access.admin(node, CHANGE_MS)
  }

  #timeoutError(reasons: readonly string[]): PlatformError {
    const { timeoutMs } = this.#options
    const text = `not done within ${timeoutMs / 1000} s. ${reasons.join('; ')}. Fix the cause and repeat the command; completed steps are kept`
    return new PlatformError(ERROR_CODES.outcomeUnknown, text)
  }
}

const isKnownNode = (node: NodeId, { members, groups }: ClusterStatus): boolean =>
  members.some((member) => member.node === node && member.address !== '') || groups.some((group) => isMember(group, node))

function requireSuccessors(node: NodeId, before: ClusterStatus): void {
  const stuck = logsWithoutSuccessor(node, before)
  if (stuck.length > 0) throw refused(`no other engine can take the place of node ${node} in ${describeGroups(stuck)}: add an engine first`)
}

/** The logs that can never have a quorum without the node, which is down. Throws if there are any, unless `losesMessages` is set. */
function lostLogs(node: NodeId, before: ClusterStatus, losesMessages: boolean): readonly GroupSummary[] {
  const lost = groupsWithVoteOf(node, before).filter((log) => isLog(log) && !hasQuorum(log, before))
  const slow = before.nodes.find(({ node: other, state }) => state === 'slow' && lost.some(({ voters }) => voters.includes(other)))
  if (slow !== undefined) throw refused(`node ${slow.node} is slow, not down, so its logs are not lost: try again, or stop it first`)
  // A log with three or more voters regains its quorum when the others return, whatever became of this node.
  const recoverable = lost.filter(({ voters }) => voters.length > 2 || isRunning(node, before))
  if (recoverable.length > 0) throw absentVotersError(node, recoverable, before)
  if (lost.length > 0 && !losesMessages) throw quorumLossError(node, lost)
  return lost
}

/** Finds a member that is unreachable or has not applied `index`. Broker-only nodes are ignored. */
function laggingMember({ group, voters, learners }: GroupSummary, { nodes }: ClusterStatus, index: number): NodeId | undefined {
  const applied = (member: NodeId): number =>
    appliedBy(
      nodes.find(({ node }) => node === member),
      group,
    ) ?? -1
  return [...voters, ...learners].find((member) => !isBrokerNode(member) && applied(member) < index)
}

/** The nodes that still need to be promoted in the group. */
const pendingVoters = (nodes: readonly NodeId[], group: GroupSummary, status: ClusterStatus): readonly NodeId[] =>
  nodes.filter((node) => !group.voters.includes(node) && canHost(status, node, group))

/** Reasons to wait for groups that look finished, but whose leader has not confirmed their state. */
function unconfirmedGroups(status: ClusterStatus, left: readonly GroupSummary[]): string[] {
  const { groups } = status
  if (groups.length === 0) return ['the nodes that answer know no group yet']
  const pending = new Set(left)
  // Logs without a quorum are not waited for.
  const silent = groups.filter((group) => !group.isSaidByLeader && !pending.has(group) && (!isLog(group) || hasQuorum(group, status)))
  return [...silent.map(missingLeader), ...missingAssignments(status)]
}

const missingAssignments = (status: ClusterStatus): readonly string[] =>
  status.groups.every(({ assigned }) => assigned === undefined) ? ['the placement of the groups is not known yet'] : []

const missingLeader = ({ group, leader }: GroupSummary): string =>
  `group ${group}: ${leader === 0 ? 'it has no leader' : `node ${leader}, its leader, has not answered`}`

/** The error for logs whose acknowledged messages may exist only on the unreachable node. */
const quorumLossError = (node: NodeId, lost: readonly GroupSummary[]): PlatformError =>
  refused(
    `node ${node} is unreachable, and without it ${describeGroups(lost)} would permanently lose quorum. Start the node and then remove it, or discard those messages with --lose-messages`,
  )

/** The error for logs that lack a quorum because nodes other than `node` are down. */
function absentVotersError(node: NodeId, logs: readonly GroupSummary[], status: ClusterStatus): PlatformError {
  const absent = [...new Set(logs.flatMap(({ voters }) => voters))].filter((voter) => voter !== node && !isRunning(voter, status))
  const needed = describeNodes(absent.length > 0 ? absent : [node])
  return refused(`there is no quorum in ${describeGroups(logs)}: start ${needed} first. If that data is gone, see robustmq recover`)
}

const refused = (text: string): PlatformError => new PlatformError(ERROR_CODES.invalid, text)

const PROMOTE = 'robustmq ctl cluster promote'

/** 'node 2', 'nodes 2 and 3', 'nodes 2, 3 and 4' */
function describeNodes(nodes: readonly NodeId[]): string {
  const last = nodes.at(-1)
  return nodes.length === 1 ? `node ${last}` : `nodes ${nodes.slice(0, -1).join(', ')} and ${last}`
}

/** Looks only at the root metadata group, because commands change all metadata groups alike. */
function stepAfterAdd(status: ClusterStatus, added: NodeId): string {
  if (lacksRole(status, added, 'meta')) return 'It gets its votes in the logs without being promoted'
  const [metadata] = status.groups
  const { voters = [] } = metadata ?? {}
  const learners = (metadata?.learners ?? []).filter((node) => !lacksRole(status, node, 'meta') && !hasAssignedId(node))
  if (learners.length === 0) return 'It is already a voter'
  if (learners.length > 1 || voters.length % 2 === 0)
    return `To promote ${learners.length === 1 ? 'it' : `${describeNodes(learners)} in one change`}: ${PROMOTE} ${learners.join(' ')}`
  if (voters.length === 1)
    return `Add a third node first, because two voters tolerate no failure. Then promote both in one change: ${PROMOTE} ${learners[0]} NODE`
  return `It works as a learner. Promoting it (${PROMOTE} ${learners[0]}) improves fault tolerance only together with one more node`
}

/** Returns '' if no further step is needed. */
function stepAfterPromote({ groups: [metadata] }: ClusterStatus): string {
  return metadata?.voters.length === 2 ? '. When either of the two voters stops, so does the cluster: add a third node, and promote it' : ''
}

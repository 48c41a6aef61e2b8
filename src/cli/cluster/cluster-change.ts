// SPDX-License-Identifier: Apache-2.0
// Membership changes, applied through each Raft group's leader. Every operation is idempotent and retries transient failures until its
// timeout. A node joins as a learner, is promoted once it has caught up, and is demoted before it is removed.
//
// One status cannot tell a dead node from one that stalls or restarts. A refusal that depends on a silent node is therefore final only
// once that node has stayed down for a while.

import { must } from '#base/assert'
import { sleep } from '#base/async/sleep'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasAssignedId, isAssignedEngine, isBrokerNode } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { Effect } from '#contract/change/effect'
import { type MemoryContents, memoryLossEffects, UNKNOWN_MEMORY_CONTENTS } from '#contract/change/memory-contents'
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
  describeNodes,
  groupsStillWith,
  groupsToLeave,
  groupsWithout,
  groupsWithVoteOf,
  hasQuorum,
  isLog,
  isManaged,
  isNeededToMove,
  isReplaceable,
  isRunning,
  operatorGroups,
  underReplicatedGroups,
  unpromotedVoter,
} from './managed-groups.ts'
import { rejoinObjection, remainingCatchUp } from './rejoin.ts'
import { discardObjection, lostLogs, type Objection, quorumObjection, removalObjection, successorsOf } from './removal-checks.ts'
import { removalEffects } from './removal-effects.ts'

export interface ChangeOptions {
  readonly timeoutMs: number
  /** Whether the timeout starts again whenever a group completes a stage of the change. */
  readonly renewsTimeout?: boolean
  /** Receives progress messages. */
  readonly onProgress: (line: string) => void
}

/** Deadline of one call, which has to wait for a quorum. */
const CHANGE_MS = 10_000
const PAUSE_MS = 200
/** The time allowed for a node with an empty disk to start and respond. */
const STARTUP_MS = 10_000
/** The time allowed for a node that is down to restart, or to end a stall. Below the default wait of the admin API. */
const RETURN_MS = 15_000
const REASONS_SHOWN = 5

/** Final for other callers, but here the next poll resolves them: a concurrent change, a replica that has moved, an unknown outcome. */
const OUTDATED: readonly unknown[] = [ERROR_CODES.conflict, ERROR_CODES.notFound, ERROR_CODES.sessionExpired]

const isTransient = (error: unknown): error is PlatformError =>
  isPlatformError(error) && (error.code.retry !== 'never' || OUTDATED.includes(error.code))

/** Acts on one group, and reports either what it did or what it is waiting for. */
type Step = (group: GroupSummary, status: ClusterStatus) => Promise<{ readonly done: string } | { readonly waits: string }>

export class ClusterChange {
  readonly #inspector: ClusterInspector
  readonly #access: ClusterAccess
  readonly #clock: Clock
  readonly #options: ChangeOptions
  #deadlineMs: number
  /** When each node was last up or slow, or else first seen down. */
  readonly #downSinceMs = new Map<NodeId, number>()
  #expectsCluster = false
  #lastWait = ''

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
    const before = await this.#untilRemovable(node, losesMessages, RETURN_MS)
    if (before === undefined) return `node ${node} is not a member: there is nothing to do`
    for (const effect of await this.#removalEffects(node, before)) onEffect?.(effect)
    await this.#dropLogs(node, lostLogs(node, before))
    await this.#handOverVotes(node, await this.#demote(node))
    await this.#leaveGroups(node)
    await this.#untilRemoved(node)
    // A node that is added under this id later must not start out drained.
    await this.#onAnyNode((admin) => admin.drain(node, false), node)
    await this.#onAnyNode((admin) => admin.removeAddress(node), node)
    return `node ${node} is no longer a member. Stop it if it still runs`
  }

  /** Changes nothing, and refuses what `remove` would. It waits for slow nodes, but not for those that are down. */
  async previewRemoval(node: NodeId, losesMessages: boolean): Promise<readonly Effect[]> {
    const status = await this.#untilRemovable(node, losesMessages, 0)
    return status === undefined ? [] : await this.#removalEffects(node, status)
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
      // This does not wait, because the node must not be rejoined if it returns with its data.
      const unsafe = discardObjection(node, before, losesMessages)
      if (unsafe !== undefined) throw refused(unsafe.text)
      await this.#dropLogs(node, lostLogs(node, before))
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
    const status = await this.#storeDrain(node)
    return `node ${node} is being drained: its replicas and leaderships move to other nodes, as far as those can take them${await this.#memoryWarning(node, status)}`
  }

  /** Resolves once the node's leaderships and log replicas have moved, as far as other nodes can take them. */
  async drain(node: NodeId): Promise<string> {
    await this.#storeDrain(node)
    const status = await this.#converge(
      (now) => now.groups.filter((group) => (group.leader === node && group.voters.length > 1) || isReplaceable(node, group, now)),
      async ({ leader }) => ({
        waits: leader === node ? `node ${node} is transferring leadership` : `node ${node} votes until another one has caught up`,
      }),
      (now, pending) => [...this.#stalledMoves(node, now), ...unconfirmedGroups(now, pending)],
    )
    const left = groupsWithVoteOf(node, status).filter(isLog).length
    const why = isRunning(node, status)
      ? 'since there is no other node to take it, or none with the disk space'
      : 'which cannot move until it runs again'
    const staying = left === 0 ? '' : `. It keeps its vote in ${left} logs, ${why}`
    return `node ${node} is drained, and leads nothing${staying}${await this.#memoryWarning(node, status)}. To take it out of the cluster: robustmq ctl cluster remove ${node}; to use it again: robustmq ctl cluster drain ${node} --undo`
  }

  async undrain(node: NodeId): Promise<string> {
    await this.#requireMember(node)
    await this.#onAnyNode((admin) => admin.drain(node, false))
    return `node ${node} is back in service: replicas are rebalanced within minutes`
  }

  /**
   * Resolves once every group has a leader and its assigned voters, every replica has applied the current commit index, and every
   * reachable node is ready.
   */
  async untilCaughtUp(): Promise<string> {
    const { groups } = await this.#pollLeaders()
    const targets = new Map(groups.map(({ group, commit }) => [group, commit]))
    const lack = (group: GroupSummary, now: ClusterStatus): string | undefined => {
      const lagging = laggingMember(group, now, targets.get(group.group) ?? 0)
      if (lagging !== undefined) return `node ${lagging} has not caught up`
      const unpromoted = unpromotedVoter(group, now)
      return unpromoted === undefined ? undefined : `node ${unpromoted} does not vote yet`
    }
    const status = await this.#converge(
      (now) => now.groups.filter((group) => group.isSaidByLeader && lack(group, now) !== undefined),
      async (group, now) => ({ waits: lack(group, now) ?? '' }),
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
  async #requireMember(node: NodeId): Promise<ClusterStatus> {
    const isListed = ({ groups }: ClusterStatus): boolean => groups.some((group) => isMember(group, node))
    const status = await this.#poll()
    if (!isListed(status) && !isListed(await this.#pollLeaders())) throw refused(`node ${node} is not a member`)
    return status
  }

  async #storeDrain(node: NodeId): Promise<ClusterStatus> {
    const status = await this.#requireMember(node)
    await this.#onAnyNode((admin) => admin.drain(node, true))
    return status
  }

  async #removalEffects(node: NodeId, status: ClusterStatus): Promise<readonly Effect[]> {
    const memory = await this.#memoryContents(node, status)
    return [...removalEffects(node, status, lostLogs(node, status)), ...(memory ? memoryLossEffects(`node ${node}`, memory) : [])]
  }

  /** A drain loses nothing, but an operator who stops the node afterwards may expect that everything has moved. */
  async #memoryWarning(node: NodeId, status: ClusterStatus): Promise<string> {
    const { queueMessages = 0, partitionRecords = 0 } = (await this.#memoryContents(node, status)) ?? {}
    const count = queueMessages + partitionRecords
    return count === 0
      ? ''
      : `. Its memory queues and Kafka memory partitions do not move, and lose their messages (now ${count}) when it stops`
  }

  /** Undefined for a node that is down, which has lost its memory already. */
  async #memoryContents(node: NodeId, status: ClusterStatus): Promise<MemoryContents | undefined> {
    if (isDown(node, status)) return undefined
    if (!isRunning(node, status)) return UNKNOWN_MEMORY_CONTENTS
    return (await this.#admin(node).memoryContents(node).catch(ignoreFailure)) ?? UNKNOWN_MEMORY_CONTENTS
  }

  /** Reasons to wait for replicas that may stay on a drained node only because some node is silent. */
  #stalledMoves(node: NodeId, status: ClusterStatus): readonly string[] {
    const silent = status.nodes.filter((other) => other.problem !== undefined && this.#mayReturn(other.node, status))
    return (silent.length === 0 ? [] : groupsToLeave(node, status)).flatMap((group) => {
      const absent = silent.find((other) => isNeededToMove(other, group, status))
      return absent === undefined ? [] : [`group ${group.group}: node ${absent.node} does not answer`]
    })
  }

  /** Resolves with a status that passes the safety checks, or with undefined if the node is not a member. */
  async #untilRemovable(node: NodeId, losesMessages: boolean, returnMs: number): Promise<ClusterStatus | undefined> {
    const ran = new Set<NodeId>()
    for (;;) {
      const status = await this.#pollLeaders()
      if (!isKnownNode(node, status)) return undefined
      const objection = removalObjection(node, status, losesMessages, ran)
      if (objection === undefined) return status
      for (const other of status.nodes) if (other.state !== 'down') ran.add(other.node)
      this.#refuseIfFinal(objection, status, returnMs)
      await this.#wait([objection.text], `waiting for ${describeNodes(objection.silent)} to answer: ${objection.text}`)
    }
  }

  #refuseIfFinal({ text, silent }: Objection, status: ClusterStatus, returnMs = RETURN_MS): void {
    if (!silent.some((node) => this.#mayReturn(node, status, returnMs))) throw refused(text)
  }

  /** Whether a node that has not reported is worth waiting for: it is slow or starting, or has not been down for long. */
  #mayReturn(node: NodeId, status: ClusterStatus, returnMs = RETURN_MS): boolean {
    const untilMs = Math.min((this.#downSinceMs.get(node) ?? Number.NEGATIVE_INFINITY) + returnMs, this.#deadlineMs)
    return !isDown(node, status) || this.#clock.monotonic() < untilMs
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
      await this.#dropLog(node, group)
      this.#options.onProgress(`group ${group}: discarded with its messages, except those in archives`)
    }
  }

  /** A node refuses to drop a log that is gone. After a failed attempt, which may have succeeded, the status decides instead. */
  async #dropLog(node: NodeId, log: number): Promise<void> {
    let attempts = 0
    const refusal = await this.#onAnyNode(async (admin) => {
      attempts++
      try {
        await admin.dropLog(log)
        return undefined
      } catch (error) {
        if (attempts === 1 || !isPlatformError(error, ERROR_CODES.invalid)) throw error
        return error.message
      }
    }, node)
    if (refusal === undefined) return
    while ((await this.#pollLeaders()).groups.some(({ group }) => group === log)) await this.#wait([refusal])
  }

  /** Makes the node a learner in the root group. */
  #demote(node: NodeId): Promise<ClusterStatus> {
    return this.#converge(
      (status) => operatorGroups(status).filter(({ voters }) => voters.includes(node)),
      async (group, status) => {
        const objection = quorumObjection(node, group, status)
        if (objection !== undefined) {
          this.#refuseIfFinal(objection, status)
          return { waits: objection.text }
        }
        const successors = successorsOf(node, group, status)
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
  async #handOverVotes(node: NodeId, confirmed: ClusterStatus): Promise<void> {
    if (groupsWithVoteOf(node, confirmed).some(isLog)) await this.#onAnyNode((admin) => admin.drain(node, true), node)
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

  /** Fails at once if every node has only ever refused, which suggests wrong addresses. Other silence is retried until the timeout. */
  async #poll(): Promise<ClusterStatus> {
    for (;;) {
      try {
        const status = await this.#inspector.inspect(1)
        this.#expectsCluster = true
        for (const { node, state } of status.nodes)
          if (state !== 'down' || !this.#downSinceMs.has(node)) this.#downSinceMs.set(node, this.#clock.monotonic())
        return status
      } catch (error) {
        if (!isPlatformError(error)) throw error
        this.#expectsCluster ||= error.detail['mayBeBusy'] === true
        if (!this.#expectsCluster || this.#isLate) throw error
        await this.#wait([error.message], 'waiting: no node of the cluster answers')
      }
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
    const completed = new Set<number>()
    let previous: readonly GroupSummary[] = []
    for (;;) {
      const status = await this.#poll()
      const groups = pending(status)
      const stillPending = new Set(groups.map(({ group }) => group))
      // Each group counts once, so that one which keeps relapsing cannot postpone the timeout indefinitely.
      for (const { group } of previous.filter(({ group }) => !stillPending.has(group) && !completed.has(group))) {
        completed.add(group)
        if (this.#options.renewsTimeout === true) this.#deadlineMs = this.#clock.monotonic() + this.#options.timeoutMs
      }
      previous = groups
      const reasons = obstacles(status, groups)
      if (groups.length === 0 && reasons.length === 0) return status
      for (const group of groups) {
        const reason = await this.#tryStep(step, group, status)
        if (reason !== undefined) reasons.push(`group ${group.group}: ${reason}`)
      }
      if (reasons.length === 0) continue
      await this.#wait(reasons, `waiting, in ${reasons.length} of ${status.groups.length} groups. ${reasons[0]}`, reasons[0])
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
      if (!isTransient(error)) throw error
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
          if (!isTransient(error)) throw error
          reasons.push(`node ${node}: ${error.message}`)
        }
        if (this.#isLate) break
      }
      await this.#wait(reasons.length > 0 ? reasons : ['no other node answers'])
    }
  }

  get #isLate(): boolean {
    return this.#clock.monotonic() >= this.#deadlineMs
  }

  /** Pauses before the next attempt, or throws after the timeout. Reports `line` whenever `cause` changes. */
  async #wait(reasons: readonly string[], line = `waiting: ${reasons[0]}`, cause = line): Promise<void> {
    if (this.#isLate) throw this.#timeoutError(reasons)
    if (cause !== this.#lastWait) this.#options.onProgress(line)
    this.#lastWait = cause
    await sleep(this.#clock, PAUSE_MS)
  }

  #admin(node: NodeId): MetaAdminClient {
    return this.#access.admin(node, CHANGE_MS)
  }

  #timeoutError(reasons: readonly string[]): PlatformError {
    const { timeoutMs, renewsTimeout } = this.#options
    const limit = `${timeoutMs / 1000} s${renewsTimeout === true ? ' of the last progress' : ''}`
    const omitted = reasons.length > REASONS_SHOWN ? `; and ${reasons.length - REASONS_SHOWN} more` : ''
    const causes = reasons.slice(0, REASONS_SHOWN).join('; ') + omitted
    const text = `not done within ${limit}. ${causes}. Fix the cause and repeat the command; completed steps are kept`
    return new PlatformError(ERROR_CODES.outcomeUnknown, text)
  }
}

const isKnownNode = (node: NodeId, { members, groups }: ClusterStatus): boolean =>
  members.some((member) => member.node === node && member.address !== '') || groups.some((group) => isMember(group, node))

const isDown = (node: NodeId, { nodes }: ClusterStatus): boolean => !nodes.some((other) => other.node === node && other.state !== 'down')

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

const refused = (text: string): PlatformError => new PlatformError(ERROR_CODES.invalid, text)

const PROMOTE = 'robustmq ctl cluster promote'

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

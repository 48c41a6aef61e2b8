// SPDX-License-Identifier: Apache-2.0
// Ticks the replicated groups of a node, except the quiescent ones (D-1062).
//
// An idle leader would send the same heartbeat on every tick. Instead it registers that message once as a standing heartbeat, and one
// heartbeat per node pair confirms all of them. A follower steps the standing heartbeat like any other, and then stops its election
// timer until the heartbeat is withdrawn or the leader's node falls silent.
//
// Quiescence only suspends ticks. Messages and requests are handled as always, and each wakes the group, whose next tick decides again.
// No commit, vote or read relies on a node heartbeat, so a wrong verdict about a node can only cost availability.
import type { GroupId, NodeId } from '../../core/message.ts'
import type { NodeMessage, StandingHeartbeat } from '../../wire/peer-message.ts'
import { HeartbeatReceiver } from './heartbeat-receiver.ts'
import { HeartbeatSender } from './heartbeat-sender.ts'

/** A group as its ticker sees it. */
export interface TickedGroup {
  readonly id: GroupId
  /** The other members. */
  readonly peers: readonly NodeId[]
  /** The replica leads, has nothing pending, and has applied nothing since its last tick. */
  readonly isIdleLeader: boolean
  tick(): void
  /** Quiesces an idle leader if the members that are up form a quorum and have its whole log. Returns the heartbeat for them. */
  quiesceLeader(down: readonly NodeId[]): StandingHeartbeat | undefined
  /** Steps a standing heartbeat. Returns whether the replica follows its sender and has quiesced. */
  quiesceFollower(leader: NodeId, heartbeat: StandingHeartbeat): boolean
  /** Nothing has arrived from `leader` for an election timeout. */
  leaderSilent(leader: NodeId): void
}

export interface GroupTickerOptions<Group> {
  readonly electionTicks: number
  readonly group: (id: GroupId) => Group | undefined
  /** The few initial groups never skip a tick while they are awake. */
  readonly isInitial: (id: GroupId) => boolean
  readonly send: (to: NodeId, message: NodeMessage) => void
  /** Sends with the next frame to that node, which leaves with the next tick at the latest. */
  readonly sendByTick: (to: NodeId, message: NodeMessage) => void
  /** Returns a random positive integer. */
  readonly newSession: () => number
}

/**
 * Thousands of groups are awake after a failover. Beyond this many they take turns, which stretches
 * their timers. A leader still sends HEARTBEATS_PER_TIMEOUT_MIN, because its followers may be ticked at the full rate.
 */
const GROUPS_PER_TICK = 256
const HEARTBEATS_PER_TIMEOUT_MIN = 2.5

export class GroupTicker<Group extends TickedGroup> {
  /** The groups that this node leads never quiesce if their id is lower. */
  firstQuiescentGroup: GroupId = Number.POSITIVE_INFINITY
  readonly #options: GroupTickerOptions<Group>
  readonly #awake = new Set<Group>()
  readonly #senders = new Map<NodeId, HeartbeatSender>()
  readonly #receivers = new Map<NodeId, HeartbeatReceiver>()
  #tickCount = 0

  constructor(options: GroupTickerOptions<Group>) {
    this.#options = options
  }

  /** The groups that are not quiescent. */
  get awake(): ReadonlySet<Group> {
    return this.#awake
  }

  readonly wake = (id: GroupId): void => {
    const group = this.#options.group(id)
    if (group !== undefined) this.#awake.add(group)
  }

  remove(group: Group): void {
    this.#awake.delete(group)
    for (const sender of this.#senders.values()) sender.delete(group.id)
    // The heartbeats name entries that a later, empty replica never acknowledged.
    for (const { heartbeats } of this.#receivers.values()) heartbeats.delete(group.id)
  }

  tick(): void {
    this.#tickCount++
    for (const [node, receiver] of this.#receivers) if (++receiver.silentTicks >= this.#options.electionTicks) this.#dropReceiver(node)
    this.#tickGroups()
    for (const [node, sender] of this.#senders) {
      if (sender.isUnused) this.#senders.delete(node)
      else this.#updateSender(node, () => this.#options.send(node, sender.tick()))
    }
  }

  onMessage(from: NodeId, message: NodeMessage): void {
    if (message.kind === 'nodeHeartbeatResponse') {
      this.#updateSender(from, (sender) => sender.onResponse(message))
      return
    }
    const known = this.#receivers.get(from)
    const receiver = known ?? new HeartbeatReceiver(this.wake)
    this.#receivers.set(from, receiver)
    const response = receiver.receive(message)
    const isRoutine = known !== undefined && response.version === message.base
    this.#options[isRoutine ? 'sendByTick' : 'send'](from, response)
  }

  /** The node's process has exited. */
  onGone(node: NodeId): void {
    this.#dropReceiver(node)
    this.#updateSender(node, (sender) => sender.markDown())
  }

  #tickGroups(): void {
    const turnsMax = Math.max(1, Math.floor(this.#options.electionTicks / HEARTBEATS_PER_TIMEOUT_MIN))
    const turns = Math.min(turnsMax, Math.ceil(this.#awake.size / GROUPS_PER_TICK))
    for (const group of [...this.#awake]) {
      if ((group.id + this.#tickCount) % turns !== 0 && !this.#options.isInitial(group.id)) continue
      const isIdleLeader = group.id >= this.firstQuiescentGroup && group.isIdleLeader
      if ((isIdleLeader && this.#quiesceLeader(group)) || this.#quiesceFollower(group)) this.#awake.delete(group)
      else group.tick()
    }
  }

  #quiesceLeader(group: TickedGroup): boolean {
    const { id, peers } = group
    const states = peers.map((node) => this.#senderTo(node).isUp)
    const heartbeat = states.includes(undefined) ? undefined : group.quiesceLeader(peers.filter((_, at) => !states[at]))
    if (heartbeat === undefined) return false
    for (const [node, sender] of this.#senders) if (peers.includes(node)) sender.set(id, sender.isUp ? heartbeat : undefined)
    return true
  }

  /** The group is no quiescent leader, so its own standing heartbeats are withdrawn first. */
  #quiesceFollower(group: TickedGroup): boolean {
    for (const sender of this.#senders.values()) sender.delete(group.id)
    for (const [node, { heartbeats }] of this.#receivers) {
      const heartbeat = heartbeats.get(group.id)
      if (heartbeat !== undefined && group.quiesceFollower(node, heartbeat)) return true
    }
    return false
  }

  #senderTo(node: NodeId): HeartbeatSender {
    const sender = this.#senders.get(node) ?? new HeartbeatSender(this.#options.newSession(), this.#options.electionTicks)
    this.#senders.set(node, sender)
    return sender
  }

  /** Wakes the sender's groups if the peer has gone down or come up: they may have lost their quorum, or owe it entries. */
  #updateSender(node: NodeId, update: (sender: HeartbeatSender) => void): void {
    const sender = this.#senders.get(node)
    if (sender === undefined) return
    const wasUp = sender.isUp
    update(sender)
    if (sender.isUp !== wasUp) for (const id of sender.groups) this.wake(id)
  }

  #dropReceiver(node: NodeId): void {
    for (const id of this.#receivers.get(node)?.heartbeats.keys() ?? []) {
      this.#options.group(id)?.leaderSilent(node)
      this.wake(id)
    }
    this.#receivers.delete(node)
  }
}

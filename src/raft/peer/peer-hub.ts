// SPDX-License-Identifier: Apache-2.0
// Where the groups of this node meet the other nodes: what they send leaves at the end of each job in one frame for each peer and class of traffic,
// and what arrives goes to its group.
import { messageOf } from '#base/error'
import { soon } from '#base/pace/soon'
import type { Clock } from '#base/port/clock'
import type { Disk } from '#base/port/disk'
import type { Logger } from '#base/port/logger'
import type { PeerTransport, TransportHandler } from '#base/port/peer-transport'
import type { GroupId, LogStart, NodeId } from '../core/message.ts'
import { refuseLostLog } from '../member/amnesia.ts'
import type { StateMachine } from '../state-machine.ts'
import { decodeFrame } from '../wire/message-codec.ts'
import type { PeerMessage } from '../wire/peer-message.ts'
import { CatchUpPace } from './catch-up-pace.ts'
import type { PeerLink } from './group-peers.ts'
import { type FollowerRoom, Intake } from './intake.ts'
import { Outbox } from './outbox.ts'
import { SnapshotExchange, type SnapshotGroup } from './snapshot-exchange.ts'

/** A group as the hub sees it. */
export interface PeerGroup extends SnapshotGroup {
  onMessage(from: NodeId, message: PeerMessage): void
  unreachable(node: NodeId): void
  /** Its process has ended. */
  gone(node: NodeId): void
  /** Gives everything that may leave now to its link. */
  emit(): void
}

export interface PeerHubPorts {
  readonly nodeId: NodeId
  readonly transport: PeerTransport
  readonly clock: Clock
  readonly disk: Disk
  readonly logger: Logger
  /** Without it all that comes is stored. */
  readonly room?: FollowerRoom | undefined
}

/** Groups of which early requests are kept. */
const EARLY_GROUPS_MAX = 10_000

export class PeerHub implements TransportHandler {
  readonly pace: CatchUpPace
  readonly #ports: PeerHubPorts
  readonly #outbox: Outbox
  readonly #snapshots: SnapshotExchange
  readonly #intake: Intake | undefined
  readonly #groups = new Map<GroupId, PeerGroup>()
  /** Snapshots that a crash has kept from being installed, of groups that were not there when the node started. */
  readonly #unfinished = new Set<GroupId>()
  /** Requests for a vote in groups that this node does not have yet: others may be sooner by a moment. The last one of each node. */
  readonly #early = new Map<GroupId, Map<NodeId, PeerMessage>>()
  #dirty = new Set<PeerGroup>()
  #scheduled = false
  #started = false

  constructor(ports: PeerHubPorts) {
    this.#ports = ports
    this.#outbox = new Outbox(ports.transport, ports.clock)
    this.pace = new CatchUpPace(ports.clock)
    this.#intake = ports.room && new Intake(ports.clock, ports.logger, ports.room)
    this.#snapshots = new SnapshotExchange({ ...ports, pace: this.pace }, (id) => this.#groups.get(id), this.#intake)
  }

  /** A group that is added while others run must have been restored. */
  add(group: PeerGroup): void {
    this.#groups.set(group.id, group)
    const early = this.#early.get(group.id)
    this.#early.delete(group.id)
    if (early !== undefined) for (const [from, message] of early) group.onMessage(from, message)
  }

  remove(id: GroupId): void {
    this.#groups.delete(id)
    this.#intake?.forget(id)
  }

  /** The way to the peers for a group that is added before it is used. */
  link(id: GroupId, machine: StateMachine): PeerLink {
    return {
      schedule: () => {
        const group = this.#groups.get(id)
        if (group !== undefined) this.#dirty.add(group)
        this.#schedule()
      },
      send: (to, message) => {
        this.#outbox.push(to, message)
        this.#schedule()
      },
      sendSoon: (to, message) => {
        if (!this.#started) return
        this.#outbox.hold(to, message)
        this.#schedule()
      },
      pace: (piece) => {
        const group = this.#groups.get(id)
        // The group may be removed while the piece waits.
        if (group !== undefined) this.pace.add({ ...piece, send: () => void (this.#groups.get(id) === group && piece.send()) })
      },
      sendSnapshot: (to, conf) => {
        const group = this.#groups.get(id)
        if (group !== undefined) this.#snapshots.send(group, to, conf)
      },
      install: () => this.#snapshots.install(id, machine),
      installed: () => this.#snapshots.installed(id),
    }
  }

  /**
   * Finishes the installations that a crash has broken off. Resolves with where the logs of those groups must begin; rejects with dataDamaged on a node
   * that must not meet the others any more (R46).
   */
  async recover(machineOf: (id: GroupId) => StateMachine | undefined): Promise<ReadonlyMap<GroupId, LogStart>> {
    await refuseLostLog(this.#ports.disk, this.#ports.nodeId)
    const starts = new Map<GroupId, LogStart>()
    for (const id of await this.#snapshots.open()) {
      const machine = machineOf(id)
      if (machine === undefined) this.#unfinished.add(id)
      else starts.set(id, await this.#snapshots.installAgain(id, machine))
    }
    return starts
  }

  /** The same for a group that is added later. Undefined when there is nothing to finish. */
  async recoverLate(id: GroupId, machine: StateMachine): Promise<LogStart | undefined> {
    return this.#unfinished.delete(id) ? await this.#snapshots.installAgain(id, machine) : undefined
  }

  /** The log of the group begins where its snapshot ends. */
  recovered(id: GroupId): Promise<void> {
    return this.#snapshots.installed(id)
  }

  async start(): Promise<void> {
    this.#started = true
    await this.#ports.transport.start(this)
    this.#schedule()
  }

  stop(): Promise<void> {
    this.#started = false
    this.#outbox.stop()
    this.pace.stop()
    return this.#ports.transport.stop()
  }

  onFrame(from: NodeId, frame: Buffer): void {
    for (const message of decodeFrame(frame, from, this.#ports.nodeId)) {
      const group = this.#groups.get(message.group)
      const request = message.kind === 'consensus' ? message.message : undefined
      if (group === undefined) {
        if (request?.kind === 'voteRequest') this.#keep(from, message)
      } else if (request?.kind !== 'appendRequest' || this.#intake?.admits(group.id, request) !== false) group.onMessage(from, message)
    }
  }

  onUnreachable(node: NodeId): void {
    for (const group of this.#groups.values()) group.unreachable(node)
  }

  onGone(node: NodeId): void {
    for (const group of this.#groups.values()) group.gone(node)
  }

  async onSnapshot(from: NodeId, header: Buffer, chunks: AsyncIterable<Buffer>): Promise<void> {
    try {
      await this.#snapshots.receive(from, header, chunks)
    } catch (error) {
      this.#ports.logger.log('info', 'did not take a snapshot', { from, reason: messageOf(error) })
      throw error
    }
  }

  #keep(from: NodeId, message: PeerMessage): void {
    let ofGroup = this.#early.get(message.group)
    if (ofGroup === undefined) {
      ofGroup = new Map()
      this.#early.set(message.group, ofGroup)
      for (const oldest of this.#early.keys()) {
        if (this.#early.size <= EARLY_GROUPS_MAX) break
        this.#early.delete(oldest)
      }
    }
    ofGroup.set(from, message)
  }

  #schedule(): void {
    if (this.#scheduled || !this.#started) return
    this.#scheduled = true
    soon(this.#flush)
  }

  readonly #flush = (): void => {
    this.#scheduled = false
    if (!this.#started) return
    const dirty = this.#dirty
    this.#dirty = new Set()
    for (const group of dirty) group.emit()
    this.#outbox.flush()
  }
}

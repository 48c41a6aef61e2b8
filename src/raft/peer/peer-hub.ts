// SPDX-License-Identifier: Apache-2.0
// Multiplexes all groups of this node over the peer transport: batches their output at the end of each job, and routes incoming
// messages.

import { soon } from '#base/async/soon'
import { messageOf } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Disk } from '#base/port/disk'
import type { Logger } from '#base/port/logger'
import type { PeerTransport, TransportHandler } from '#base/port/peer-transport'
import type { Probe } from '#base/port/probe'
import type { Random } from '#base/port/random'
import type { ConfState, GroupId, LogStart, NodeId } from '../core/message.ts'
import { type DiskHealth, HEALTHY_DISK } from '../disk/disk-monitor.ts'
import { refuseLostLog } from '../member/lost-log-marker.ts'
import type { StateMachine } from '../state-machine.ts'
import { decodeFrame } from '../wire/message-codec.ts'
import { type FrameMessage, isDiskMessage, isNodeMessage, type PeerMessage } from '../wire/peer-message.ts'
import { CatchUpThrottle } from './catch-up-throttle.ts'
import { DiskAdmission, type DiskQuota } from './disk-admission.ts'
import type { PeerLink } from './group-peers.ts'
import { Outbox } from './outbox.ts'
import { PeerDisks } from './peer-disks.ts'
import { GroupTicker, type TickedGroup } from './quiescence/group-ticker.ts'
import { SnapshotExchange, type SnapshotGroup } from './snapshot-exchange.ts'

/** A group as the hub sees it. */
export interface PeerGroup extends SnapshotGroup, TickedGroup {
  readonly conf: ConfState
  readonly isFarBehind: boolean
  onMessage(from: NodeId, message: PeerMessage): void
  unreachable(node: NodeId): void
  /** The node's process has exited. */
  gone(node: NodeId): void
  /** Sends all output that need not wait for a write. */
  emit(): void
}

export interface PeerHubPorts {
  readonly nodeId: NodeId
  readonly transport: PeerTransport
  readonly clock: Clock
  readonly disk: Disk
  readonly logger: Logger
  readonly random: Random
  readonly probe: Probe
  readonly electionTicks: number
  readonly isInitial: (id: GroupId) => boolean
  /** Without a quota, all replicated entries are accepted. */
  readonly diskQuota: DiskQuota | undefined
  readonly diskHealth: DiskHealth | undefined
}

/** Maximum groups in `#early`. */
const EARLY_GROUPS_MAX = 10_000
const SESSION_MAX = 2 ** 47

export class PeerHub implements TransportHandler {
  readonly throttle: CatchUpThrottle
  readonly ticker: GroupTicker<PeerGroup>
  readonly disks: PeerDisks
  readonly #ports: PeerHubPorts
  readonly #outbox: Outbox
  readonly #snapshots: SnapshotExchange
  readonly #admission: DiskAdmission | undefined
  readonly #groups = new Map<GroupId, PeerGroup>()
  readonly #muted = new Set<GroupId>()
  /** Dynamic groups whose snapshot installation was interrupted by a crash. */
  readonly #unfinished = new Set<GroupId>()
  /** Each node's last vote request for groups that do not exist here yet, because a peer created them slightly earlier. */
  readonly #early = new Map<GroupId, Map<NodeId, PeerMessage>>()
  #dirty = new Set<PeerGroup>()
  #scheduled = false
  #started = false

  constructor(ports: PeerHubPorts) {
    this.#ports = ports
    this.#outbox = new Outbox(ports.transport, ports.clock)
    this.throttle = new CatchUpThrottle(ports.clock)
    const random = ports.random.stream('node heartbeats')
    this.ticker = new GroupTicker({
      electionTicks: ports.electionTicks,
      isInitial: ports.isInitial,
      group: (id) => this.#groups.get(id),
      send: this.#send,
      sendByTick: this.#sendByTick,
      newSession: () => random.range(1, SESSION_MAX),
    })
    this.disks = new PeerDisks({
      node: ports.nodeId,
      local: ports.diskHealth ?? HEALTHY_DISK,
      logger: ports.logger,
      electionTicks: ports.electionTicks,
      confs: () => Array.from(this.#groups.values(), ({ conf }) => conf),
      send: this.#send,
      // A quiescent leader decides only at a tick whether to hand over.
      onFasterPeer: () => this.#groups.forEach(({ id }) => void this.ticker.wake(id)),
    })
    this.#admission = ports.diskQuota && new DiskAdmission(ports.clock, ports.logger, ports.diskQuota)
    const unlessMuted = (id: GroupId): PeerGroup | undefined => (this.#muted.has(id) ? undefined : this.#groups.get(id))
    this.#snapshots = new SnapshotExchange({ ...ports, throttle: this.throttle }, unlessMuted, this.#admission)
  }

  /** The groups in which this node is far behind. A slow or full disk has its own rules, which keep a node in service if it is needed. */
  laggingGroups(): readonly GroupId[] {
    const { isSlow, isFull } = this.#ports.diskHealth ?? HEALTHY_DISK
    const lagging: GroupId[] = []
    if (!isSlow && !isFull) for (const group of this.ticker.awake) if (group.isFarBehind) lagging.push(group.id)
    return lagging
  }

  tick(): void {
    this.disks.isBehind = this.laggingGroups().length > 0
    this.disks.tick()
    this.ticker.tick()
    this.#outbox.tick()
    this.#schedule()
  }

  /** Once the hub runs, only restored groups may be added. */
  add(group: PeerGroup): void {
    this.#groups.set(group.id, group)
    this.ticker.wake(group.id)
    const early = this.#early.get(group.id)
    this.#early.delete(group.id)
    if (early !== undefined) for (const [from, message] of early) group.onMessage(from, message)
  }

  /** See `RaftHost.muteGroup`. */
  mute(id: GroupId): void {
    if (!this.#groups.has(id)) return
    this.#muted.add(id)
    this.#ports.probe.reached('raft.replica.muted')
  }

  remove(id: GroupId): void {
    const group = this.#groups.get(id)
    if (group !== undefined) this.ticker.remove(group)
    this.#groups.delete(id)
    this.#muted.delete(id)
    this.#admission?.forget(id)
  }

  receivedSnapshotBytes(id: GroupId): number {
    return this.#snapshots.receivedBytes(id)
  }

  /** The group must be added before it uses the link. */
  link(id: GroupId, machine: StateMachine): PeerLink {
    return {
      schedule: () => {
        const group = this.#groups.get(id)
        if (group !== undefined) this.#dirty.add(group)
        this.#schedule()
      },
      wake: () => this.ticker.wake(id),
      disks: this.disks,
      send: this.#send,
      sendSoon: (to, message) => {
        if (!this.#started) return
        this.#outbox.hold(to, message)
        this.#schedule()
      },
      sendByTick: this.#sendByTick,
      congestion: this.#ports.transport,
      sendOld: (piece, isThrottled) => {
        const group = this.#groups.get(id)
        if (group === undefined) return
        const { transport } = this.#ports
        // The group may be removed while the piece waits.
        const sendNow = (): void => void (this.#started && this.#groups.get(id) === group && piece.send())
        const send = (): void => (transport.whenDrained === undefined ? sendNow() : transport.whenDrained(piece.to, piece.bytes, sendNow))
        if (isThrottled) this.throttle.add({ ...piece, group: id, send })
        else send()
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
   * Completes the snapshot installations that a crash interrupted, and returns the new log start of those groups. Rejects with
   * dataDamaged if this node is known to have lost entries.
   */
  async recover(machineOf: (id: GroupId) => StateMachine | undefined): Promise<ReadonlyMap<GroupId, LogStart>> {
    await refuseLostLog(this.#ports.disk, this.#ports.nodeId)
    const starts = new Map<GroupId, LogStart>()
    for (const id of await this.#snapshots.open()) {
      const machine = machineOf(id)
      if (machine === undefined) this.#unfinished.add(id)
      else starts.set(id, await this.#snapshots.installMarked(id, machine))
    }
    return starts
  }

  /** `recover` for a dynamic group. Undefined if no installation was interrupted. */
  async recoverDynamic(id: GroupId, machine: StateMachine): Promise<LogStart | undefined> {
    return this.#unfinished.delete(id) ? await this.#snapshots.installMarked(id, machine) : undefined
  }

  /** Removes the snapshot of a deleted replica whose installation was interrupted. */
  async discardInstallation(id: GroupId): Promise<void> {
    if (this.#unfinished.delete(id)) await this.#snapshots.installed(id)
  }

  /** Reports that the group's log now starts at its snapshot. */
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
    this.throttle.stop()
    return this.#ports.transport.stop()
  }

  onFrame(from: NodeId, frame: Buffer): void {
    for (const message of decodeFrame(frame, from, this.#ports.nodeId)) {
      if (isNodeMessage(message)) {
        this.ticker.onMessage(from, message)
        continue
      }
      if (isDiskMessage(message)) {
        this.disks.onMessage(from, message)
        continue
      }
      const group = this.#groups.get(message.group)
      const request = message.kind === 'consensus' ? message.message : undefined
      if (request !== undefined && this.#muted.has(message.group)) continue
      if (group === undefined) {
        if (request?.kind === 'voteRequest') this.#keep(from, message)
      } else if (request?.kind !== 'appendRequest' || this.#admission?.admits(group, request) !== false) group.onMessage(from, message)
    }
  }

  /** Quiescent groups have no message in flight. */
  onUnreachable(node: NodeId): void {
    for (const group of this.ticker.awake) group.unreachable(node)
  }

  onGone(node: NodeId): void {
    this.ticker.onGone(node)
    for (const group of this.ticker.awake) group.gone(node)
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

  readonly #send = (to: NodeId, message: FrameMessage): void => {
    this.#outbox.push(to, message)
    this.#schedule()
  }

  readonly #sendByTick = (to: NodeId, message: FrameMessage): void => {
    if (!this.#started) return
    this.#outbox.holdUntilTick(to, message)
    this.#schedule()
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

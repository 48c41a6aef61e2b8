// SPDX-License-Identifier: Apache-2.0
// Transfers snapshots between nodes, and stages received ones on disk until their group installs them. Concurrent transfers are
// limited per node, across all groups.

import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerNode } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import type { Disk } from '#base/port/disk'
import { isCorruptTable } from '#base/port/kv'
import type { Logger } from '#base/port/logger'
import type { PeerTransport } from '#base/port/peer-transport'
import type { Probe } from '#base/port/probe'
import { hasVote } from '../core/conf-change.ts'
import { type ConfState, type GroupId, type LogIndex, type LogStart, NODE_NONE, type NodeId, type SnapshotOffer } from '../core/message.ts'
import type { StateMachine, StateSnapshot } from '../state-machine.ts'
import { decodeSnapshotHeader, encodeSnapshotHeader } from '../wire/message-codec.ts'
import type { SnapshotHeader } from '../wire/peer-message.ts'
import type { CatchUpThrottle } from './catch-up-throttle.ts'
import type { DiskAdmission } from './disk-admission.ts'
import { readSnapshotFile, writeSnapshotFile } from './snapshot-file.ts'

/** Relative to the data directory. */
const DIRECTORY = 'snapshot'
const SENDS_MAX = 2
const RECEIVES_MAX = 2
/** This much of each snapshot is not throttled, since a node may need thousands of small ones. */
const UNTHROTTLED_BYTES = 256 * 1024
/** Lets the leader make a replica partial before it is sent another snapshot that would only fill its disk. */
const TOO_LARGE_PAUSE_MS = 3_000

/** A group as the exchange sees it. */
export interface SnapshotGroup {
  readonly id: GroupId
  readonly machine: StateMachine
  /** The offer that goes with a snapshot of the state at `index`; undefined when this replica is no longer the leader. */
  offer(to: NodeId, index: LogIndex): SnapshotOffer | undefined
  /** Accounts for the next chunk. False if the transfer has become useless: the term has ended, or the peer has left or caught up. */
  continueSnapshot(offer: SnapshotOffer, bytes: number): boolean
  /** Reports the index that the peer installed, or undefined after a failure. */
  snapshotDone(to: NodeId, index: LogIndex | undefined): void
  /** Reports that the peer's disk could not take the snapshot. `snapshotDone` follows. */
  snapshotTooLarge(to: NodeId): void
  /** Whether this replica needs the snapshot. */
  wouldInstall(offer: SnapshotOffer): boolean
  /** Steps the offer of a staged or unneeded snapshot, which answers the leader. Resolves when any installation is complete. */
  offered(offer: SnapshotOffer): Promise<void>
}

export interface SnapshotPorts {
  readonly nodeId: NodeId
  readonly clock: Clock
  readonly transport: PeerTransport
  readonly disk: Disk
  readonly logger: Logger
  readonly probe: Probe
  readonly throttle: Pick<CatchUpThrottle, 'add'>
}

interface SendRequest {
  readonly group: SnapshotGroup
  readonly to: NodeId
  /** Nodes that may be sending to `to`, this one included. */
  readonly senders: number
  readonly isThrottled: boolean
}

export class SnapshotExchange {
  readonly #nodeId: NodeId
  readonly #clock: Clock
  readonly #disk: Disk
  readonly #transport: PeerTransport
  readonly #logger: Logger
  readonly #probe: Probe
  readonly #group: (id: GroupId) => SnapshotGroup | undefined
  readonly #admission: DiskAdmission | undefined
  readonly #throttle: SnapshotPorts['throttle']
  readonly #waiting: SendRequest[] = []
  /** The nodes that have already received a throttled snapshot of each group. */
  readonly #served = new WeakMap<SnapshotGroup, Set<NodeId>>()
  #sends = 0
  /** The bytes that have arrived of each incoming snapshot. */
  readonly #receiving = new Map<GroupId, number>()

  constructor(
    { nodeId, clock, disk, transport, logger, probe, throttle }: SnapshotPorts,
    group: (id: GroupId) => SnapshotGroup | undefined,
    admission?: DiskAdmission,
  ) {
    this.#admission = admission
    this.#nodeId = nodeId
    this.#clock = clock
    this.#disk = disk
    this.#transport = transport
    this.#logger = logger
    this.#probe = probe
    this.#throttle = throttle
    this.#group = group
  }

  /** Removes partly received snapshots, and returns the groups whose installation must be repeated. */
  async open(): Promise<readonly GroupId[]> {
    await this.#disk.makeDirectory(DIRECTORY)
    const names = await this.#disk.list(DIRECTORY)
    for (const name of names) if (name.endsWith('.part')) await this.#disk.remove(`${DIRECTORY}/${name}`)
    return names.filter((name) => name.endsWith('.install')).map((name) => Number(name.slice(0, -'.install'.length)))
  }

  /**
   * Every send ends in `snapshotDone`, or replication to that peer would stay paused. Only a learner's first snapshot is throttled: a
   * second one means that the log outran the first. Voters and broker nodes need theirs at full speed.
   */
  send(group: SnapshotGroup, to: NodeId, conf: ConfState): void {
    const isThrottled = !hasVote(conf, to) && !isBrokerNode(to) && this.#served.get(group)?.has(to) !== true
    this.#waiting.push({ group, to, senders: conf.voters.length, isThrottled })
    this.#sendNext()
  }

  /** Rejects if the snapshot is unneeded or malformed, or too many are being received. */
  async receive(from: NodeId, headerBytes: Buffer, chunks: AsyncIterable<Buffer>): Promise<void> {
    const { group: id, offer } = decodeSnapshotHeader(headerBytes, from, this.#nodeId)
    const group = this.#group(id)
    if (group === undefined) throw new Error(`group ${id} is not on this node`)
    if (!group.wouldInstall(offer)) {
      // Report the local commit index, or the leader would keep offering this snapshot.
      await group.offered(offer)
      throw new Error('the snapshot is not needed')
    }
    if (this.#receiving.has(id) || this.#receiving.size >= RECEIVES_MAX) throw new Error('too many concurrent snapshots')
    this.#receiving.set(id, 0)
    try {
      this.#logger.log('info', 'receiving a snapshot', { group: id, from, index: offer.start.index })
      this.#probe.reached('replica.snapshot-begun')
      const valid = group.machine.validateSnapshot?.({ index: offer.start.index, formatVersion: offer.formatVersion, chunks }) ?? chunks
      const admitted = this.#admission?.admitChunks(group, valid) ?? valid
      const bytes = await writeSnapshotFile(this.#disk, partName(id), headerBytes, this.#counted(id, admitted))
      this.#probe.reached('replica.snapshot-staged')
      if (this.#isRunning(group)) await group.offered(offer)
      // An installation has renamed the file.
      if (await this.#disk.exists(partName(id))) await this.#disk.remove(partName(id))
      this.#logger.log('info', 'received a snapshot', { group: id, from, index: offer.start.index, bytes })
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.diskFull)) await this.#disk.remove(partName(id))
      throw error
    } finally {
      this.#receiving.delete(id)
    }
  }

  /** The progress of the group's incoming snapshot; 0 if there is none. */
  receivedBytes(group: GroupId): number {
    return this.#receiving.get(group) ?? 0
  }

  async *#counted(group: GroupId, chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void> {
    for await (const chunk of chunks) {
      this.#receiving.set(group, this.receivedBytes(group) + chunk.length)
      yield chunk
    }
  }

  /** Durably marks the staged snapshot for installation, then installs it. */
  async install(group: GroupId, machine: StateMachine): Promise<void> {
    await this.#disk.rename(partName(group), installName(group))
    await this.#disk.syncDirectory(DIRECTORY)
    this.#probe.reached('replica.snapshot-marked')
    await this.installMarked(group, machine)
    this.#probe.reached('replica.snapshot-installed')
  }

  /** Installs the marked snapshot, and returns the group's new log start. */
  async installMarked(group: GroupId, machine: StateMachine): Promise<LogStart> {
    const { header, chunks } = await readSnapshotFile(this.#disk, installName(group))
    const { start, formatVersion } = decodeSnapshotHeader(header, NODE_NONE, this.#nodeId).offer
    if (machine.install === undefined) throw new Error(`the state machine of group ${group} takes no snapshots`)
    await machine.install({ index: start.index, formatVersion, chunks })
    return start
  }

  /** Removes the file once state and log durably reflect the snapshot. */
  async installed(group: GroupId): Promise<void> {
    await this.#disk.remove(installName(group))
    await this.#disk.syncDirectory(DIRECTORY)
  }

  /** A transfer can outlast its replica, and another replica of the group may have been added since. */
  #isRunning(group: SnapshotGroup): boolean {
    return this.#group(group.id) === group
  }

  #sendNext(): void {
    if (this.#sends >= SENDS_MAX) return
    const next = this.#waiting.shift()
    if (next === undefined) return
    this.#sends++
    const { group, to } = next
    void this.#send(next).then((outcome) => {
      this.#sends--
      if (outcome === 'too-large') {
        group.snapshotTooLarge(to)
        this.#clock.after(TOO_LARGE_PAUSE_MS, () => group.snapshotDone(to, undefined))
      } else group.snapshotDone(to, outcome)
      this.#sendNext()
    })
  }

  /** Never rejects: after a failure the peer is offered another snapshot later. */
  async #send(request: SendRequest): Promise<LogIndex | 'too-large' | undefined> {
    const { group, to, isThrottled } = request
    let snapshot: StateSnapshot | undefined
    try {
      if (!this.#isRunning(group)) return undefined
      snapshot = await group.machine.snapshot?.(to)
      if (snapshot === undefined) return undefined
      const offer = group.offer(to, snapshot.index)
      if (offer === undefined) return undefined
      const header: SnapshotHeader = { group: group.id, offer: { ...offer, formatVersion: snapshot.formatVersion } }
      this.#logger.log('info', 'sending a snapshot', { group: group.id, to, index: snapshot.index })
      const chunks = this.#whileUseful(snapshot.chunks, group, offer)
      await this.#transport.sendSnapshot(to, encodeSnapshotHeader(header), isThrottled ? this.#throttled(chunks, request) : chunks)
      if (isThrottled) this.#served.set(group, (this.#served.get(group) ?? new Set<NodeId>()).add(to))
      return snapshot.index
    } catch (error) {
      this.#logger.log(isCorruptTable(error) ? 'error' : 'info', 'a snapshot was not taken', {
        group: group.id,
        to,
        reason: messageOf(error),
      })
      return isPlatformError(error, ERROR_CODES.diskFull) ? 'too-large' : undefined
    } finally {
      await snapshot?.close()
    }
  }

  /** An abandoned transfer would keep the next leader's snapshot waiting. */
  async *#whileUseful(chunks: AsyncIterable<Buffer>, group: SnapshotGroup, offer: SnapshotOffer): AsyncGenerator<Buffer, void> {
    for await (const chunk of chunks) {
      if (!this.#isRunning(group) || !group.continueSnapshot(offer, chunk.length)) throw new Error('the snapshot is no longer needed')
      yield chunk
    }
  }

  /** The throttle is lifted while an unthrottled transfer waits for a slot. */
  async *#throttled(chunks: AsyncIterable<Buffer>, { group, to, senders }: SendRequest): AsyncGenerator<Buffer, void> {
    let sentBytes = 0
    for await (const chunk of chunks) {
      sentBytes += chunk.length
      if (sentBytes > UNTHROTTLED_BYTES && this.#waiting.every(({ isThrottled }) => isThrottled))
        await new Promise<void>((resume) =>
          this.#throttle.add({ group: group.id, to, bytes: chunk.length, senders, send: resume, drop: resume }),
        )
      yield chunk
    }
  }
}

const partName = (group: GroupId): string => `${DIRECTORY}/${group}.part`
const installName = (group: GroupId): string => `${DIRECTORY}/${group}.install`

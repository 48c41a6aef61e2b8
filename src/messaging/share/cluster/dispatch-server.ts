// SPDX-License-Identifier: Apache-2.0
// The owner's end of the dispatch streams. Serves the brokers that have members, and keeps their in-flight records when a stream
// breaks.
import { assertNever } from '#base/assert'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { DuplexListener, RpcDuplex, RpcPeer } from '#contract/client/cluster/rpc'
import { RecordCursor } from '#contract/record/record-batch'
import type { BrokerIdentity } from '#contract/record/session'
import type { CursorSaver } from '../../consumer/cursor-saver.ts'
import type { ShareGroup } from '../share-group.ts'
import type { ShareGroups } from '../share-groups.ts'
import { DispatchBatcher } from './dispatch-batcher.ts'
import { RemoteMembers, type RemoteSink } from './remote-members.ts'
import type { NodeHoldings } from './share-recovery.ts'
import {
  type DispatchReply,
  decodeCall,
  decodeDeclined,
  decodeFinished,
  encodeJson,
  fromWire,
  isDeclined,
  isJson,
  type MemberCall,
  toWire,
} from './share-wire.ts'

export interface DispatchServerDeps {
  readonly shares: ShareGroups
  readonly saver: Pick<CursorSaver, 'saveNow'>
  readonly clock: Clock
  readonly liveness: Pick<ClusterLiveness, 'isFenced'>
  /** Whether a takeover is still recovering the group's state. */
  isTaking(name: string): boolean
  /** Another node tried to join a group that this broker does not dispatch. */
  missed(name: string): void
}

/** Groups of a node whose stream is gone, by name. */
interface SuspendedNode {
  readonly incarnation: BrokerIdentity
  readonly groups: Map<string, RemoteMembers>
}

export class DispatchServer {
  readonly #services: DispatchServerDeps
  readonly #streams = new Set<DispatchStream>()
  readonly #suspended = new Map<number, SuspendedNode>()

  constructor(services: DispatchServerDeps) {
    this.#services = services
  }

  readonly serve = (stream: RpcDuplex, { nodeId }: RpcPeer): DuplexListener => {
    const remote = new DispatchStream(this.#services, stream, nodeId, {
      started: (incarnation) => this.#endEarlier(incarnation),
      joined: (group) => this.#takeSuspended(nodeId, group),
      ended: (incarnation, groups) => {
        const successor = this.#successorOf(remote, incarnation.node)
        this.#streams.delete(remote)
        for (const group of groups) this.#leave(incarnation, group, successor)
      },
    })
    this.#streams.add(remote)
    return remote
  }

  /** After a takeover, reserves the records that a node reported until that node joins. */
  expect(group: ShareGroup, { incarnation, held, sessionRecords }: NodeHoldings): void {
    this.#services.shares.pinExisting(group)
    this.#suspend(incarnation, new RemoteMembers(this.#services.shares, group, held, sessionRecords))
  }

  /** Requeues the unacknowledged messages of fenced brokers. */
  releaseFenced(): void {
    for (const [node, { incarnation, groups }] of this.#suspended) {
      if (!this.#services.liveness.isFenced(incarnation)) continue
      this.#suspended.delete(node)
      for (const group of groups.values()) group.end()
    }
  }

  /** Ownership moved to another broker; tells remote members to reconnect there. */
  lose(group: ShareGroup): void {
    for (const stream of this.#streams) stream.lose(group)
    for (const { groups } of this.#suspended.values()) if (groups.get(group.shared.name)?.group === group) groups.delete(group.shared.name)
  }

  /** A newer stream from the same node, opened before this one was seen to close. */
  #successorOf(ended: DispatchStream, node: number): DispatchStream | undefined {
    const streams = [...this.#streams]
    return streams.slice(streams.indexOf(ended) + 1).findLast(({ incarnation }) => incarnation.node === node)
  }

  #leave(incarnation: BrokerIdentity, group: RemoteMembers, successor: DispatchStream | undefined): void {
    const later = successor?.membersOf(group.group)
    if (successor !== undefined && successor.incarnation.bootEpoch > incarnation.bootEpoch) group.end()
    else if (later !== undefined) group.mergeInto(later)
    else this.#suspend(incarnation, group)
  }

  #suspend(incarnation: BrokerIdentity, group: RemoteMembers): void {
    group.suspend()
    const known = this.#suspended.get(incarnation.node)
    const suspended =
      known?.incarnation.bootEpoch === incarnation.bootEpoch ? known : { incarnation, groups: new Map<string, RemoteMembers>() }
    if (known !== suspended) for (const earlier of known?.groups.values() ?? []) earlier.end()
    this.#suspended.set(incarnation.node, suspended)
    suspended.groups.set(group.group.shared.name, group)
    this.releaseFenced()
  }

  /** Releases the records held by earlier incarnations of a restarted node. */
  #endEarlier({ node, bootEpoch }: BrokerIdentity): void {
    const known = this.#suspended.get(node)
    if (known === undefined || known.incarnation.bootEpoch >= bootEpoch) return
    this.#suspended.delete(node)
    for (const group of known.groups.values()) group.end()
  }

  #takeSuspended(node: number, group: ShareGroup): RemoteMembers | undefined {
    const groups = this.#suspended.get(node)?.groups
    const found = groups?.get(group.shared.name)
    if (found?.group !== group) return undefined
    groups?.delete(group.shared.name)
    return found
  }
}

interface StreamEvents {
  started(incarnation: BrokerIdentity): void
  /** Returns the node's suspended state for the group, if it joined before. */
  joined(group: ShareGroup): RemoteMembers | undefined
  ended(incarnation: BrokerIdentity, groups: Iterable<RemoteMembers>): void
}

class DispatchStream implements DuplexListener, RemoteSink {
  readonly #services: DispatchServerDeps
  readonly #stream: RpcDuplex
  readonly #events: StreamEvents
  readonly #batcher: DispatchBatcher
  /** Keyed by the remote node's group number. */
  readonly #groups = new Map<number, RemoteMembers>()
  #incarnation: BrokerIdentity
  isOpen = true
  #isEnded = false

  readonly dispatch: DispatchBatcher['add']

  constructor(services: DispatchServerDeps, stream: RpcDuplex, node: number, events: StreamEvents) {
    this.#services = services
    this.#stream = stream
    this.#events = events
    this.#incarnation = { node, bootEpoch: 0 }
    this.#batcher = new DispatchBatcher(services.clock, (frame) => {
      if (!this.#isEnded && !stream.write(frame)) this.isOpen = false
    })
    this.dispatch = this.#batcher.add.bind(this.#batcher)
  }

  onMessage(frame: Buffer): void {
    if (isJson(frame)) {
      this.#onCall(decodeCall(frame))
      return
    }
    if (isDeclined(frame)) {
      const { group, log, batch, memberOf } = decodeDeclined(frame)
      const record = new RecordCursor()
      record.reset(batch)
      for (let at = 0; record.next(); at++) this.#groups.get(group)?.decline(memberOf(at), log, batch, record, this.#services.clock)
      return
    }
    const resumed = new Set<RemoteMembers>()
    decodeFinished(frame, (number, log, position) => {
      const group = this.#groups.get(number)
      if (group?.finish(log, position) === true) resumed.add(group)
    })
    for (const { group } of resumed) group.resume()
  }

  onDrain(): void {
    this.isOpen = true
    for (const { group } of this.#groups.values()) group.resume()
  }

  onEnd(): void {
    this.#isEnded = true
    this.isOpen = false
    this.#events.ended(this.#incarnation, this.#groups.values())
    this.#groups.clear()
  }

  get incarnation(): BrokerIdentity {
    return this.#incarnation
  }

  membersOf(group: ShareGroup): RemoteMembers | undefined {
    return [...this.#groups.values()].find((remote) => remote.group === group)
  }

  lose(group: ShareGroup): void {
    for (const [number, remote] of this.#groups) {
      if (remote.group !== group) continue
      this.#groups.delete(number)
      this.#reply({ id: 0, lost: number })
    }
  }

  #reply(reply: DispatchReply): void {
    if (!this.#isEnded) this.#stream.write(encodeJson(reply))
  }

  #onCall(message: MemberCall): void {
    if (message.call === 'hello') {
      this.#incarnation = { node: this.#incarnation.node, bootEpoch: message.boot }
      this.#events.started(this.#incarnation)
    } else if (message.call === 'join') void this.#join(message)
    else {
      const remote = this.#groups.get(message.group)
      // Calls for a group that has moved are ignored or refused.
      if (remote === undefined) {
        if ('id' in message) this.#reply({ id: message.id, refused: true })
      } else this.#apply(remote, message)
    }
  }

  #apply(remote: RemoteMembers, message: Exclude<MemberCall, { readonly call: 'hello' | 'join' }>): void {
    switch (message.call) {
      case 'settled':
        remote.synced()
        return
      case 'part':
        remote.unpin()
        return
      case 'seat':
        remote.addMember(message, message.qos, message.held.map(fromWire), this)
        return
      case 'vacate':
        remote.detachMember(message.seat, message.held.map(fromWire))
        return
      case 'seatAway':
        remote.markOffline(message.uid, message.qos)
        return
      case 'leave':
        remote.leave(message.uid)
        return
      case 'giveUp':
        remote.abandon(message.records.map(fromWire))
        return
      case 'hold':
        remote.hold(message.uid, message.records.map(fromWire), message.epoch)
        return
      case 'left':
        remote.left(message.uid, message.clientId)
        return
      case 'recall':
        this.#reply({ id: message.id, records: remote.recall(message.uid, message.epoch).map(toWire) })
        return
      case 'save':
        void this.#save(message.id, remote.group)
        return
      default:
        assertNever(message)
    }
  }

  async #join({ id, group: number, name, unused = [] }: Extract<MemberCall, { readonly call: 'join' }>): Promise<void> {
    const { shares } = this.#services
    for (const old of unused) if (this.#groups.get(old)?.isIdle === true) this.#groups.delete(old)
    const known = this.#services.isTaking(name) ? undefined : shares.named(name)
    const group = known && (await shares.pin(known.shared, true).catch(ignoreFailure))
    if (group === undefined || this.#isEnded) {
      if (group !== undefined) shares.unpin(group, true)
      else if (shares.named(name) === undefined) this.#services.missed(name)
      this.#reply({ id, refused: true })
      return
    }
    const earlier = this.#groups.get(number)
    earlier?.rejoined()
    const remote = earlier ?? this.#events.joined(group)
    // Existing state may already pin the group.
    if (remote?.repin() === false) shares.unpin(group, true)
    this.#groups.set(number, remote ?? new RemoteMembers(shares, group))
    // Earlier records must arrive before the reply, while the node still discards them.
    this.#batcher.flush()
    this.#reply({ id, record: group.recordUid ?? 0, takesDeclined: true })
  }

  async #save(id: number, group: ShareGroup): Promise<void> {
    try {
      await this.#services.saver.saveNow(group)
      this.#reply(group.isDisplaced || !group.stored ? { id, refused: true } : { id })
    } catch (error) {
      ignoreFailure(error)
      this.#reply({ id, refused: true })
    }
  }
}

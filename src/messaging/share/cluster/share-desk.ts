// SPDX-License-Identifier: Apache-2.0
// The owner's end of the dispatch streams. Serves the brokers that have members, and keeps their in-flight records when a stream
// breaks.
import { assertNever } from '#base/assert'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { ClusterStanding } from '#contract/client/cluster/cluster-standing'
import type { DuplexListener, RpcDuplex, RpcPeer } from '#contract/client/cluster/rpc'
import type { BrokerIdentity } from '#contract/record/session'
import type { CursorSaver } from '../../consumer/cursor-saver.ts'
import type { ShareGroup } from '../share-group.ts'
import type { ShareGroups } from '../share-groups.ts'
import { GivenRecords } from './given-records.ts'
import { GuestGroup, type GuestOutlet } from './guest-group.ts'
import type { NodeHoldings } from './left-behind.ts'
import { type DeskAnswer, decodeCall, decodeFinished, encodeJson, heard, isJson, type MemberCall, tell } from './share-wire.ts'

export interface DeskServices {
  readonly shares: ShareGroups
  readonly saver: Pick<CursorSaver, 'saveNow'>
  readonly clock: Clock
  readonly standing: Pick<ClusterStanding, 'isFenced'>
  /** Whether a takeover is still recovering the group's state. */
  isTaking(name: string): boolean
  /** Another node tried to join a group that this broker does not dispatch. */
  missed(name: string): void
}

/** Groups of a node whose stream is gone, by name. */
interface Stranded {
  readonly life: BrokerIdentity
  readonly groups: Map<string, GuestGroup>
}

export class ShareDesk {
  readonly #services: DeskServices
  readonly #streams = new Set<GuestStream>()
  readonly #stranded = new Map<number, Stranded>()

  constructor(services: DeskServices) {
    this.#services = services
  }

  readonly serve = (stream: RpcDuplex, { nodeId }: RpcPeer): DuplexListener => {
    const guest = new GuestStream(this.#services, stream, nodeId, {
      begun: (life) => this.#endEarlier(life),
      joined: (group) => this.#takeStranded(nodeId, group),
      ended: (life, groups) => {
        const heir = this.#heirOf(guest, life.node)
        this.#streams.delete(guest)
        for (const group of groups) this.#leave(life, group, heir)
      },
    })
    this.#streams.add(guest)
    return guest
  }

  /** After a takeover, reserves the records that a node reported until that node joins. */
  expect(group: ShareGroup, { life, held, lasting }: NodeHoldings): void {
    this.#services.shares.keep(group)
    this.#strand(life, new GuestGroup(this.#services.shares, group, held, lasting))
  }

  /** Requeues the unacknowledged messages of fenced brokers. */
  review(): void {
    for (const [node, { life, groups }] of this.#stranded) {
      if (!this.#services.standing.isFenced(life)) continue
      this.#stranded.delete(node)
      for (const group of groups.values()) group.end()
    }
  }

  /** Ownership moved to another broker; tells remote members to reconnect there. */
  lose(group: ShareGroup): void {
    for (const stream of this.#streams) stream.lose(group)
    for (const { groups } of this.#stranded.values()) if (groups.get(group.shared.name)?.group === group) groups.delete(group.shared.name)
  }

  /** A newer stream from the same node, opened before this one was seen to close. */
  #heirOf(ended: GuestStream, node: number): GuestStream | undefined {
    const streams = [...this.#streams]
    return streams.slice(streams.indexOf(ended) + 1).findLast(({ life }) => life.node === node)
  }

  #leave(life: BrokerIdentity, group: GuestGroup, heir: GuestStream | undefined): void {
    const later = heir?.guestIn(group.group)
    if (heir !== undefined && heir.life.bootEpoch > life.bootEpoch) group.end()
    else if (later !== undefined) group.endInto(later)
    else this.#strand(life, group)
  }

  #strand(life: BrokerIdentity, group: GuestGroup): void {
    group.strand()
    const known = this.#stranded.get(life.node)
    const stranded = known?.life.bootEpoch === life.bootEpoch ? known : { life, groups: new Map<string, GuestGroup>() }
    if (known !== stranded) for (const earlier of known?.groups.values() ?? []) earlier.end()
    this.#stranded.set(life.node, stranded)
    stranded.groups.set(group.group.shared.name, group)
    this.review()
  }

  /** Releases the records held by earlier incarnations of a restarted node. */
  #endEarlier({ node, bootEpoch }: BrokerIdentity): void {
    const known = this.#stranded.get(node)
    if (known === undefined || known.life.bootEpoch >= bootEpoch) return
    this.#stranded.delete(node)
    for (const group of known.groups.values()) group.end()
  }

  #takeStranded(node: number, group: ShareGroup): GuestGroup | undefined {
    const groups = this.#stranded.get(node)?.groups
    const found = groups?.get(group.shared.name)
    if (found?.group !== group) return undefined
    groups?.delete(group.shared.name)
    return found
  }
}

interface GuestEvents {
  begun(life: BrokerIdentity): void
  /** Returns the node's suspended state for the group, if it joined before. */
  joined(group: ShareGroup): GuestGroup | undefined
  ended(life: BrokerIdentity, groups: Iterable<GuestGroup>): void
}

class GuestStream implements DuplexListener, GuestOutlet {
  readonly #services: DeskServices
  readonly #stream: RpcDuplex
  readonly #events: GuestEvents
  readonly #given: GivenRecords
  /** Keyed by the remote node's group number. */
  readonly #groups = new Map<number, GuestGroup>()
  #life: BrokerIdentity
  isOpen = true
  #isEnded = false

  readonly give: GivenRecords['add']

  constructor(services: DeskServices, stream: RpcDuplex, node: number, events: GuestEvents) {
    this.#services = services
    this.#stream = stream
    this.#events = events
    this.#life = { node, bootEpoch: 0 }
    this.#given = new GivenRecords(services.clock, (frame) => {
      if (!this.#isEnded && !stream.write(frame)) this.isOpen = false
    })
    this.give = this.#given.add.bind(this.#given)
  }

  onMessage(frame: Buffer): void {
    if (isJson(frame)) {
      this.#hear(decodeCall(frame))
      return
    }
    const resumed = new Set<GuestGroup>()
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
    this.#events.ended(this.#life, this.#groups.values())
    this.#groups.clear()
  }

  get life(): BrokerIdentity {
    return this.#life
  }

  guestIn(group: ShareGroup): GuestGroup | undefined {
    return [...this.#groups.values()].find((guest) => guest.group === group)
  }

  lose(group: ShareGroup): void {
    for (const [number, guest] of this.#groups) {
      if (guest.group !== group) continue
      this.#groups.delete(number)
      this.#answer({ id: 0, lost: number })
    }
  }

  #answer(answer: DeskAnswer): void {
    if (!this.#isEnded) this.#stream.write(encodeJson(answer))
  }

  #hear(message: MemberCall): void {
    if (message.call === 'hello') {
      this.#life = { node: this.#life.node, bootEpoch: message.boot }
      this.#events.begun(this.#life)
    } else if (message.call === 'join') void this.#join(message)
    else {
      const guest = this.#groups.get(message.group)
      // Calls for a group that has moved are ignored or refused.
      if (guest === undefined) {
        if ('id' in message) this.#answer({ id: message.id, refused: true })
      } else this.#tell(guest, message)
    }
  }

  #tell(guest: GuestGroup, message: Exclude<MemberCall, { readonly call: 'hello' | 'join' }>): void {
    switch (message.call) {
      case 'settled':
        guest.settled()
        return
      case 'part':
        guest.part()
        return
      case 'seat':
        guest.addMember(message, message.qos, message.held.map(heard), this)
        return
      case 'vacate':
        guest.vacate(message.seat, message.held.map(heard))
        return
      case 'seatAway':
        guest.seatAway(message.uid, message.qos)
        return
      case 'leave':
        guest.leave(message.uid)
        return
      case 'giveUp':
        guest.giveUp(message.records.map(heard))
        return
      case 'hold':
        guest.hold(message.uid, message.records.map(heard), message.epoch)
        return
      case 'left':
        guest.left(message.uid, message.clientId)
        return
      case 'recall':
        this.#answer({ id: message.id, records: guest.recall(message.uid, message.epoch).map(tell) })
        return
      case 'save':
        void this.#save(message.id, guest.group)
        return
      default:
        assertNever(message)
    }
  }

  async #join({ id, group: number, name }: Extract<MemberCall, { readonly call: 'join' }>): Promise<void> {
    const { shares } = this.#services
    const known = this.#services.isTaking(name) ? undefined : shares.named(name)
    const group = known && (await shares.claim(known.shared, true).catch(ignoreFailure))
    if (group === undefined || this.#isEnded) {
      if (group !== undefined) shares.settle(group, true)
      else if (shares.named(name) === undefined) this.#services.missed(name)
      this.#answer({ id, refused: true })
      return
    }
    const earlier = this.#groups.get(number)
    earlier?.rejoined()
    const guest = earlier ?? this.#events.joined(group)
    // Existing state may already pin the group.
    if (guest?.reclaim() === false) shares.settle(group, true)
    this.#groups.set(number, guest ?? new GuestGroup(shares, group))
    // Earlier records must arrive before the reply, while the node still discards them.
    this.#given.flush()
    this.#answer({ id, record: group.recordUid ?? 0 })
  }

  async #save(id: number, group: ShareGroup): Promise<void> {
    try {
      await this.#services.saver.saveNow(group)
      this.#answer(group.isDisplaced || !group.stored ? { id, refused: true } : { id })
    } catch (error) {
      ignoreFailure(error)
      this.#answer({ id, refused: true })
    }
  }
}

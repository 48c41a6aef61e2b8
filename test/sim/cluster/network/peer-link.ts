// SPDX-License-Identifier: Apache-2.0
// One direction of one class of traffic between two nodes: a connection that keeps the order of what it carries, and loses a suffix of it when it
// breaks (M3).

import type { NodeId, TrafficClass } from '#base/port/peer-transport'
import type { Incarnation } from '../../world/incarnation.ts'
import type { SimRandom } from '../../world/random.ts'
import type { World } from '../../world/world.ts'
import type { Bandwidth } from './bandwidth.ts'
import type { PeerConditions } from './conditions.ts'

/** What a link needs from its network. */
export interface LinkDependencies {
  readonly world: World
  readonly random: SimRandom
  readonly bandwidth: Bandwidth
  currentConditions(): PeerConditions
  /** Whether bytes get through in this direction now. */
  passes(from: NodeId, to: NodeId): boolean
  /** The link's extra latency in milliseconds. */
  extraDelayMs(from: NodeId, to: NodeId): number
  receiver(node: NodeId): Incarnation | undefined
  /** Delivers to the current process of node `to`. */
  hand(from: Incarnation, to: NodeId, frame: Buffer): void
  unreachable(incarnation: Incarnation, peer: NodeId): void
}

export class PeerLink {
  readonly #from: NodeId
  readonly #to: NodeId
  readonly #class: TrafficClass
  readonly #network: LinkDependencies
  /** The process whose connection this is. */
  #sender: Incarnation | undefined
  /** The connection's generation. Frames in flight on an earlier one are lost. */
  #connection = 0
  #underWay: Buffer[] = []
  /** Frames stalled on a cut link. They continue when it heals, unless the connection times out first. */
  #held: Buffer[] = []
  #lastUs = 0
  #brokenUntilUs = 0
  #noticePending = false

  constructor(from: NodeId, to: NodeId, traffic: TrafficClass, network: LinkDependencies) {
    this.#from = from
    this.#to = to
    this.#class = traffic
    this.#network = network
  }

  send(sender: Incarnation, frame: Buffer): void {
    const { world, random } = this.#network
    const conditions = this.#network.currentConditions()
    if (this.#sender !== sender) this.#connect(sender)
    const broken = world.nowUs < this.#brokenUntilUs || this.#network.receiver(this.#to) === undefined
    if (broken || this.#underWay.length + this.#held.length >= conditions.framesMax) this.#notice(conditions.reconnectMs)
    else if (random.chance(conditions.resetRatio[this.#class])) this.break(random.fraction() * conditions.reconnectMs)
    else if (this.#held.length > 0 || !this.#network.passes(this.#from, this.#to)) this.#hold(frame)
    else this.#carry(frame)
  }

  /** Drops the connection and its in-flight frames. The sender notices after `noticeMs`, and reconnects later. */
  break(noticeMs: number): void {
    const { world } = this.#network
    this.#drop()
    const brokenMs = noticeMs + this.#network.currentConditions().reconnectMs
    this.#brokenUntilUs = Math.max(this.#brokenUntilUs, world.nowUs + Math.ceil(brokenMs * 1000))
    this.#notice(noticeMs)
  }

  /** Sends the stalled frames after the link has healed. */
  release(): void {
    const held = this.#held
    this.#held = []
    for (const frame of held) this.#carry(frame)
  }

  /** Called when the sending process ends. Frames already in the kernel may still arrive. */
  senderEnded(): void {
    this.#held = []
    if (this.#network.random.chance(0.5)) this.#drop()
  }

  #connect(sender: Incarnation): void {
    this.#drop()
    this.#sender = sender
    this.#brokenUntilUs = 0
    this.#noticePending = false
  }

  #drop(): void {
    this.#connection++
    this.#underWay = []
    this.#held = []
  }

  #carry(frame: Buffer): void {
    const { world, random } = this.#network
    const { delayMsMin, delayMsMean, tailRatio, tailMs } = this.#network.currentConditions()
    const late = random.chance(tailRatio) ? random.fraction() * tailMs : 0
    const delayMs = delayMsMin + random.delayMs(delayMsMean) + late + this.#network.extraDelayMs(this.#from, this.#to)
    const queuedMs = this.#network.bandwidth.transmit(this.#to, frame.length)
    const atUs = Math.max(world.nowUs + Math.ceil((delayMs + queuedMs) * 1000), this.#lastUs + 1)
    this.#lastUs = atUs
    this.#underWay.push(frame)
    const connection = this.#connection
    const sender = this.#sender as Incarnation
    // The event is deferred while the receiver is paused, and then delivers the oldest frame.
    world.schedule('network', this.#network.receiver(this.#to), (atUs - world.nowUs) / 1000, () => {
      if (connection === this.#connection) this.#arrive(sender)
    })
  }

  #arrive(sender: Incarnation): void {
    const { world, random } = this.#network
    const frame = this.#underWay.shift()
    if (frame === undefined) return
    if (!this.#network.passes(this.#from, this.#to)) {
      this.#hold(frame)
      return
    }
    world.trace.mixBytes(frame)
    const { repeatRatio, repeatMs } = this.#network.currentConditions()
    if (random.chance(repeatRatio)) {
      world.schedule('network', this.#network.receiver(this.#to), random.fraction() * repeatMs, () => this.#again(sender, frame))
    }
    this.#network.hand(sender, this.#to, frame)
  }

  #again(sender: Incarnation, frame: Buffer): void {
    this.#network.world.trace.mixBytes(frame)
    if (this.#network.passes(this.#from, this.#to)) this.#network.hand(sender, this.#to, frame)
  }

  #hold(frame: Buffer): void {
    this.#held.push(frame)
    if (this.#held.length > 1) return
    const { world } = this.#network
    const connection = this.#connection
    world.schedule('network', undefined, this.#network.currentConditions().noticeMs, () => {
      if (connection === this.#connection && this.#held.length > 0 && !this.#network.passes(this.#from, this.#to)) this.break(0)
    })
  }

  /** Notifies the sender once for all frames lost so far. */
  #notice(delayMs: number): void {
    const sender = this.#sender
    if (sender === undefined || this.#noticePending) return
    this.#noticePending = true
    this.#network.world.schedule('network', sender, delayMs, () => {
      this.#noticePending = false
      this.#network.unreachable(sender, this.#to)
    })
  }
}

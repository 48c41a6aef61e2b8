// SPDX-License-Identifier: Apache-2.0
// The network between the nodes of a cluster: the PeerTransport port of each process, and fault injection on their links.

import { asOneBuffer } from '#base/binary/gathered'
import type { NodeId, PeerTransport, TrafficClass, TransportHandler } from '#base/port/peer-transport'
import type { Incarnation } from '../../world/incarnation.ts'
import type { SimRandom } from '../../world/random.ts'
import type { World } from '../../world/world.ts'
import { Bandwidth } from './bandwidth.ts'
import type { PeerConditions } from './conditions.ts'
import { type LinkDependencies, PeerLink } from './peer-link.ts'
import { SnapshotStream } from './snapshot-stream.ts'

/** An upper bound on node ids, including those of broker-only nodes. */
const NODES_MAX = 2 ** 20
const CLASSES: readonly TrafficClass[] = ['control', 'append']

interface Endpoint {
  readonly incarnation: Incarnation
  readonly handler: TransportHandler
  /** The latest incarnation seen of each node. Frames from earlier ones are ignored (M4). */
  readonly heard: Map<NodeId, Incarnation>
}

export class PeerNetwork implements LinkDependencies {
  readonly world: World
  readonly random: SimRandom
  readonly bandwidth: Bandwidth
  #conditions: PeerConditions
  readonly #endpoints = new Map<NodeId, Endpoint>()
  readonly #links = new Map<number, PeerLink>()
  readonly #streams = new Set<SnapshotStream>()
  /** The cut links, one entry per direction. */
  readonly #cut = new Set<number>()
  /** Machines that have lost their power. */
  readonly #poweredOff = new Set<NodeId>()
  readonly #slow = new Map<number, number>()
  /** The relay of each direction that has one. */
  readonly #relays = new Map<number, NodeId>()

  constructor(world: World, random: SimRandom, conditions: PeerConditions) {
    this.world = world
    this.random = random
    this.bandwidth = new Bandwidth(world)
    this.#conditions = conditions
  }

  forIncarnation(incarnation: Incarnation): PeerTransport {
    let peers: ReadonlyMap<NodeId, string> | undefined
    let stopped = false
    // As in production, replies go to the address that the sender advertises.
    const isKnown = (node: NodeId): boolean =>
      peers === undefined || peers.has(node) || this.#endpoints.get(incarnation.node)?.heard.get(node)?.alive === true
    return {
      start: async (handler) => {
        this.#endpoints.set(incarnation.node, { incarnation, handler, heard: new Map() })
      },
      send: (to, traffic, frame) => {
        if (!incarnation.alive || stopped || !isKnown(to)) return
        this.#link(incarnation.node, to, traffic).send(incarnation, asOneBuffer(frame))
      },
      whenDrained: (to, _bytes, send) => {
        const backlogMs = this.bandwidth.backlogMs(to)
        if (backlogMs === 0) send()
        else this.world.schedule('network', incarnation, backlogMs, send)
      },
      sendSnapshot: (to, header, chunks) => incarnation.guard(this.#sendSnapshot(incarnation, to, header, chunks)),
      setPeers: (named) => {
        peers = named
      },
      stop: async () => {
        stopped = true
        if (this.#endpoints.get(incarnation.node)?.incarnation === incarnation) this.#endpoints.delete(incarnation.node)
      },
    }
  }

  /** Called when a process ends. Its peers notice immediately, except after a power loss. */
  end(incarnation: Incarnation, powerLost: boolean): void {
    if (this.#endpoints.get(incarnation.node)?.incarnation === incarnation) this.#endpoints.delete(incarnation.node)
    if (powerLost) this.#poweredOff.add(incarnation.node)
    else this.#poweredOff.delete(incarnation.node)
    for (const [key, link] of this.#links) {
      if (fromOf(key) === incarnation.node) link.senderEnded()
      else if (toOf(key) === incarnation.node) link.break(powerLost ? this.#conditions.noticeMs : this.#conditions.delayMsMin)
    }
    for (const stream of this.#streams)
      if (stream.from === incarnation.node || stream.to === incarnation.node) stream.abort('its process has ended')
  }

  // ---- fault injection

  set conditions(conditions: PeerConditions) {
    this.#conditions = conditions
  }

  cut(from: NodeId, to: NodeId): void {
    this.#cut.add(pair(from, to))
  }

  restore(from: NodeId, to: NodeId): void {
    if (!this.#cut.delete(pair(from, to))) return
    for (const traffic of CLASSES) this.#links.get(key(from, to, traffic))?.release()
  }

  /** Adds latency to a link. 0 removes it. */
  slow(from: NodeId, to: NodeId, extraMs: number): void {
    if (extraMs === 0) this.#slow.delete(pair(from, to))
    else this.#slow.set(pair(from, to), extraMs)
  }

  /** All connections of both directions break at once. */
  reset(a: NodeId, b: NodeId): void {
    for (const traffic of CLASSES) {
      this.#links.get(key(a, b, traffic))?.break(this.#conditions.delayMsMin)
      this.#links.get(key(b, a, traffic))?.break(this.#conditions.delayMsMin)
    }
    for (const stream of this.#streams) if (stream.isBetween(a, b)) stream.abort('the connection was reset')
  }

  /** Clears all link faults, leaving only the base conditions. */
  heal(): void {
    for (const cut of [...this.#cut]) this.restore(Math.floor(cut / NODES_MAX), cut % NODES_MAX)
    this.#slow.clear()
  }

  // ---- used by relay routers

  get relays(): readonly NodeId[] {
    return [...this.#relays.values()]
  }

  /** As in production, a change of route breaks the connections. */
  setRoute(from: NodeId, to: NodeId, relay: NodeId | undefined): void {
    if (relay === undefined) this.#relays.delete(pair(from, to))
    else this.#relays.set(pair(from, to), relay)
    this.reset(from, to)
  }

  /** Whether a direct TCP connection works, which takes both directions. */
  connects(a: NodeId, b: NodeId): boolean {
    return this.#endpoints.has(a) && this.#endpoints.has(b) && !this.#cut.has(pair(a, b)) && !this.#cut.has(pair(b, a))
  }

  connectsOnRoute(from: NodeId, to: NodeId): boolean {
    const relay = this.#relays.get(pair(from, to))
    return relay === undefined ? this.connects(from, to) : this.connects(from, relay) && this.connects(relay, to)
  }

  // ---- used by links and streams

  currentConditions(): PeerConditions {
    return this.#conditions
  }

  passes(from: NodeId, to: NodeId): boolean {
    return this.#relays.has(pair(from, to)) ? this.connectsOnRoute(from, to) : !this.#cut.has(pair(from, to))
  }

  extraDelayMs(from: NodeId, to: NodeId): number {
    return this.#slow.get(pair(from, to)) ?? 0
  }

  receiver(node: NodeId): Incarnation | undefined {
    return this.#endpoints.get(node)?.incarnation
  }

  hand(from: Incarnation, to: NodeId, frame: Buffer): void {
    const endpoint = this.#endpoints.get(to)
    if (endpoint === undefined || (endpoint.heard.get(from.node)?.number ?? 0) > from.number) return
    endpoint.heard.set(from.node, from)
    endpoint.handler.onFrame(from.node, frame)
  }

  unreachable(incarnation: Incarnation, peer: NodeId): void {
    const endpoint = this.#endpoints.get(incarnation.node)
    if (endpoint?.incarnation !== incarnation) return
    endpoint.handler.onUnreachable(peer)
    // A machine without power sends no reset.
    if (!this.#endpoints.has(peer) && !this.#poweredOff.has(peer) && this.passes(incarnation.node, peer)) endpoint.handler.onGone(peer)
  }

  async #sendSnapshot(incarnation: Incarnation, to: NodeId, header: Buffer, chunks: AsyncIterable<Buffer>): Promise<void> {
    const endpoint = this.#endpoints.get(to)
    if (endpoint === undefined || !this.passes(incarnation.node, to)) {
      await this.#later(incarnation, this.#conditions.reconnectMs)
      throw new Error(`node ${to} cannot be reached`)
    }
    const stream = new SnapshotStream(this, incarnation, endpoint.incarnation, this.#conditions.snapshot)
    this.#streams.add(stream)
    try {
      await stream.carry(header, chunks, endpoint.handler)
    } finally {
      this.#streams.delete(stream)
    }
  }

  #later(incarnation: Incarnation, delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.world.schedule('network', incarnation, delayMs, resolve)
    })
  }

  #link(from: NodeId, to: NodeId, traffic: TrafficClass): PeerLink {
    const at = key(from, to, traffic)
    let link = this.#links.get(at)
    if (link === undefined) {
      link = new PeerLink(from, to, traffic, this)
      this.#links.set(at, link)
    }
    return link
  }
}

const pair = (from: NodeId, to: NodeId): number => from * NODES_MAX + to
const key = (from: NodeId, to: NodeId, traffic: TrafficClass): number => pair(from, to) * CLASSES.length + CLASSES.indexOf(traffic)
const fromOf = (at: number): NodeId => Math.floor(at / (NODES_MAX * CLASSES.length))
const toOf = (at: number): NodeId => Math.floor(at / CLASSES.length) % NODES_MAX

// SPDX-License-Identifier: Apache-2.0
// Packet tracing for troubleshooting. Only connections that may match a trace are tapped.
import { hostOf } from '#base/address'
import type { Clock } from '#base/port/clock'
import { matches } from '#base/topic-filter'

/** A decoded packet. Fields that the packet lacks are absent. */
export interface PacketSummary {
  readonly type: string
  /** Size of the whole packet. */
  readonly bytes: number
  /** CONNECT only; may be empty. */
  readonly clientId?: string
  /** Absent in a PUBLISH that names its topic by `topicAlias` alone. */
  readonly topic?: string
  readonly topicAlias?: number
  readonly qos?: number
  readonly retain?: boolean
  readonly duplicate?: boolean
  readonly packetId?: number
  readonly reasonCode?: number
  /** The first reason codes of a SUBACK or UNSUBACK. */
  readonly reasonCodes?: readonly number[]
  /** The first filters of a SUBSCRIBE or UNSUBSCRIBE. */
  readonly filters?: readonly string[]
  /** A copy of the start of the payload. */
  readonly payload?: Buffer
  readonly payloadBytes?: number
}

/** Receives whole packets, and must not retain the buffer. */
export type Tap = (packets: Buffer) => void

export interface TracedConnection {
  /** Host and port. */
  readonly remote: string
  /** Undefined until the client has sent or been assigned an id. */
  readonly clientId: string | undefined
  readonly isTapped: boolean
  /** Decodes tapped bytes with the connection's protocol. */
  read(packets: Buffer, see: (packet: PacketSummary) => void): void
  /** Installs the taps, or removes them if both are undefined. */
  tap(received: Tap | undefined, sent: Tap | undefined): void
  /** Resolves a topic alias in the given direction. */
  topicOf(alias: number, direction: Direction): string | undefined
}

/** As the broker sees it. */
export type Direction = 'in' | 'out'

export interface TracedPacket extends PacketSummary {
  readonly timeMs: number
  readonly direction: Direction
  readonly remote: string
  readonly client: string | undefined
}

/** All given fields must match. */
export interface TraceTarget {
  readonly clientId?: string | undefined
  /** Host, or host and port, that clients connect from. */
  readonly address?: string | undefined
  /** A topic filter, which restricts the trace to matching PUBLISH packets. */
  readonly topic?: string | undefined
}

export interface Trace {
  readonly target: TraceTarget
  readonly see: (packet: TracedPacket) => void
}

export class PacketTraces {
  readonly #clock: Clock
  readonly #open = new Set<Trace>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get size(): number {
    return this.#open.size
  }

  /** `connections` are those open now. Pass later ones to `tapIfMatching`. */
  open(trace: Trace, connections: Iterable<TracedConnection>): void {
    this.#open.add(trace)
    for (const connection of connections) this.tapIfMatching(connection)
  }

  /** Taps are removed lazily, on each connection's next packet. */
  close(trace: Trace): void {
    this.#open.delete(trace)
  }

  tapIfMatching(connection: TracedConnection): void {
    if (!connection.isTapped && this.mayMatch(connection.remote, connection.clientId)) new ConnectionTap(this, connection)
  }

  /** `clientId`: undefined while it is not known. */
  mayMatch(remote: string, clientId: string | undefined): boolean {
    for (const { target } of this.#open) if (matchesClient(target, remote, clientId ?? target.clientId)) return true
    return false
  }

  see(packet: PacketSummary, direction: Direction, remote: string, client: string | undefined): void {
    const seen = { ...packet, timeMs: this.#clock.realtime(), direction, remote, client }
    for (const { target, see } of this.#open) if (matchesClient(target, remote, client) && matchesTopic(target, packet.topic)) see(seen)
  }
}

/** Decodes one connection's packets until no trace matches the connection. */
class ConnectionTap {
  readonly #traces: PacketTraces
  readonly #connection: TracedConnection
  #clientId: string | undefined

  constructor(traces: PacketTraces, connection: TracedConnection) {
    this.#traces = traces
    this.#connection = connection
    connection.tap(
      (packets) => this.#read(packets, 'in'),
      (packets) => this.#read(packets, 'out'),
    )
  }

  #read(packets: Buffer, direction: Direction): void {
    const { remote, clientId } = this.#connection
    this.#clientId = clientId ?? this.#clientId
    if (!this.#traces.mayMatch(remote, this.#clientId)) {
      this.#connection.tap(undefined, undefined)
      return
    }
    this.#connection.read(packets, (packet) => {
      this.#clientId ??= packet.clientId || undefined
      const topic = packet.topicAlias === undefined ? undefined : this.#connection.topicOf(packet.topicAlias, direction)
      this.#traces.see(topic === undefined ? packet : { ...packet, topic }, direction, remote, this.#clientId)
    })
  }
}

const matchesClient = (target: TraceTarget, remote: string, clientId: string | undefined): boolean =>
  (target.clientId === undefined || target.clientId === clientId) &&
  (target.address === undefined || target.address === remote || target.address === hostOf(remote))

const matchesTopic = ({ topic: filter }: TraceTarget, topic: string | undefined): boolean =>
  filter === undefined || (topic !== undefined && matches(filter, topic))

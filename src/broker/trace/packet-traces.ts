// SPDX-License-Identifier: Apache-2.0
// Packet tracing for troubleshooting. MQTT connections that may match a trace are tapped. The other protocols ask for a sink
// per request or frame, and summarize it only if they get one.
import { hostOf } from '#base/address'
import type { Clock } from '#base/port/clock'
import { matches } from '#base/topic-filter'

/** A decoded packet. Fields that the packet lacks are absent. */
export interface PacketSummary {
  readonly type: string
  /** Size of the whole packet. Absent where it is summarized before it is encoded. */
  readonly bytes?: number
  /** The other fields that may be shown, as text. */
  readonly detail?: string | undefined
  /** Further names by which a trace finds the message, such as its exchange and queue. */
  readonly aliases?: readonly string[]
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

export type PacketSink = (direction: Direction, packet: PacketSummary) => void

/** The protocol whose connections are tapped. */
export const TAPPED_PROTOCOL = 'mqtt'

export interface TracedPacket extends PacketSummary {
  readonly protocol: string
  readonly timeMs: number
  readonly direction: Direction
  readonly remote: string
  readonly client: string | undefined
}

/** All given fields must match. */
export interface TraceTarget {
  readonly protocol?: string | undefined
  readonly clientId?: string | undefined
  /** Host, or host and port, that clients connect from. */
  readonly address?: string | undefined
  /** A topic filter, which restricts the trace to matching messages. */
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
    for (const { target } of this.#open) if (matchesClient(target, TAPPED_PROTOCOL, remote, clientId ?? target.clientId)) return true
    return false
  }

  /** Undefined unless a trace matches the client. Allocates nothing while there is no trace. */
  sinkFor(protocol: string, channel: { readonly remote: string }, clientId: string | undefined): PacketSink | undefined {
    return this.#open.size === 0 ? undefined : this.#matchingSink(protocol, channel.remote, clientId)
  }

  #matchingSink(protocol: string, remote: string, clientId: string | undefined): PacketSink | undefined {
    for (const { target } of this.#open)
      if (matchesClient(target, protocol, remote, clientId))
        return (direction, packet) => this.see(packet, direction, protocol, remote, clientId)
    return undefined
  }

  see(packet: PacketSummary, direction: Direction, protocol: string, remote: string, client: string | undefined): void {
    const seen = { ...packet, timeMs: this.#clock.realtime(), direction, protocol, remote, client }
    for (const { target, see } of this.#open) if (matchesClient(target, protocol, remote, client) && matchesTopic(target, packet)) see(seen)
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
      this.#traces.see(topic === undefined ? packet : { ...packet, topic }, direction, TAPPED_PROTOCOL, remote, this.#clientId)
    })
  }
}

const matchesClient = (target: TraceTarget, protocol: string, remote: string, clientId: string | undefined): boolean =>
  (target.protocol === undefined || target.protocol === protocol) &&
  (target.clientId === undefined || target.clientId === clientId) &&
  (target.address === undefined || target.address === remote || target.address === hostOf(remote))

const matchesTopic = ({ topic: filter }: TraceTarget, { topic, aliases = [] }: PacketSummary): boolean =>
  filter === undefined || (topic !== undefined && matches(filter, topic)) || aliases.some((alias) => matches(filter, alias))

// SPDX-License-Identifier: Apache-2.0
// Implements PeerTransport for Raft, with one connection per peer and traffic class and one per snapshot.

import { assert } from '#base/assert'
import type { Gathered } from '#base/binary/gathered'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import type { NodeId, PeerTransport, TrafficClass, TransportHandler } from '#base/port/peer-transport'
import { FRAMES_CALL, FrameSender } from './frame-sender.ts'
import type { GrpcMetrics } from './grpc-metrics.ts'
import type { GrpcPool } from './grpc-pool.ts'
import { forNodesOnly, type GrpcServer } from './grpc-server.ts'
import { Relay, type RelayPorts } from './relay/relay.ts'
import { InboundPeers } from './trust/inbound-peers.ts'
import { isNode, type PeerAuthenticator, type Session } from './trust/peer-authenticator.ts'
import { refusal } from './trust/peer-registry.ts'
import { decodeFrames } from './wire/peer-codec.ts'
import { IncomingSnapshots, OutgoingSnapshot, RESUMABLE_SNAPSHOT_CALL } from './wire/resumable-snapshot.ts'
import { receiveSnapshot, snapshotParts } from './wire/snapshot-stream.ts'
import type { ClientWire, ServerWire } from './wire/wire.ts'

/** Send queue limits per peer. Dropping is safe: late votes are useless, and entries are resent from the log. */
const QUEUE_BYTES_MAX: Readonly<Record<TrafficClass, number>> = { control: 4 * 1024 * 1024, append: 16 * 1024 * 1024 }
/** Concurrent snapshots in each direction. */
const SNAPSHOTS_MAX = 2

interface Peer {
  readonly address: string
  readonly senders: Readonly<Record<TrafficClass, FrameSender>>
}

export class GrpcTransport implements PeerTransport {
  readonly #logger: Logger
  readonly #server: GrpcServer
  readonly #authenticator: PeerAuthenticator
  readonly #pool: GrpcPool
  readonly #metrics: GrpcMetrics
  readonly #relay: Relay
  readonly #peers = new Map<NodeId, Peer>()
  /** The addresses from `setPeers`. */
  #addresses: ReadonlyMap<NodeId, string> = new Map()
  readonly #inboundPeers = new InboundPeers(() => this.#updateRoutes())
  #handler: TransportHandler | undefined
  readonly #snapshots = { in: 0, out: 0 }
  readonly #incoming: IncomingSnapshots
  #lastSnapshotId = 0

  constructor(ports: RelayPorts, server: GrpcServer, authenticator: PeerAuthenticator, pool: GrpcPool, metrics: GrpcMetrics) {
    this.#logger = ports.logger
    this.#server = server
    this.#authenticator = authenticator
    this.#pool = pool
    this.#metrics = metrics
    this.#relay = new Relay(ports, server, pool, {
      addresses: () => this.#knownAddresses(),
      isResponsive: (node) => this.#peers.get(node)?.senders.control.isResponsive === true,
      onRerouted: (node) => {
        this.#updateRoutes()
        this.#handler?.onUnreachable(node)
      },
    })
    server.handleWire(FRAMES_CALL, (wire, session) => this.#receiveFrames(wire, session))
    this.#incoming = new IncomingSnapshots(pool.clock, (from, parts) => this.#receiveSnapshot(from, parts))
    server.handleWire(RESUMABLE_SNAPSHOT_CALL, (wire, session) => {
      if (!isNode(session)) throw forNodesOnly(RESUMABLE_SNAPSHOT_CALL)
      this.#incoming.serve(wire, session.peer)
    })
  }

  /** The relay of each peer that is not reached directly. */
  get relays(): ReadonlyMap<NodeId, NodeId> {
    return this.#relay.relays
  }

  start(handler: TransportHandler): Promise<void> {
    assert(this.#handler === undefined, 'a transport is started once')
    this.#handler = handler
    this.#updateRoutes()
    this.#relay.start()
    return Promise.resolve()
  }

  send(to: NodeId, traffic: TrafficClass, frame: Gathered): void {
    const peer = this.#peers.get(to)
    if (peer === undefined) this.#handler?.onUnreachable(to)
    else peer.senders[traffic].send(frame)
  }

  whenDrained(to: NodeId, bytes: number, send: () => void): void {
    const peer = this.#peers.get(to)
    if (peer === undefined) send()
    else peer.senders.append.whenDrained(bytes, send)
  }

  isCongested(to: NodeId, bytes: number): boolean {
    return this.#peers.get(to)?.senders.append.isCongested(bytes) === true
  }

  async sendSnapshot(to: NodeId, header: Buffer, chunks: AsyncIterable<Buffer>): Promise<void> {
    if (this.#snapshots.out >= SNAPSHOTS_MAX) throw tooManySnapshots('sends')
    this.#snapshots.out++
    try {
      const link = await this.#pool.connect(to)
      try {
        const transfer = new OutgoingSnapshot(this.#pool.clock, ++this.#lastSnapshotId, () => this.#reconnectSnapshot(to))
        await transfer.send(await link.wire(RESUMABLE_SNAPSHOT_CALL), snapshotParts(header, chunks))
      } finally {
        link.close()
      }
    } finally {
      this.#snapshots.out--
    }
  }

  setPeers(peers: ReadonlyMap<NodeId, string>): void {
    this.#addresses = new Map(peers)
    this.#updateRoutes()
  }

  stop(): Promise<void> {
    this.#handler = undefined
    this.#relay.stop()
    this.#incoming.abort()
    for (const peer of this.#peers.values()) disconnect(peer)
    this.#peers.clear()
    return Promise.resolve()
  }

  /** An address from `setPeers` overrides the one that a peer advertises. */
  #knownAddresses(): ReadonlyMap<NodeId, string> {
    return new Map([...this.#inboundPeers.addresses, ...this.#addresses])
  }

  #updateRoutes(): void {
    const addresses = new Map([...this.#knownAddresses()].map(([node, address]) => [node, this.#relay.entranceTo(node) ?? address]))
    this.#pool.setPeers(addresses)
    if (this.#handler !== undefined) this.#connect(addresses)
  }

  /** Creates and closes senders to match the addresses. */
  #connect(addresses: ReadonlyMap<NodeId, string>): void {
    for (const [node, peer] of this.#peers) {
      if (addresses.get(node) === peer.address) continue
      disconnect(peer)
      this.#peers.delete(node)
    }
    for (const [node, address] of addresses) {
      if (node === this.#pool.self || this.#peers.has(node)) continue
      this.#peers.set(node, {
        address,
        senders: { control: this.#createSender(node, 'control'), append: this.#createSender(node, 'append') },
      })
    }
  }

  /** Closes the streams to a node, so that it receives nothing more without a new handshake. */
  #reconnect(node: NodeId): void {
    const peer = this.#peers.get(node)
    if (peer === undefined) return
    disconnect(peer)
    this.#peers.delete(node)
    this.#updateRoutes()
  }

  #createSender(node: NodeId, traffic: TrafficClass): FrameSender {
    return new FrameSender(this.#pool.clock, this.#pool.backoff(), {
      queueBytesMax: QUEUE_BYTES_MAX[traffic],
      connect: () => this.#pool.connect(node),
      onLoss: () => this.#handler?.onUnreachable(node),
      onFailure: (error) => {
        if (error.detail['isRefused'] === true) {
          this.#incoming.abort(node)
          this.#handler?.onGone(node)
        }
        this.#pool.reportFailure(node, error)
      },
    })
  }

  #receiveFrames(wire: ServerWire, session: Session): void {
    if (!isNode(session)) throw forNodesOnly(FRAMES_CALL)
    if (this.#handler === undefined) throw notReady()
    const { peer, address } = session
    const leave = address === '' ? undefined : this.#inboundPeers.addStream(peer.nodeId, address)
    this.#metrics.streams++
    const onClosed = (): void => {
      this.#metrics.streams--
      leave?.()
    }
    wire.listen({
      onMessage: (message) => {
        try {
          this.#deliver(message, session)
        } catch (error) {
          // A PlatformError is the peer's doing and closes only its stream. Anything else is a bug.
          if (!isPlatformError(error)) throw error
          this.#logger.log('warn', 'closed a stream from another node', { node: peer.nodeId, reason: messageOf(error) })
          this.#server.failWire(FRAMES_CALL, wire, error)
          onClosed()
        }
      },
      onEnd: () => {
        wire.end()
        onClosed()
      },
      onBreak: onClosed,
    })
    wire.accept()
  }

  #deliver(message: Buffer, session: Session): void {
    const { nodeId } = session.peer
    if (!this.#authenticator.isNewest(session)) throw new PlatformError(ERROR_CODES.fenced, `node ${nodeId} has restarted`)
    if (this.#authenticator.isOutdated(session)) {
      this.#reconnect(nodeId)
      throw refusal('version', `the cluster version is now higher than the program version of node ${nodeId}`, nodeId)
    }
    if (this.#handler === undefined) throw notReady()
    for (const frame of decodeFrames(message)) this.#handler?.onFrame(nodeId, frame)
  }

  async #reconnectSnapshot(to: NodeId): Promise<ClientWire> {
    if (this.#handler === undefined) throw notReady()
    return await (await this.#pool.connect(to)).wire(RESUMABLE_SNAPSHOT_CALL)
  }

  async #receiveSnapshot(from: NodeId, parts: AsyncIterable<Buffer>): Promise<void> {
    // This is backpressure, not a failure: the sender tries again.
    if (this.#snapshots.in >= SNAPSHOTS_MAX) throw tooManySnapshots('receives')
    this.#snapshots.in++
    try {
      const { header, chunks } = await receiveSnapshot(parts)
      if (this.#handler === undefined) throw notReady()
      await this.#handler.onSnapshot(from, header, chunks)
    } catch (error) {
      this.#logger.log('warn', 'failed to receive a snapshot', { node: from, reason: messageOf(error) })
      throw error
    } finally {
      this.#snapshots.in--
    }
  }
}

function disconnect({ senders }: Peer): void {
  senders.control.close()
  senders.append.close()
}

const notReady = (): PlatformError => new PlatformError(ERROR_CODES.notReady, 'the node is starting or stopping')

const tooManySnapshots = (verb: string): PlatformError =>
  new PlatformError(ERROR_CODES.quotaExceeded, `a node ${verb} at most ${SNAPSHOTS_MAX} snapshots at once`)

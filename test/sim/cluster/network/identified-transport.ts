// SPDX-License-Identifier: Apache-2.0
// Peer identity checks (R35) on the simulated network, with production's identity file, known disks and registry. A hello before every
// frame replaces the connection handshake. Authentication is omitted.

import { must } from '#base/assert'
import { asOneBuffer, type Gathered } from '#base/binary/gathered'
import type { Component } from '#base/component'
import { loadConfig } from '#base/config/load'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId, PeerTransport, TrafficClass, TransportHandler } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import { type HandshakeObserver, PeerFile } from '#server'
import { openIdentity } from '../../../../roles/cluster/identity.ts'
import { isDiskLost, PeerRegistry, type RefusalReason, refusal } from '../../../../src/server/grpc/trust/peer-registry.ts'
import { decodeHello, encodeHello } from '../../../../src/server/grpc/wire/peer-codec.ts'
import { SimFailure } from '../../world/world.ts'

/** The message tag: a hello and a frame follow, or else the reason for a refusal as JSON. */
const HELLO = 0
const REFUSAL = 1
const HEAD_BYTES = 3
const NONCE = Buffer.alloc(16)
const PLACE = { dataPath: '/data', dataDirectories: ['wal', 'snapshot'] }

export class IdentifiedTransport implements PeerTransport {
  readonly #node: NodeId
  readonly #ports: Ports
  readonly #inner: PeerTransport
  /** The latest hello of each admitted peer. */
  readonly #admitted = new Map<NodeId, string>()
  #opened: PeerRegistry | undefined

  constructor(node: NodeId, ports: Ports, inner: PeerTransport) {
    this.#node = node
    this.#ports = ports
    this.#inner = inner
  }

  /** Must start before the node's other components. */
  get identity(): Component {
    return { name: 'identity', start: () => this.#open(), stop: async () => {} }
  }

  start(handler: TransportHandler): Promise<void> {
    return this.#inner.start({
      onFrame: (from, bytes) => {
        const { kind, head, rest } = split(bytes)
        if (kind === REFUSAL) this.#refused(JSON.parse(head.toString()) as { readonly reason: RefusalReason; readonly node: NodeId })
        else if (this.#admitted.get(from) === head.toString('latin1')) handler.onFrame(from, rest)
        // What comes meanwhile is lost, as on a connection that is being made.
        else void this.#handshake(from, head)
      },
      onUnreachable: (node) => handler.onUnreachable(node),
      onGone: (node) => handler.onGone(node),
      onSnapshot: async (from, bytes, chunks) => {
        const { head, rest } = split(bytes)
        if (!(await this.#handshake(from, head))) throw new Error('its sender is not taken in')
        await handler.onSnapshot(from, rest, chunks)
      },
    })
  }

  send(to: NodeId, traffic: TrafficClass, frame: Gathered): void {
    this.#inner.send(to, traffic, this.#introduced(to, asOneBuffer(frame)))
  }

  sendSnapshot(to: NodeId, header: Buffer, chunks: AsyncIterable<Buffer>): Promise<void> {
    return this.#inner.sendSnapshot(to, this.#introduced(to, header), chunks)
  }

  setPeers(peers: ReadonlyMap<NodeId, string>): void {
    this.#inner.setPeers(peers)
  }

  stop(): Promise<void> {
    return this.#inner.stop()
  }

  get #registry(): PeerRegistry {
    return must(this.#opened, 'a node knows who it is before it talks')
  }

  async #open(): Promise<void> {
    const { disk, clock, random } = this.#ports
    const loaded = loadConfig({ settings: [`node_id=${this.#node}`] })
    if (loaded.kind !== 'loaded') throw new SimFailure(`the configuration is refused: ${JSON.stringify(loaded.problems)}`)
    const { diskId } = await openIdentity(disk, random.stream('identity'), loaded.config, PLACE)
    const known = await PeerFile.open(disk, clock, { clusterId: '', generation: 0, origin: 'empty' })
    const self = { clusterName: 'simulated', nodeId: this.#node, diskId, bootEpoch: known.bootEpoch, address: `node-${this.#node}:1` }
    const observer: HandshakeObserver = {
      hasQuorum: () => false,
      onVerdict: ({ kind }) => kind === 'stop' && this.#refused({ reason: 'disk', node: this.#node }),
    }
    this.#opened = new PeerRegistry({ ...self, observer }, known)
  }

  /** Returns whether the peer is admitted, and otherwise sends it the reason. */
  async #handshake(from: NodeId, head: Buffer): Promise<boolean> {
    const hello = decodeHello(head)
    try {
      const objection = this.#registry.validateHello(hello, `node-${from}:1`)
      if (objection !== undefined) throw objection
      await this.#registry.admit(hello)
      this.#admitted.set(from, head.toString('latin1'))
      return true
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.refusedByPeer)) throw error
      this.#inner.send(from, 'control', joined(REFUSAL, Buffer.from(JSON.stringify(error.detail)), Buffer.alloc(0)))
      return false
    }
  }

  /** Handles a refusal as production's connection pool does. */
  #refused({ reason, node }: { readonly reason: RefusalReason; readonly node: NodeId }): void {
    const cause = refusal(reason, `node ${node} is refused by a peer: ${reason}`, node)
    if (isDiskLost(cause, this.#node)) this.#ports.crash(new PlatformError(ERROR_CODES.dataDamaged, cause.message, { cause }))
  }

  #introduced(to: NodeId, frame: Buffer): Buffer {
    return joined(HELLO, encodeHello(this.#registry.hello(to, NONCE)), frame)
  }
}

function joined(kind: number, head: Buffer, rest: Buffer): Buffer {
  const prefix = Buffer.alloc(HEAD_BYTES)
  prefix.writeUInt8(kind)
  prefix.writeUInt16BE(head.length, 1)
  return Buffer.concat([prefix, head, rest])
}

function split(bytes: Buffer): { readonly kind: number; readonly head: Buffer; readonly rest: Buffer } {
  const end = HEAD_BYTES + bytes.readUInt16BE(1)
  return { kind: bytes.readUInt8(), head: bytes.subarray(HEAD_BYTES, end), rest: bytes.subarray(end) }
}

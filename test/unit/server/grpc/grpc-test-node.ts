// SPDX-License-Identifier: Apache-2.0
// Nodes that communicate over loopback sockets and record their events. Tests wait for conditions, never for a fixed time.

import type { TestContext } from 'node:test'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import type { LogFields } from '#base/port/logger'
import type { Metrics } from '#base/port/metrics'
import type { NodeId, PeerTransport, TransportHandler } from '#base/port/peer-transport'
import type { RpcClient } from '#contract/client/cluster/rpc'
import { CryptoRandom, directSocket, NodeClock } from '#runtime'
import { type ClusterProtection, type ClusterTls, type GrpcServer, type HandshakeObserver, type KnownPeers, refusalText } from '#server'
import { createClusterGrpc } from '../../../../src/server/grpc/index.ts'
import { type PeerRecord, UNKNOWN_LINEAGE, UNKNOWN_PEER } from '../../../../src/server/grpc/trust/disk-evidence.ts'
import { PeerAuthenticator } from '../../../../src/server/grpc/trust/peer-authenticator.ts'

/** Remembers disks but no incarnations, so that a test can restart a node without carrying its memory over. */
export class RememberedPeers implements KnownPeers {
  readonly lineage = { ...UNKNOWN_LINEAGE, origin: 'empty' } as const
  clusterVersion = 0
  readonly isAlone = true
  readonly addresses = new Map<NodeId, string>()
  readonly disks = new Map<NodeId, string>()

  get(node: NodeId): PeerRecord {
    return { ...UNKNOWN_PEER, disk: this.disks.get(node) ?? '' }
  }

  remember(node: NodeId, { disk }: PeerRecord): Promise<void> {
    this.disks.set(node, disk)
    return Promise.resolve()
  }
}

export interface GrpcTestNodeOptions {
  readonly nodeId: NodeId
  readonly clusterName?: string
  readonly diskId?: string
  readonly numbers?: ReadonlyMap<string, number>
  readonly bootEpoch?: number
  /** Overrides the protocol versions that the node supports. */
  readonly protocol?: { readonly min: number; readonly max: number }
  readonly programVersion?: number
  /** What a reload reads. */
  readonly readTls?: () => Promise<ClusterTls | undefined>
  /** The node's advertised address. */
  readonly address?: string
  readonly protection?: ClusterProtection
  readonly known?: RememberedPeers
  readonly port?: number
  readonly messageBytesMax?: number
  /** Called with each frame after it is recorded. */
  readonly onFrame?: (from: NodeId, frame: Buffer) => void
  readonly onSnapshot?: TransportHandler['onSnapshot']
}

export const OPEN: ClusterProtection = { secret: '', tls: undefined }

/** Until the test ends, nodes refuse every dedicated socket, so that streams fall back to gRPC as behind an HTTP/2 proxy. */
export function refuseSockets({ mock }: TestContext): void {
  // A mock of a mock would outlive the test.
  if (Reflect.get(PeerAuthenticator.prototype.redeem, 'mock') === undefined)
    mock.method(PeerAuthenticator.prototype, 'redeem', () => undefined)
}

export const SOCKET_STREAMS = 'robustmq_grpc_socket_streams_total'

export class GrpcTestNode {
  readonly nodeId: NodeId
  readonly transport: PeerTransport
  readonly client: RpcClient
  readonly server: GrpcServer
  readonly relays: () => ReadonlyMap<NodeId, NodeId>
  readonly known: RememberedPeers
  readonly frames: { readonly from: NodeId; readonly frame: Buffer }[] = []
  readonly unreachable: NodeId[] = []
  readonly gone: NodeId[] = []
  readonly lines: { readonly message: string; readonly fields: LogFields }[] = []
  readonly crashes: Error[] = []
  /** Metric values, by name and label values. */
  readonly counts = new Map<string, number>()
  readonly gauges = new Map<string, () => number>()
  readonly #options: GrpcTestNodeOptions
  #waiting: (() => void)[] = []
  #isStopped = false

  static async start(context: Pick<TestContext, 'after'>, options: GrpcTestNodeOptions): Promise<GrpcTestNode> {
    const node = new GrpcTestNode(options)
    await node.server.start()
    await node.transport.start({
      onFrame: (from, frame) => {
        node.frames.push({ from, frame })
        node.#wake()
        options.onFrame?.(from, frame)
      },
      onUnreachable: (peer) => {
        node.unreachable.push(peer)
        node.#wake()
      },
      onGone: (peer) => {
        node.gone.push(peer)
        node.#wake()
      },
      onSnapshot: options.onSnapshot ?? (() => Promise.resolve()),
    })
    context.after(() => node.stop())
    return node
  }

  private constructor(options: GrpcTestNodeOptions) {
    const { nodeId, clusterName = 'bench', diskId = `disk-${nodeId}`, bootEpoch = 1, protection = OPEN } = options
    this.#options = options
    this.nodeId = nodeId
    this.known = options.known ?? new RememberedPeers()
    const logger = {
      log: (_level: string, message: string, fields: LogFields = {}) => {
        this.lines.push({ message, fields })
        this.#wake()
      },
      scope: () => logger,
    }
    const crash = (reason: Error): void => {
      this.crashes.push(reason)
      this.#wake()
    }
    const metrics: Metrics = {
      counter: (name, _help, labels = {}) => ({ add: (count) => this.#count(`${name} ${Object.values(labels).join()}`.trim(), count) }),
      gauge: (name, _help, read) => this.gauges.set(name, read),
      histogram: () => ({ observe: () => undefined }),
    }
    const ports = { clock: new NodeClock(), random: new CryptoRandom(), logger, crash, metrics }
    const self = { clusterName, nodeId, diskId, bootEpoch, address: options.address ?? '', numbers: options.numbers ?? new Map() }
    const { port = 0, messageBytesMax = 4 * 1024 * 1024 } = options
    const { readTls } = options
    const server = { host: '127.0.0.1', port, protection, messageBytesMax, directSocket, ...(readTls && { readTls }) }
    const observer: HandshakeObserver = {
      hasQuorum: () => false,
      onVerdict: (verdict, peer) => verdict.kind === 'stop' && crash(new Error(refusalText(verdict, nodeId, peer.node))),
    }
    const grpc = createClusterGrpc(
      ports,
      { ...self, observer, programVersion: options.programVersion ?? VERSION_FLOOR },
      this.known,
      server,
      options.protocol,
    )
    this.transport = grpc.transport
    this.client = grpc.client
    this.server = grpc.server
    this.relays = grpc.relays
  }

  get address(): string {
    return String(this.server.addresses()[0]).replace('grpc ', '')
  }

  get port(): number {
    return Number(this.address.split(':')[1])
  }

  knows(...peers: readonly { readonly nodeId: NodeId; readonly address: string }[]): void {
    this.transport.setPeers(new Map(peers.map(({ nodeId, address }) => [nodeId, address])))
  }

  send(to: NodeId, words: string, traffic: 'control' | 'append' = 'control'): void {
    this.transport.send(to, traffic, Buffer.from(words))
  }

  words(): readonly string[] {
    return this.frames.map(({ frame }) => frame.toString())
  }

  reasons(): readonly string[] {
    return this.lines.map(({ fields }) => String(fields['reason']))
  }

  /** Resolves once the condition holds. It is checked on every event of this node. */
  until(holds: () => boolean): Promise<void> {
    if (holds()) return Promise.resolve()
    return new Promise((resolve) => {
      const check = (): void => {
        if (holds()) resolve()
        else this.#waiting.push(check)
      }
      this.#waiting.push(check)
    })
  }

  async stop(): Promise<void> {
    if (this.#isStopped) return
    this.#isStopped = true
    this.transport.setPeers(new Map())
    await this.transport.stop()
    await this.server.stop()
  }

  /** Restarts the node at the same address, with the given option changes. */
  async restart(context: TestContext, changes: Partial<GrpcTestNodeOptions>): Promise<GrpcTestNode> {
    const { port } = this
    await this.stop()
    return GrpcTestNode.start(context, { ...this.#options, port, known: this.known, ...changes })
  }

  #count(name: string, count: number): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + count)
  }

  #wake(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const check of waiting) check()
  }
}

/** Two nodes that know each other. */
export async function pair(
  context: TestContext,
  first: Partial<GrpcTestNodeOptions> = {},
  second: Partial<GrpcTestNodeOptions> = {},
): Promise<readonly [GrpcTestNode, GrpcTestNode]> {
  const one = await GrpcTestNode.start(context, { nodeId: 1, ...first })
  const two = await GrpcTestNode.start(context, { nodeId: 2, ...second })
  one.knows(two)
  two.knows(one)
  return [one, two]
}

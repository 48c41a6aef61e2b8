// SPDX-License-Identifier: Apache-2.0
// Routes around cut links: gives the router real probes and tunnels, and serves both to other nodes.
//
//   Relay/probe    request: target (tunnel.ts)    answer: one byte, 1 if the relay reaches the target directly
//   Relay/tunnel   two-way stream (tunnel.ts)
import { isPlatformError } from '#base/error'
import type { Logger } from '#base/port/logger'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexHandler, RpcServer, UnaryHandler } from '#contract/client/cluster/rpc'
import { GrpcClient } from '../grpc-client.ts'
import type { GrpcPool } from '../grpc-pool.ts'
import { RelayRouter, type RouterPorts } from './relay-router.ts'
import { decodeTarget, encodeTarget, serveTunnel, TunnelEntrance } from './tunnel.ts'

const SERVICE = 'Relay'
const PROBE_MS = 3_000

export type RelayPorts = RouterPorts & { readonly logger: Logger }

/** What the relay needs of the transport. */
export interface RelayLinks {
  /** The real addresses of the peers. */
  addresses(): ReadonlyMap<NodeId, string>
  isResponsive(peer: NodeId): boolean
  /** `Relay.entranceTo` has changed for the peer. */
  onRerouted(peer: NodeId): void
}

export class Relay {
  readonly #logger: Logger
  readonly #pool: GrpcPool
  readonly #client: GrpcClient
  readonly #links: RelayLinks
  readonly #router: RelayRouter
  readonly #detours = new Map<NodeId, { readonly relay: NodeId; readonly entrance: TunnelEntrance }>()

  constructor(ports: RelayPorts, server: RpcServer, pool: GrpcPool, links: RelayLinks) {
    this.#logger = ports.logger
    this.#pool = pool
    this.#client = new GrpcClient(pool)
    this.#links = links
    this.#router = new RelayRouter(ports, {
      peers: () => [...links.addresses().keys()].filter((node) => node !== pool.self),
      isResponsive: (peer) => links.isResponsive(peer),
      probeDirect: (peer) => this.#probeDirect(peer),
      probeVia: (relay, peer) => this.#probeVia(relay, peer),
      setRoute: (peer, relay) => this.#setRoute(peer, relay),
    })
    const probe: UnaryHandler = async (request) => {
      const target = decodeTarget(request)
      return Buffer.of(Number(this.#router.isDirect(target) && (await this.#probeDirect(target))))
    }
    const tunnel: DuplexHandler = (stream) => serveTunnel(stream, (node) => links.addresses().get(node))
    server.register(SERVICE, { unary: new Map([['probe', probe]]), serverStream: new Map(), duplex: new Map([['tunnel', tunnel]]) })
  }

  start(): void {
    this.#router.start()
  }

  stop(): void {
    this.#router.stop()
  }

  /** The relay of each peer that is not reached directly. */
  get relays(): ReadonlyMap<NodeId, NodeId> {
    return new Map([...this.#detours].map(([peer, { relay }]) => [peer, relay]))
  }

  /** The address to connect to in place of the peer's own; undefined on a direct route. */
  entranceTo(peer: NodeId): string | undefined {
    return this.#detours.get(peer)?.entrance.address
  }

  async #probeDirect(peer: NodeId): Promise<boolean> {
    const address = this.#links.addresses().get(peer)
    return address !== undefined && (await this.#pool.probe(peer, address))
  }

  async #probeVia(relay: NodeId, peer: NodeId): Promise<boolean> {
    try {
      return (await this.#client.unary(relay, `${SERVICE}/probe`, encodeTarget(peer), PROBE_MS))[0] === 1
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return false
    }
  }

  #setRoute(peer: NodeId, relay: NodeId | undefined): void {
    this.#detours.get(peer)?.entrance.close()
    if (relay === undefined) {
      this.#logger.log('info', 'stopped relaying to a node', { node: peer })
      this.#detours.delete(peer)
      this.#links.onRerouted(peer)
      return
    }
    this.#logger.log('warn', 'the link to a node is down: relaying through another node', { node: peer, relay })
    const entrance = new TunnelEntrance({
      target: peer,
      open: (listener) => this.#client.duplex(relay, `${SERVICE}/tunnel`, listener),
      onListening: () => this.#links.onRerouted(peer),
      onError: ({ message }) => {
        this.#logger.log('warn', 'cannot open a tunnel to a node', { node: peer, reason: message })
        this.#router.forget(peer)
      },
    })
    this.#detours.set(peer, { relay, entrance })
  }
}

// SPDX-License-Identifier: Apache-2.0
// An RPC client for CLI commands. It authenticates with a node's secret or certificate, but does not act as that node.
import { must } from '#base/assert'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { NodeId } from '#base/port/peer-transport'
import type { Random } from '#base/port/random'
import type { RpcClient } from '#contract/client/cluster/rpc'
import { GrpcClient } from './grpc-client.ts'
import type { LinkOptions } from './grpc-link.ts'
import { GrpcPool } from './grpc-pool.ts'
import { NO_KNOWN_PEERS } from './trust/known-peers.ts'
import { type HandshakeObserver, PeerRegistry } from './trust/peer-registry.ts'
import type { Hello } from './wire/peer-codec.ts'

export interface OperatorClient {
  readonly client: RpcClient
  setPeers(peers: ReadonlyMap<NodeId, string>): void
  /** Returns the peer's hello, including its record of the configured node. Rejects with `unreachable` or `refusedByPeer`. */
  handshake(node: NodeId): Promise<Hello>
  close(): void
}

export interface OperatorPorts {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
}

/** `nodeId` is the configured node, whose certificate is used. */
export function createOperatorClient(
  ports: OperatorPorts,
  { clusterName, nodeId }: { readonly clusterName: string; readonly nodeId: NodeId },
  options: LinkOptions,
): OperatorClient {
  const hellos = new Map<NodeId, Hello>()
  const observer: HandshakeObserver = { hasQuorum: () => false, onVerdict: (_verdict, peer) => hellos.set(peer.node, peer) }
  const self = { clusterName, nodeId, diskId: '', bootEpoch: 0, address: '', isOperator: true, observer }
  // The pool crashes only over a lost disk, and a CLI command has none.
  const pool = new GrpcPool({ ...ports, crash: () => undefined }, new PeerRegistry(self, NO_KNOWN_PEERS), options)
  const handshake = async (node: NodeId): Promise<Hello> => {
    const link = await pool.connect(node)
    link.close()
    return must(hellos.get(node), 'a link is open after its handshake')
  }
  return { client: new GrpcClient(pool), setPeers: (peers) => pool.setPeers(peers), handshake, close: () => pool.close() }
}

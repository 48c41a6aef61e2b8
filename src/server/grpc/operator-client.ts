// SPDX-License-Identifier: Apache-2.0
// How an operator's command calls the services of nodes: with the secret or the certificate of a node's configuration, without being a node.
import { must } from '#base/assert'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { NodeId } from '#base/port/peer-transport'
import type { Random } from '#base/port/random'
import type { RpcClient } from '#contract/client/cluster/rpc'
import { GrpcClient } from './grpc-client.ts'
import type { LinkOptions } from './grpc-link.ts'
import { GrpcPool } from './grpc-pool.ts'
import { NOTHING_REMEMBERED } from './trust/known-peers.ts'
import { type HandshakeObserver, PeerRegistry } from './trust/peer-registry.ts'
import type { Hello } from './wire/peer-codec.ts'

export interface OperatorClient {
  readonly client: RpcClient
  /** Where nodes are reached, from now on. */
  setPeers(peers: ReadonlyMap<NodeId, string>): void
  /** A fresh hello of that node, with what it remembers of the configuration's node. Rejects with unreachable or refusedByPeer. */
  handshake(node: NodeId): Promise<Hello>
  close(): void
}

export interface OperatorPorts {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
}

/** `nodeId` is that of the configuration: certificates are for it. */
export function createOperatorClient(
  ports: OperatorPorts,
  { clusterName, nodeId }: { readonly clusterName: string; readonly nodeId: NodeId },
  options: LinkOptions,
): OperatorClient {
  const hellos = new Map<NodeId, Hello>()
  const observer: HandshakeObserver = { hasQuorum: () => false, onVerdict: (_verdict, peer) => hellos.set(peer.node, peer) }
  const self = { clusterName, nodeId, diskId: '', bootEpoch: 0, address: '', isOperator: true, observer }
  // Nobody accuses an operator of having lost a disk, which is what a pool ends the process for.
  const pool = new GrpcPool({ ...ports, crash: () => undefined }, new PeerRegistry(self, NOTHING_REMEMBERED), options)
  const handshake = async (node: NodeId): Promise<Hello> => {
    const link = await pool.connect(node)
    link.close()
    return must(hellos.get(node), 'a link is open after its handshake')
  }
  return { client: new GrpcClient(pool), setPeers: (peers) => pool.setPeers(peers), handshake, close: () => pool.close() }
}

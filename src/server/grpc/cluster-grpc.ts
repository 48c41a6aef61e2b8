// SPDX-License-Identifier: Apache-2.0
// Assembles a node's gRPC server, Raft transport and RPC client. The server starts before its services and stops after them.
import type { Metrics } from '#base/port/metrics'
import type { NodeId, PeerTransport } from '#base/port/peer-transport'
import type { RpcClient } from '#contract/client/cluster/rpc'
import { GrpcClient } from './grpc-client.ts'
import { GrpcMetrics } from './grpc-metrics.ts'
import type { ClusterProtection } from './grpc-options.ts'
import { GrpcPool, type PoolPorts } from './grpc-pool.ts'
import { GrpcServer, type GrpcServerOptions } from './grpc-server.ts'
import { GrpcTransport } from './grpc-transport.ts'
import { Certificates } from './trust/certificates.ts'
import { JoinService } from './trust/join-service.ts'
import type { KnownPeers } from './trust/known-peers.ts'
import { PeerAuthenticator } from './trust/peer-authenticator.ts'
import { type NodeIdentity, PeerRegistry } from './trust/peer-registry.ts'
import { PROTOCOL } from './wire/protocol-version.ts'

export interface ClusterGrpc {
  readonly server: GrpcServer
  /** Its `setPeers` also sets the addresses that `client` uses. */
  readonly transport: PeerTransport
  readonly client: RpcClient
  /** The relay of each peer that is not reached directly. */
  readonly relays: () => ReadonlyMap<NodeId, NodeId>
  /** Admits new nodes that present a join token. */
  readonly joins: JoinService
}

export type ClusterGrpcPorts = PoolPorts & { readonly metrics: Metrics }

/** `protocol` overrides the supported versions, to imitate another release. */
export function createClusterGrpc(
  ports: ClusterGrpcPorts,
  self: NodeIdentity,
  known: KnownPeers,
  options: GrpcServerOptions,
  protocol = PROTOCOL,
): ClusterGrpc {
  const logger = ports.logger.scope('grpc')
  const registry = new PeerRegistry(self, known, protocol)
  const { secret, tls } = options.protection
  const certificates = tls && new Certificates(tls)
  const protection: ClusterProtection = {
    secret,
    get tls() {
      return certificates?.current
    },
  }
  const authenticator = new PeerAuthenticator(ports.random, registry, protection)
  const metrics = new GrpcMetrics(ports.metrics)
  metrics.declareProtocol(() => authenticator.lowestProtocol())
  const server = new GrpcServer(ports.clock, logger, registry, authenticator, metrics, certificates, options)
  const { messageBytesMax, directSocket } = options
  const pool = new GrpcPool({ ...ports, logger }, registry, { protection, messageBytesMax, directSocket }, metrics)
  const transport = new GrpcTransport({ ...ports, logger }, server, authenticator, pool, metrics)
  return {
    server,
    transport,
    relays: () => transport.relays,
    client: new GrpcClient(pool),
    joins: new JoinService(server, secret),
  }
}

// SPDX-License-Identifier: Apache-2.0
// A node that shares metadata with others: production's composition, on a simulated transport and simulated calls.
import { must } from '#base/assert'
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import type { NodeId, PeerTransport } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import { type AddressBook, MetaService } from '#meta'
import type { ClusterLinks } from '../../../../roles/compose/member.ts'
import { composeNode } from '../../../../roles/compose/node.ts'
import type { Incarnation } from '../../world/incarnation.ts'
import { SimFailure } from '../../world/world.ts'
import type { HostSettings } from '../cluster-configuration.ts'
import type { Program } from '../cluster-node.ts'
import type { RpcNetwork } from './rpc/rpc-network.ts'
import type { SessionWorkload } from './session/session-workload.ts'

/** Ids of the groups of metadata, cursors and sessions, as production numbers them. */
export const META_GROUPS = [1, 0x100, 0x200] as const

/** Whether a node founds the cluster or joins it later. */
export interface ClusterPlace {
  readonly founders: readonly NodeId[]
  readonly joins: boolean
}

/** What a process needs for handshakes with its peers. */
export interface HandshakeWorld {
  readonly transport: PeerTransport
  readonly book: AddressBook
  readonly rpc: RpcNetwork
}

/** The simulated dependencies of a node. */
export interface MetaWorld extends HandshakeWorld {
  readonly sessions: SessionWorkload
}

/** An address book that survives restarts. */
export class SimAddressBook implements AddressBook {
  addresses: ReadonlyMap<NodeId, string> = new Map()

  async rememberAddresses(addresses: ReadonlyMap<NodeId, string>): Promise<void> {
    this.addresses = addresses
  }

  /** All simulated nodes run the same program. */
  async rememberClusterVersion(): Promise<void> {}
}

export const addressOf = (node: NodeId): string => `node-${node}:1228`

type BoundedParts = ClusterLinks & Required<Pick<ClusterLinks, 'bounds'>>

export function clusterParts(incarnation: Incarnation, settings: HostSettings, { transport, book, rpc }: HandshakeWorld): BoundedParts {
  const { segmentBytes, tickMs, timing, ...host } = settings
  const bounds = { host: { ...host, windowBytesMax: host.uncommittedBytesMax * 2 }, wal: { segmentBytes } }
  const client = rpc.clientFor({ nodeId: incarnation.node, bootEpoch: incarnation.number }, incarnation)
  const absent = { joins: undefined, relays: undefined, guard: undefined, workers: undefined, worker: undefined }
  return { ...absent, server: rpc.serverFor(incarnation), transport, client, book, bootEpoch: incarnation.number, bounds }
}

export function composeMetaNode(
  incarnation: Incarnation,
  place: ClusterPlace,
  ports: Ports,
  settings: HostSettings,
  world: MetaWorld,
): Program {
  const { tickMs, timing } = settings
  const cluster = clusterParts(incarnation, settings, world)
  const metrics = { contentType: 'text/plain', exposition: async () => '' }
  const config = configOf(incarnation.node, place, tickMs, tickMs * timing.electionTicks)
  const components = composeNode(ports, config, { unready: () => [], warnings: () => [], rollbackRisks: async () => [], metrics }, cluster)
  const meta = must(
    components.find((component) => component instanceof MetaService),
    'a node of a cluster has the meta service',
  )
  return { components: [...components, world.sessions.brokerFor(incarnation, ports.clock, meta.defaultTenant)] }
}

function configOf(node: NodeId, { founders, joins }: ClusterPlace, heartbeatMs: number, electionMs: number): Config {
  const addresses = founders.map((founder) => `${founder}=${addressOf(founder)}`).join(',')
  const settings = [
    `node_id=${node}`,
    `meta_addrs={${addresses}}`,
    `join=${joins}`,
    `meta.heartbeat_interval=${heartbeatMs}ms`,
    `meta.election_timeout=${electionMs}ms`,
    'roles=meta',
    'http_port=0',
  ]
  const outcome = loadConfig({ settings })
  if (outcome.kind === 'loaded') return outcome.config
  throw new SimFailure(`the configuration is refused: ${JSON.stringify(outcome.problems)}`)
}

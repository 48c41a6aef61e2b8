// SPDX-License-Identifier: Apache-2.0
// Opens what a node needs to talk to the others: its certificates, what it knows of its peers, and the gRPC parts made of them.
import { joinAddress } from '#base/address'
import { BROKER_NODES_FROM } from '#base/broker-node'
import type { Config } from '#base/config/schema'
import { sharedNumbersOf } from '#base/config/shared-numbers'
import type { FileReader } from '#base/port/file-reader'
import type { PemFile } from '#base/port/network'
import { directSocket } from '#runtime'
import { type ClusterTls, checkClusterTls, createClusterGrpc, type GrpcServerOptions, PeerFile } from '#server'
import type { ClusterParts } from '../compose/member.ts'
import type { RealPorts } from '../ports.ts'
import { readClusterSecret } from './cluster-secret.ts'
import { firstLineage } from './data-directory.ts'
import { DiskGuard } from './disk-guard.ts'

/** Consensus sends entries of at least one record, and whatever is not larger than this in one message. */
const MESSAGE_BYTES_MIN = 16 * 1024 * 1024
/** What a message holds besides the largest record. */
const MESSAGE_BYTES_AROUND = 1024 * 1024

/** Rejects with configInvalid for a secret or certificates that cannot be used, as files are read, and as PeerFile does. Counts a start of the node: once in a process. `isStandalone`: its only peers are its own workers. */
export async function openClusterGrpc(ports: RealPorts, config: Config, isStandalone: boolean): Promise<ClusterParts> {
  const book = await PeerFile.open(ports.disk, ports.clock, await firstLineage(ports.disk, ports.random))
  const isSoleFounder = !isStandalone && !config.join && config.metaAddrs.length === 1
  const guard = new DiskGuard(ports, config.nodeId, book, isSoleFounder)
  const { clusterName, nodeId } = config
  const address = config.metaAddrs.find(({ node }) => node === nodeId)?.address ?? joinAddress(config.nodeIp, config.grpcPort)
  const self = { clusterName, nodeId, diskId: ports.identity.diskId, bootEpoch: book.bootEpoch, address, numbers: sharedNumbersOf(config) }
  const { server, transport, client, joins, relays } = createClusterGrpc(ports, { ...self, observer: guard }, book, {
    host: config.nodeIp,
    port: config.grpcPort,
    ...(await linkOptions(ports.files, config)),
    readTls: () => readTls(ports.files, config),
  })
  return { server, transport, client, joins, relays, book, guard, bootEpoch: book.bootEpoch }
}

/** How connections between nodes are protected, bounded and read. Rejects as `openClusterGrpc` does. */
export async function linkOptions(
  files: FileReader,
  config: Config,
): Promise<Pick<GrpcServerOptions, 'protection' | 'messageBytesMax' | 'directSocket'>> {
  return {
    protection: { secret: await readClusterSecret(files, config.cluster), tls: await readTls(files, config) },
    messageBytesMax: Math.max(MESSAGE_BYTES_MIN, config.mqtt.maxPacketSize + MESSAGE_BYTES_AROUND),
    directSocket,
  }
}

export async function readTls(files: FileReader, { nodeId, cluster, broker }: Config): Promise<ClusterTls | undefined> {
  const { tlsCert, tlsKey, tlsCa } = cluster
  if (tlsCert === '') return undefined
  const read = async (path: string): Promise<PemFile> => ({ path, bytes: await files.read(path) })
  const tls = { cert: await read(tlsCert), key: await read(tlsKey), ca: await read(tlsCa) }
  checkClusterTls(tls, nodeId)
  // Its workers show the same.
  if (broker.workers > 1) checkClusterTls(tls, BROKER_NODES_FROM)
  return tls
}

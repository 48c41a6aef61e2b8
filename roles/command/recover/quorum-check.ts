// SPDX-License-Identifier: Apache-2.0
// Prevents a split brain: before a rebuild, queries every known member to confirm that the quorum is really lost.
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import type { MetaGroupStatus } from '#contract/client/meta-admin-client'
import { RpcAdminClient } from '#meta'
import { CryptoRandom, NodeClock, NodeFileReader } from '#runtime'
import { loadGrpc, PeerFile } from '#server'
import { linkOptions } from '../../cluster/cluster-grpc.ts'
import { GROUP } from '../../wiring/group-ids.ts'
import { SILENT } from '../../wiring/silent-logger.ts'

const QUERY_TIMEOUT_MS = 5_000
/** A founder writes this entry by itself, even on an empty disk. */
const BOOTSTRAP_INDEX = 1

/** Returns the other reachable nodes. Rejects with conflict if they and the survivor form a metadata quorum. */
export async function requireNoQuorum(disk: Disk, config: Config, survivor: number): Promise<readonly number[]> {
  const responses = await queryAll(disk, config)
  const others = [...responses.keys()].filter((node) => node !== survivor).sort((a, b) => a - b)
  for (const { voters } of responses.values()) {
    const available = voters.filter((node) => node === survivor || responses.has(node))
    if (available.length <= voters.length / 2) continue
    const advice =
      'start this node if it is stopped, and let the lost nodes rejoin. If logs have permanently lost their quorum, stop all nodes and repeat the command'
    throw new PlatformError(
      ERROR_CODES.conflict,
      `the cluster has a quorum (nodes ${available.join(', ')} of ${voters.join(', ')}): ${advice}`,
    )
  }
  return others
}

/** Returns the root metadata group's status from each reachable node that has data. */
async function queryAll(disk: Disk, config: Config): Promise<ReadonlyMap<number, MetaGroupStatus>> {
  const ports = { clock: new NodeClock(), random: new CryptoRandom(), logger: SILENT }
  const addresses = new Map([
    ...(await PeerFile.inspect(disk, ports.clock)).addresses,
    ...config.metaAddrs.map(({ node, address }) => [node, address] as const),
  ])
  const { createOperatorClient } = await loadGrpc()
  const operator = createOperatorClient(ports, config, await linkOptions(new NodeFileReader(), config))
  const responses = new Map<number, MetaGroupStatus>()
  const query = async (node: number): Promise<void> => {
    try {
      const root = (await new RpcAdminClient(operator.client, node, QUERY_TIMEOUT_MS).status()).find(
        ({ group }) => group === GROUP.metadata,
      )
      if (root !== undefined && root.commit > BOOTSTRAP_INDEX) responses.set(node, root)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      if (error.code !== ERROR_CODES.refusedByPeer) return
      throw new PlatformError(
        ERROR_CODES.conflict,
        `cannot tell whether there is a quorum, because node ${node} refuses this command: ${error.message}`,
      )
    }
  }
  try {
    operator.setPeers(addresses)
    await Promise.all([...addresses.keys()].map(query))
    return responses
  } finally {
    operator.close()
  }
}

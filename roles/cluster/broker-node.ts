// SPDX-License-Identifier: Apache-2.0
// How a node with the role of a broker alone enters its cluster: it asks any member, which gives it an id. It has no data, so nothing of an earlier process is used again.
import { hostOf, isLoopback, joinAddress } from '#base/address'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { RpcAdminClient } from '#meta'
import { emptyDirectory, ownAddressTowards } from '#runtime'
import { type AskingPorts, askMembers } from './asking-members.ts'
import { IDENTITY_FILE } from './identity.ts'

/** Below the data path. Its own, so that no data is lost when a node of another kind is given this role. */
const DIRECTORY = 'broker'
const ASK_MS = 10_000
const WAITING = 'waiting to be let in by the cluster'

/** The configuration with the id that the cluster gives, for which it waits as long as it takes. Rejects with configInvalid when the data path has data, and as `linkOptions` does. */
export async function enterCluster(ports: AskingPorts, config: Config): Promise<Config> {
  if ((await ports.files.stamp(`${config.dataPath}/${IDENTITY_FILE}`)) !== undefined)
    throw new PlatformError(
      ERROR_CODES.configInvalid,
      `data_path ${config.dataPath} has the data of a node, and one with roles = ["broker"] has none: name another directory`,
    )
  const entry = await askForId(ports, config)
  const dataPath = `${config.dataPath}/${DIRECTORY}`
  await emptyDirectory(dataPath)
  return { ...config, ...entry, dataPath, join: true }
}

/** Nobody needs to tell such a node its own address: it has the one from which it reaches the others. */
async function reachedAt(nodeIp: string, member: string): Promise<string> {
  const port = Number(member.slice(member.lastIndexOf(':') + 1))
  return isLoopback(nodeIp) ? ((await ownAddressTowards(hostOf(member), port)) ?? nodeIp) : nodeIp
}

async function askForId(ports: AskingPorts, config: Config): Promise<Pick<Config, 'nodeId' | 'nodeIp'>> {
  return await askMembers(ports, config, { told: WAITING, logged: WAITING }, async (operator) => {
    operator.setPeers(new Map(config.metaAddrs.map(({ node, address }) => [node, address])))
    let problem = ''
    for (const { node, address } of config.metaAddrs) {
      try {
        const nodeIp = await reachedAt(config.nodeIp, address)
        const nodeId = await new RpcAdminClient(operator.client, node, ASK_MS).admitBroker(joinAddress(nodeIp, config.grpcPort))
        return { answer: { nodeIp, nodeId } }
      } catch (error) {
        if (!isPlatformError(error)) throw error
        problem = error.message
      }
    }
    return { problem }
  })
}

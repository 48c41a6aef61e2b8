// SPDX-License-Identifier: Apache-2.0
// How a node with the role of a broker alone enters its cluster: it asks any member, which gives it an id. It has no data, so nothing of an earlier process is used again.
import { joinAddress } from '#base/address'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { RpcAdminClient } from '#meta'
import { emptyDirectory } from '#runtime'
import { ADMISSION_MS, type AskingPorts, askForAdmission } from './asking-members.ts'
import { IDENTITY_FILE } from './identity.ts'

/** Below the data path. Its own, so that no data is lost when a node of another kind is given this role. */
const DIRECTORY = 'broker'

/** The configuration with the id that the cluster gives, for which it waits as long as it takes. Rejects with configInvalid when the data path has data, and as `linkOptions` does. */
export async function enterCluster(ports: AskingPorts, config: Config): Promise<Config> {
  if ((await ports.files.stamp(`${config.dataPath}/${IDENTITY_FILE}`)) !== undefined)
    throw new PlatformError(
      ERROR_CODES.configInvalid,
      `data_path ${config.dataPath} has the data of a node, and one with roles = ["broker"] has none: name another directory`,
    )
  const entry = await askForAdmission(ports, config, async ({ client }, member, nodeIp) => {
    const nodeId = await new RpcAdminClient(client, member, ADMISSION_MS).admitBroker(joinAddress(nodeIp, config.grpcPort))
    return { nodeId, nodeIp }
  })
  const dataPath = `${config.dataPath}/${DIRECTORY}`
  await emptyDirectory(dataPath)
  return { ...config, ...entry, dataPath, join: true }
}

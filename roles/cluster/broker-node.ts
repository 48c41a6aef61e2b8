// SPDX-License-Identifier: Apache-2.0
// Joins a broker-only node to its cluster. The node is stateless: at every start, any member assigns it a new id.
import { joinAddress } from '#base/address'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { RpcAdminClient } from '#meta'
import { emptyDirectory } from '#runtime'
import { IDENTITY_FILE } from './identity.ts'
import { ADMISSION_MS, requestAdmission, type StartupPorts } from './member-query.ts'

/** A separate subdirectory of data_path, so that emptying it cannot destroy the data of a node whose roles were changed. */
export const BROKER_DIRECTORY = 'broker'
/** Earlier releases wrote the files of connectors into that subdirectory. */
const EARLIER_EXPORTS = 'export'

/**
 * Returns the configuration with the assigned id, waiting indefinitely for the cluster. Rejects with configInvalid if data_path holds
 * a node's data.
 */
export async function joinAsBroker(ports: StartupPorts, config: Config): Promise<Config> {
  if ((await ports.files.stamp(`${config.dataPath}/${IDENTITY_FILE}`)) !== undefined)
    throw new PlatformError(
      ERROR_CODES.configInvalid,
      `data_path ${config.dataPath} has the data of a node, but a node with roles = ["broker"] is stateless: use another directory`,
    )
  const entry = await requestAdmission(ports, config, async ({ client }, member, nodeIp) => {
    const nodeId = await new RpcAdminClient(client, member, ADMISSION_MS).admitBroker(joinAddress(nodeIp, config.grpcPort))
    return { nodeId, nodeIp }
  })
  const dataPath = `${config.dataPath}/${BROKER_DIRECTORY}`
  await emptyDirectory(dataPath, EARLIER_EXPORTS)
  return { ...config, ...entry, dataPath, join: true }
}

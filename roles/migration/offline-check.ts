// SPDX-License-Identifier: Apache-2.0
// Finds the edits that an upgrade needs in the configuration file from the node's data, which the earlier release may still have open.
import { THIS_RELEASE } from '#base/compatibility/releases'
import type { Config } from '#base/config/schema'
import { isBrokerOnly } from '#base/node-kind'
import type { FileReader } from '#base/port/file-reader'
import { storedValues } from '#meta'
import { peekRocksdb } from '#runtime'
import { BROKER_DIRECTORY } from '../cluster/broker-node.ts'
import { identityOf } from '../cluster/cluster-counts.ts'
import { KV_DIRECTORY } from '../ports.ts'
import { GROUP } from '../wiring/group-ids.ts'
import { requiredEdits } from './file-edits.ts'

/** One message for each edit. Writes nothing. Rejects with dataDamaged or diskFailed if the data cannot be read. */
export async function checkUpgrade(files: FileReader, config: Config): Promise<readonly string[]> {
  const directory = isBrokerOnly(config.roles) ? `${config.dataPath}/${BROKER_DIRECTORY}` : config.dataPath
  const identity = await identityOf(files, directory)
  if (identity === undefined || identity.clusterVersion >= THIS_RELEASE.version) return []
  return await requiredEdits(config, (prefix) =>
    storedValues((range) => peekRocksdb(`${directory}/${KV_DIRECTORY}`, range), GROUP.metadata, prefix),
  )
}

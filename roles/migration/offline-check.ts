// SPDX-License-Identifier: Apache-2.0
// Finds the edits that an upgrade needs in the configuration file from the node's data, which the earlier release may still have open.
import { THIS_RELEASE } from '#base/compatibility/releases'
import type { LoadedConfig } from '#base/config/load'
import { isBrokerOnly } from '#base/node-kind'
import type { FileReader } from '#base/port/file-reader'
import { undecidedAcls } from '#broker'
import type { StoredValues } from '#contract/change/file-edit'
import { storedValues } from '#meta'
import { peekRocksdb } from '#runtime'
import { BROKER_DIRECTORY } from '../cluster/broker-node.ts'
import { identityOf } from '../cluster/cluster-counts.ts'
import { readRuntimeValues } from '../configuration/runtime-values.ts'
import { KV_DIRECTORY } from '../ports.ts'
import { GROUP } from '../wiring/group-ids.ts'
import { requiredEdits } from './file-edits.ts'

/** One message for each edit. Writes nothing. Rejects with dataDamaged or diskFailed if the data cannot be read. */
export async function checkUpgrade(files: FileReader, { config, settings }: LoadedConfig): Promise<readonly string[]> {
  const directory = isBrokerOnly(config.roles) ? `${config.dataPath}/${BROKER_DIRECTORY}` : config.dataPath
  const identity = await identityOf(files, directory)
  if (identity === undefined || identity.clusterVersion >= THIS_RELEASE.version) return []
  const stored: StoredValues = (prefix, tenant) =>
    storedValues((range) => peekRocksdb(`${directory}/${KV_DIRECTORY}`, range), GROUP.metadata, prefix, tenant)
  const { values } = await readRuntimeValues(files, config.dataPath)
  const isDecided = settings.get('security.acl_default')?.source.kind !== 'default' || 'security.acl_default' in values
  const ownRules = values['security.acl'] === undefined ? config.security.acl : JSON.parse(values['security.acl'])
  return [...(await requiredEdits(config, stored)), ...(isDecided ? [] : await undecidedAcls(ownRules, stored))]
}

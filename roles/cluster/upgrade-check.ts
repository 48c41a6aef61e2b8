// SPDX-License-Identifier: Apache-2.0
// Keeps this program out of a cluster that runs below the version floor (D-1720). Joining would raise the cluster version, and so end the
// rollback of an earlier upgrade without anybody having asked for that. A cluster whose nodes were all stopped has no such members.
import { UNVERSIONED, VERSION_FLOOR } from '#base/compatibility/releases'
import type { Component } from '#base/component'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type ClusterVersions, PROGRAM_VERSION, RpcAdminClient } from '#meta'
import { type Hello, type OperatorClient, unfinalizedText } from '#server'
import type { DiskGuard } from './disk-guard.ts'

const QUERY_MS = 3_000

/** Asks a member before this node has opened its data. Rejects with dataVersion. A member that cannot answer refuses nothing. */
export async function requireFinalized(operator: OperatorClient, { node, programVersion }: Hello): Promise<void> {
  if (programVersion >= PROGRAM_VERSION) return
  const members = await new RpcAdminClient(operator.client, node, QUERY_MS).members().catch(ignoreFailure)
  if (members !== undefined && isUnfinalized(members)) throw unfinalized(node)
}

/** Covers the members that could not be asked. Starts once the metadata is loaded, and before this node registers. */
export const upgradeCheck = (versions: ClusterVersions, { olderPeers }: DiskGuard): Component => ({
  name: 'upgrade check',
  start: async () => {
    const [older] = olderPeers
    if (older !== undefined && isUnfinalized(versions)) throw unfinalized(older)
  },
  stop: async () => {},
})

/** A replica that is still empty has a lower version than any release raises a cluster to. */
const isUnfinalized = ({ clusterVersion }: Pick<ClusterVersions, 'clusterVersion'>): boolean =>
  UNVERSIONED <= clusterVersion && clusterVersion < VERSION_FLOOR

const unfinalized = (node: number): PlatformError => new PlatformError(ERROR_CODES.dataVersion, unfinalizedText(node))

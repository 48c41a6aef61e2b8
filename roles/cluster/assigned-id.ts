// SPDX-License-Identifier: Apache-2.0
// Decides whether the cluster assigns this node's id, and completes the configuration accordingly. Changes nothing on disk.
import { hostOf, portOf } from '#base/address'
import { mayBeAssignedId } from '#base/config/check/cluster-check'
import { formatConfigError } from '#base/config/config-error'
import { finalizeConfig, type LoadedConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { ASSIGNED_ENGINES_FROM, isAssignedEngine } from '#base/node-kind'
import type { FileReader } from '#base/port/file-reader'
import { isForwardedTo, reachesListener } from '#runtime'
import { identityOf } from './cluster-counts.ts'
import { IDENTITY_FILE } from './identity.ts'

/**
 * For an engine without `node_id`: the configuration with the id in its data or, before the first start, with the placeholder
 * ASSIGNED_ENGINES_FROM. Any other configuration is returned as it is. Only a starting node passes `mayListen`, since the probe for
 * address translation opens the gRPC port.
 */
export async function withAssignedId(files: FileReader, loaded: LoadedConfig, { mayListen = false } = {}): Promise<LoadedConfig> {
  const { config, settings } = loaded
  if (!mayBeAssignedId(config, (path) => settings.get(path)?.source.kind !== 'default')) return loaded
  const hasData = (await files.stamp(`${config.dataPath}/${IDENTITY_FILE}`)) !== undefined
  if (!hasData && (await meansDefaultId(config, mayListen))) return loaded
  const node = hasData ? Number((await identityOf(files, config.dataPath))?.settings.get('node_id')) : ASSIGNED_ENGINES_FROM
  return isAssignedEngine(node) ? withMembership(loaded, node, config.nodeIp) : loaded
}

/** Throws configInvalid when the address does not fit the rest of the configuration, such as an unprotected one beyond loopback. */
export function withMembership(loaded: LoadedConfig, node: number, nodeIp: string): LoadedConfig {
  const settings = new Map(loaded.settings)
  const values = [
    ['node_id', node],
    ['node_ip', nodeIp],
    ['join', true],
  ] as const
  for (const [path, value] of values)
    if (settings.get(path)?.value !== value) settings.set(path, { value, source: { kind: 'stored', name: 'the cluster' } })
  const outcome = finalizeConfig(settings)
  if (outcome.kind === 'refused') throw new PlatformError(ERROR_CODES.configInvalid, outcome.problems.map(formatConfigError).join('\n'))
  return outcome
}

/** An engine is node 1 by default when `meta_addrs` gives that id its own address, or when it waits for `ctl cluster add 1`. */
async function meansDefaultId({ nodeId, nodeIp, grpcPort, metaAddrs, join, cluster }: Config, mayListen: boolean): Promise<boolean> {
  const address = metaAddrs.find(({ node }) => node === nodeId)?.address
  if (address === undefined) return join && cluster.joinToken === ''
  if (portOf(address) === grpcPort && (await reachesListener(hostOf(address), nodeIp))) return true
  return mayListen && (await isForwardedTo(address, nodeIp, grpcPort))
}

// SPDX-License-Identifier: Apache-2.0
// Resolves the group and stripe counts, which must match on all nodes. Counts that are not configured come from the node's data or
// from the cluster it joins: data created with other counts could never join.

import { type ClusterGroupCounts, findCountMismatch, groupCountsOf, initialGroupCounts, withGroupCounts } from '#base/config/group-counts'
import type { LoadedConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerOnly } from '#base/node-kind'
import type { FileReader } from '#base/port/file-reader'
import type { MetaAdminClient } from '#contract/client/meta-admin-client'
import { RpcAdminClient, RpcKvClient, readRestoreOrigin } from '#meta'
import { decodeIdentity, IDENTITY_FILE, type Identity } from './identity.ts'
import { queryMembers, type StartupPorts } from './member-query.ts'

const QUERY_TIMEOUT_MS = 5_000
const WAITING = { status: 'waiting to join the cluster', logged: 'waiting to join the cluster' }

/** Applies the counts recorded in the node's data, or else those of a new installation. */
export async function withStoredCounts(files: FileReader, loaded: LoadedConfig): Promise<LoadedConfig> {
  const identity = await identityOf(files, loaded.config.dataPath)
  return withGroupCounts(loaded, identity?.settings ?? initialGroupCounts(loaded.config), 'the data')
}

/**
 * Applies the counts of the node's data or, for a joining node without data, of the cluster. Waits indefinitely for a member. Rejects
 * with configInvalid if the configured counts differ.
 */
export async function withClusterCounts(ports: StartupPorts, loaded: LoadedConfig): Promise<LoadedConfig> {
  const { config } = loaded
  const hasNone = isBrokerOnly(config.roles) || (config.join && (await identityOf(ports.files, config.dataPath)) === undefined)
  if (!hasNone) return withStoredCounts(ports.files, loaded)
  const numbers = await queryCluster(ports, config)
  const agreed = withGroupCounts(loaded, numbers, 'the cluster')
  const different = findCountMismatch(groupCountsOf(agreed.config), numbers)
  if (different === undefined) return agreed
  const { path, own, others } = different
  throw new PlatformError(
    ERROR_CODES.configInvalid,
    `${path} = ${own}, but the cluster has ${path} = ${others}: leave it out, or set the same`,
  )
}

/** Returns undefined if the file is missing or unreadable; `openIdentity` reports the cause later. */
export async function identityOf(files: FileReader, dataPath: string): Promise<Identity | undefined> {
  try {
    const identity = decodeIdentity(await files.read(`${dataPath}/${IDENTITY_FILE}`))
    return typeof identity === 'string' ? undefined : identity
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return undefined
  }
}

/** Meta-only nodes do not know every count, so members are queried until the set is complete. */
async function queryCluster(ports: StartupPorts, config: Config): Promise<ClusterGroupCounts> {
  const numbers = new Map<string, number>()
  const isComplete = (): boolean => [...groupCountsOf(config).keys()].every((path) => numbers.has(path))
  return await queryMembers(ports, config, WAITING, async (operator) => {
    // Each round discovers the members again, because one may have restarted at another address.
    const addresses = new Map(config.metaAddrs.map(({ node, address }) => [node, address]))
    const forgetSelf = (): void => {
      if (!isBrokerOnly(config.roles)) addresses.delete(config.nodeId)
    }
    forgetSelf()
    // All are reported: a member that is down must not hide another's refusal.
    const problems = addresses.size === 0 ? ['meta_addrs names no node but this one'] : []
    // Members discovered during the loop are queried in the same round.
    for (const node of addresses.keys()) {
      operator.setPeers(addresses)
      const problem = await queryMember(new RpcAdminClient(operator.client, node, QUERY_TIMEOUT_MS), numbers, addresses)
      const failure = problem ?? (isComplete() ? undefined : await queryRestored(new RpcKvClient(operator.client, node), numbers))
      if (failure !== undefined) problems.push(failure)
      forgetSelf()
      if (isComplete()) break
    }
    return problems.length === 0 || isComplete() ? { answer: numbers } : { problem: problems.join('; ') }
  })
}

/** A restored cluster has its stripe count before any engine has joined. Returns the error message if the query fails. */
async function queryRestored(kv: RpcKvClient, numbers: Map<string, number>): Promise<string | undefined> {
  try {
    for (const [path, value] of Object.entries((await readRestoreOrigin(kv))?.numbers ?? {})) numbers.set(path, value)
    return undefined
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return error.message
  }
}

/** Adds the member's response to `numbers` and `addresses`. Returns the error message if the query fails. */
async function queryMember(
  admin: MetaAdminClient,
  numbers: Map<string, number>,
  addresses: Map<number, string>,
): Promise<string | undefined> {
  try {
    const { members } = await admin.members()
    // A member that has never started may itself be waiting for these numbers.
    for (const { node, address, programVersion } of members)
      if (programVersion > 0 && address !== '' && !addresses.has(node)) addresses.set(node, address)
    for (const [path, value] of await admin.numbers()) numbers.set(path, value)
    return undefined
  } catch (error) {
    if (!isPlatformError(error)) throw error
    // notReady means that the member runs a release that does not report its counts.
    return error.code === ERROR_CODES.notReady ? undefined : error.message
  }
}

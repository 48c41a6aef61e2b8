// SPDX-License-Identifier: Apache-2.0
// Restores into split roles: every meta node keeps the metadata, and one engine the logs (D-2190). Both parts begin as the restore of
// a whole cluster onto RESTORED_ENGINE, from which the other part is then removed.
import { logDirectories, RESTORED_LOGS_FILE, removeDirectory } from '#backup'
import { pagesIn } from '#base/collection/kv-pages'
import { groupCountsOf } from '#base/config/group-counts'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasLogs, isAssignedEngine, isBrokerOnly, RESTORED_ENGINE } from '#base/node-kind'
import type { Hashing } from '#base/port/hashing'
import type { Kv } from '#base/port/kv'
import { replaceFile } from '#base/replace-file'
import { encodeCheckedJson } from '#base/text/checked-json'
import { META_RANGE, type RestoredLogs, type RestoreSource, reservationPairs, restorePlacement } from '#meta'
import { createEmptyLogs, FileLogStore } from '#raft'
import { PeerFile } from '#server'
import { markRestored } from '../cluster/data-directory.ts'
import { FormatMarker, openIdentity } from '../cluster/identity.ts'
import { WAL_DIRECTORY } from '../compose/node.ts'
import { stripePool } from '../compose/placement.ts'
import { initialLogsOf } from '../wiring/backup-groups.ts'
import { GROUP } from '../wiring/group-ids.ts'
import type { DataPorts, Loaded, RestoredPart, RestorePorts, RestoreTarget } from './input.ts'
import { dropGroups, withLogStore } from './raft-logs.ts'
import { replayMeta } from './replay-meta.ts'
import { detachRoot, isMetaKey, rewritePairs } from './stored-state.ts'

const NEXT_STEP: Readonly<Record<RestoredPart, string>> = {
  all: 'start the node with the same configuration',
  metadata: 'restore the other meta nodes and one engine likewise, then start all nodes',
  logs: 'restore the meta nodes likewise, then start all nodes',
}

export const outcomeOf = (part: RestoredPart, dataPath: string): string =>
  `restored ${part === 'all' ? '' : `the ${part} `}into ${dataPath}; ${NEXT_STEP[part]}`

/** `config` is the result of `withAssignedId`. Throws configInvalid for a node that cannot be restored. */
export function partOf({ roles, metaAddrs, nodeId, join }: Config): RestoredPart {
  if (isAssignedEngine(nodeId)) return 'logs'
  const others = metaAddrs.map(({ node }) => node).filter((node) => node !== nodeId)
  if (metaAddrs.length > 0 && isBrokerOnly(roles)) throw refused('a broker has no data: restore the meta nodes and one engine')
  if (!hasLogs(roles) && others.length < metaAddrs.length) return 'metadata'
  // Other founders would start empty, with a Raft history that conflicts with the restored one.
  if (!join && others.length === 0) return 'all'
  if (!hasLogs(roles)) throw refused(`meta_addrs must name all meta nodes that are restored: add node ${nodeId}`)
  if (!roles.includes('meta'))
    throw refused('the cluster assigns the id of a restored engine: remove node_id and join from its configuration')
  const remedy = join ? 'set join = false' : `leave node ${others.join(', ')} out of meta_addrs`
  throw refused(`combined nodes are restored to one node, which others join later: ${remedy}`)
}

const refused = (text: string): PlatformError => new PlatformError(ERROR_CODES.configInvalid, text)

/** The configuration of the node that is the only member of all groups until `keepPart` has run. */
export const soleMemberOf = (part: RestoredPart, config: Config): Config =>
  part === 'all' ? config : { ...config, nodeId: RESTORED_ENGINE }

/** Gives an empty data directory its identity. */
export async function identify({ disk, random }: RestorePorts, part: RestoredPart, config: Config, clusterVersion: number): Promise<void> {
  const own = part === 'logs' ? soleMemberOf(part, config) : config
  const identity = await openIdentity(disk, random, own, { dataPath: disk.fullPath(''), dataDirectories: [] })
  await new FormatMarker(disk, identity).raise(clusterVersion)
  // The engine learns the cluster id from the meta nodes, like any other that joins.
  await (part === 'logs' ? PeerFile.create(disk, { clusterId: '', generation: 0, origin: 'empty' }) : markRestored(disk, random))
}

/** Removes what belongs on other nodes. The caller syncs the store. */
export async function keepPart(
  target: RestoreTarget,
  hashing: Hashing,
  { facts, source: { name, fingerprint } }: Loaded<unknown>,
): Promise<void> {
  const source = { name, digest: digestOf(hashing, fingerprint).toString('hex') }
  if (target.part === 'metadata') await keepMetadata(target, hashing, source)
  if (target.part === 'logs')
    await keepLogs(target, { source, entries: facts.history?.epochs.entries(facts, target.clock.realtime()) ?? [] })
}

const digestOf = (hashing: Hashing, json: unknown): Buffer => hashing.hash('sha256', Buffer.from(JSON.stringify(json)))

async function keepLogs(ports: DataPorts, logs: RestoredLogs): Promise<void> {
  await withLogStore(ports, WAL_DIRECTORY, (store, groups) =>
    dropGroups(
      store,
      groups.filter(({ group }) => group < GROUP.log),
    ),
  )
  await rewritePairs(ports.kv, META_RANGE, () => undefined)
  await replaceFile(ports.disk, RESTORED_LOGS_FILE, encodeCheckedJson(logs))
}

/** Every meta node must arrive at the same state, so nothing here may depend on the node, the time or chance. */
async function keepMetadata(target: RestoreTarget, hashing: Hashing, source: RestoreSource): Promise<void> {
  const { kv, disk, clock, config } = target
  const { restarted } = await replayMeta(target, config, () => false)
  for (const directory of await logDirectories(disk)) await removeDirectory(disk, directory)
  await rewritePairs(kv, ALL_KEYS, ({ key, value }) => (isMetaKey(key) ? value : undefined))
  const logs = await detachRoot(kv, config)
  const numbers = Object.fromEntries(groupCountsOf({ ...config, roles: ['engine'] }))
  await kv.write(reservationPairs(GROUP.metadata, { source, numbers }), { sync: false })

  const metaNodes = config.metaAddrs.map(({ node }) => node).sort((a, b) => a - b)
  const clusterId = await clusterIdOf(kv, hashing, [metaNodes, restarted])
  const metaGroups = restarted.map(({ group }) => group).filter((group) => group !== GROUP.metadata)
  const initial = new Set(initialLogsOf(config))
  const stripes = new Map([...logs].flatMap(([log, { storage }]) => (initial.has(log) ? [[GROUP.log + log, stripePool(storage)]] : [])))
  const groups = { root: GROUP.metadata, firstLogGroup: GROUP.log, metaGroups, stripes }
  await restorePlacement(kv, { ...groups, clusterId, metaNodes, engine: RESTORED_ENGINE })
  for (const { group, applied } of restarted) {
    const members = { voters: metaNodes, learners: group === GROUP.metadata ? [RESTORED_ENGINE] : [] }
    await createEmptyLogs(new FileLogStore(disk, clock, { directory: WAL_DIRECTORY }), members, new Map([[group, applied]]))
  }
  await PeerFile.create(disk, { clusterId, generation: 0, origin: 'restored' })
}

const ALL_KEYS = { gte: Buffer.of(0), lt: Buffer.of(0xff) }

/** A digest of the state. Meta nodes that differ in any way thus belong to different clusters, and refuse each other. */
async function clusterIdOf(kv: Kv, hashing: Hashing, groups: unknown): Promise<string> {
  let digest = digestOf(hashing, groups)
  for await (const page of pagesIn(kv, META_RANGE))
    for (const { key, value } of page) digest = hashing.hash('sha256', Buffer.concat([digest, key, value]))
  return digest.toString('hex', 0, 16)
}

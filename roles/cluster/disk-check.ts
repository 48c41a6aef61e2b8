// SPDX-License-Identifier: Apache-2.0
// Startup check for a wiped, replaced or rolled-back disk, whose node may have forgotten Raft votes and entries and must not vote.
// Members remember each peer's disk (the "evidence" in a handshake). All reachable members are asked before the data is opened, so
// that the node never votes with one member while another knows that its disk is stale.
//
// Readmitting a node id starts a new generation of it. The node adopts that generation here, with empty data (D-050, D-051).
//
// The same query finds members that run below the version floor. The node then stops with its data untouched, so that the release
// to upgrade through can still open it (D-1720).

import { VERSION_FLOOR } from '#base/compatibility/releases'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerNode } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import type { Disk } from '#base/port/disk'
import { lostNodeAdvice } from '#base/recovery-advice'
import type { RejoinState } from '#contract/client/cluster/rejoin-client'
import { PROGRAM_VERSION, RpcRejoinClient } from '#meta'
import { CryptoRandom, NodeDisk } from '#runtime'
import { belowFloorText, type Hello, isOutdated, type OperatorClient, PEER_FILE, PeerFile, PeerRegistry, refusalText } from '#server'
import {
  clearRefusal,
  firstLineage,
  hasRaftLog,
  type Refusal,
  readRefusal,
  recordRefusal,
  refusalError,
  setAside,
} from './data-directory.ts'
import { acceptIdentity, IDENTITY_FILE } from './identity.ts'
import { queryMembers, type Reply, type StartupPorts } from './member-query.ts'
import { requireFinalized } from './upgrade-check.ts'

/** A member that takes longer counts as unreachable. The handshakes of the running node still apply its evidence. */
const RESPONSE_TIMEOUT_MS = 3_000
const WAITING = { status: 'checking its disk with the members', logged: 'waiting to be readmitted by the cluster' }

interface LocalData {
  readonly disk: Disk
  /** '' if there is no identity file. */
  readonly diskId: string
  readonly peers: PeerFile
  readonly hasLog: boolean
  /** The node has data but has never run in a cluster. */
  readonly isStandalone: boolean
  readonly refusal: Refusal | undefined
}

interface MemberResponse {
  readonly hello: Hello
  /** Undefined on an ordinary restart, or if the member is starting or has no quorum. */
  readonly state: RejoinState | undefined
}

interface Membership {
  /** By the last answer of a member, which holds while the members restart. */
  readonly wasRemoved: boolean
  /** No member that has a quorum has answered in this round. */
  readonly isUnanswered: boolean
}

/** A member whose release is below the version floor. */
interface OutdatedMember {
  readonly outdated: number
}

/**
 * Returns the configuration to run with. Rejects with dataDamaged if the disk is refused, with dataVersion if the cluster's release is
 * too old or too new, or with an error of `acceptIdentity`.
 */
export async function checkDisk(ports: StartupPorts, config: Config): Promise<Config> {
  const local = await inspect(ports, config)
  const { clusterVersion } = local.peers
  if (clusterVersion > PROGRAM_VERSION)
    throw new PlatformError(
      ERROR_CODES.dataVersion,
      `the cluster runs at version ${clusterVersion}, this program knows ${PROGRAM_VERSION}; run a newer one`,
    )
  const named = [...(local.refusal?.witnesses ?? []), ...config.metaAddrs].map(({ node, address }) => [node, address] as const)
  const members = new Map([...local.peers.addresses, ...named].filter(([node]) => node !== config.nodeId && !isBrokerNode(node)))
  let wasRemoved = false
  return await queryMembers(ports, config, WAITING, async (operator) => {
    operator.setPeers(members)
    const replies = await Promise.all([...members.keys()].map((member) => queryMember(ports.clock, operator, member, config.nodeId, local)))
    const responses = replies.flatMap((reply) => (reply !== undefined && 'hello' in reply ? reply : []))
    const outdated = replies.find((reply) => reply !== undefined && 'outdated' in reply)?.outdated
    if (outdated !== undefined && !hasPassedFloor(local, responses))
      throw new PlatformError(ERROR_CODES.dataVersion, belowFloorText(outdated))
    if (!hasPassedFloor(local, responses)) await Promise.all(responses.map(({ hello }) => requireFinalized(operator, hello)))
    // The directory is not locked yet. Reading it after the responses keeps it from looking stale when another process is using it.
    const current = await inspect(ports, config)
    const states = responses.flatMap(({ state }) => state ?? [])
    wasRemoved = states.length > 0 ? states.some(({ isRemoved }) => isRemoved) : wasRemoved || hasUnclaimedGeneration(current, responses)
    return await decideStartup(ports, config, current, responses, { wasRemoved, isUnanswered: members.size > 0 && states.length === 0 })
  })
}

/** A member without a quorum still shows in its handshake that this node's id waits for a new disk. */
const hasUnclaimedGeneration = ({ peers }: LocalData, responses: readonly MemberResponse[]): boolean =>
  responses.some(({ hello: { evidence } }) => evidence?.record.disk === '' && evidence.record.generation > peers.lineage.generation)

/** Whether the cluster version has reached the floor. An outdated member is then refused, and stops nobody. */
const hasPassedFloor = ({ peers }: LocalData, responses: readonly MemberResponse[]): boolean =>
  peers.clusterVersion >= VERSION_FLOOR ||
  responses.some(({ hello }) => hello.programVersion > VERSION_FLOOR && hello.evidence?.hasQuorum === true)

async function inspect({ clock, files }: StartupPorts, config: Config): Promise<LocalData> {
  const disk = await NodeDisk.open(config.dataPath)
  const identity = (await disk.exists(IDENTITY_FILE)) ? await files.read(disk.fullPath(IDENTITY_FILE)) : undefined
  const hasLog = await hasRaftLog(disk)
  return {
    disk,
    diskId: identity === undefined ? '' : acceptIdentity(identity, config, config.dataPath).diskId,
    peers: await PeerFile.inspect(disk, clock, await firstLineage(disk, new CryptoRandom())),
    hasLog,
    isStandalone: hasLog && !(await disk.exists(PEER_FILE)),
    refusal: await readRefusal(disk, files, config.nodeId),
  }
}

async function queryMember(
  clock: Clock,
  operator: OperatorClient,
  member: number,
  self: number,
  local: LocalData,
): Promise<MemberResponse | OutdatedMember | undefined> {
  const withTimeout = <Answer>(call: Promise<Answer>): Promise<Answer | undefined> =>
    new Promise((resolve, reject) => {
      const timer = clock.after(RESPONSE_TIMEOUT_MS, () => resolve(undefined))
      void call.then(resolve, (error: unknown) => (isPlatformError(error) ? resolve(undefined) : reject(error))).then(() => timer.cancel())
    })
  const hello = await withTimeout(handshake(operator, member))
  if (hello === undefined || 'outdated' in hello) return hello
  const mayRejoin = !local.hasLog || (hello.evidence?.record.generation ?? 0) > local.peers.lineage.generation
  return {
    hello,
    state: mayRejoin ? await withTimeout(new RpcRejoinClient(operator.client, member, RESPONSE_TIMEOUT_MS).state(self)) : undefined,
  }
}

async function handshake(operator: OperatorClient, member: number): Promise<Hello | OutdatedMember> {
  try {
    return await operator.handshake(member)
  } catch (error) {
    if (isPlatformError(error) && isOutdated(error, member)) return { outdated: member }
    throw error
  }
}

async function decideStartup(
  ports: StartupPorts,
  config: Config,
  local: LocalData,
  responses: readonly MemberResponse[],
  { wasRemoved, isUnanswered }: Membership,
): Promise<Reply<Config>> {
  const { nodeId: node } = config
  const witnesses = responses.map(({ hello }) => ({ node: hello.node, address: hello.address }))
  const readmission = openReadmission(local, responses)
  if (readmission !== undefined) {
    // Until the new generation is durable, what is left of the old data must not run.
    await recordRefusal(local.disk, { node, witnesses, text: 'a rejoin was interrupted: start this node while the other members run' })
    await beginGeneration(ports, local.disk, readmission)
    return { answer: config }
  }
  if (!local.hasLog && wasRemoved)
    return { problem: `node ${node} was removed from the cluster; readmit it with: robustmq ctl cluster add ${node} HOST:PORT` }
  const text = evidenceAgainst(config, local, responses)
  const refusal = text === undefined ? local.refusal : { node, text, witnesses }
  if (refusal !== undefined) {
    if (local.refusal === undefined) await recordRefusal(local.disk, refusal)
    throw refusalError(local.disk, refusal)
  }
  const { clusterId, origin } = local.peers.lineage
  const isOwnCluster = clusterId !== '' && local.peers.isAlone && (origin === 'standalone' || origin === 'empty')
  if (isOwnCluster && config.join)
    throw new PlatformError(
      ERROR_CODES.configInvalid,
      `join = true, but ${config.dataPath} has the data of a standalone node: a node joins a cluster with an empty data_path`,
    )
  // A cluster that began with the data of one node has no other founders, whatever meta_addrs says.
  const isFounded = responses.some(({ hello }) => hello.evidence?.origin === 'standalone' || hello.evidence?.origin === 'restored')
  // A running node could not adopt the new generation that the id of a former member needs.
  if (!local.hasLog && isUnanswered && (config.join || isFounded)) return { problem: 'no member in meta_addrs has a quorum' }
  return { answer: isFounded && !local.hasLog ? { ...config, join: true } : config }
}

/** Finds a newer generation of this node's id that no disk has claimed. Never discards the data of a different multi-node cluster. */
function openReadmission({ peers }: LocalData, responses: readonly MemberResponse[]): RejoinState | undefined {
  const { clusterId, generation, origin } = peers.lineage
  const isExpendable = clusterId === '' || (peers.isAlone && origin === 'empty')
  const isClaimed = (offered: number): boolean =>
    responses.some(({ hello }) => {
      const record = hello.evidence?.record
      return record !== undefined && (record.generation > offered || (record.generation === offered && record.disk !== ''))
    })
  return responses
    .flatMap(({ state }) => state ?? [])
    .find((state) => state.generation > generation && (isExpendable || state.clusterId === clusterId) && !isClaimed(state.generation))
}

async function beginGeneration(
  { clock, logger }: StartupPorts,
  disk: Disk,
  { clusterId, generation, indexes }: RejoinState,
): Promise<void> {
  const directory = `discarded-${Math.floor(clock.realtime())}`
  if (await setAside(disk, directory))
    logger.log('warn', 'moved the previous data aside; delete it to free disk space', { directory: disk.fullPath(directory) })
  await PeerFile.create(disk, { clusterId, generation, origin: 'member' }, new Map(indexes))
  await clearRefusal(disk)
  logger.log('info', 'rejoining the cluster with an empty replica', { generation })
}

/** Cause and remedy; undefined when the node may start. */
function evidenceAgainst(
  { clusterName, nodeId, dataPath }: Config,
  local: LocalData,
  responses: readonly MemberResponse[],
): string | undefined {
  const { diskId, peers, hasLog, isStandalone } = local
  if (!hasLog && peers.addresses.size > 0)
    return `node ${nodeId} has been a member of a cluster, but its log is missing from ${dataPath}. ${lostNodeAdvice(nodeId)}`
  const registry = new PeerRegistry({ clusterName, nodeId, diskId, bootEpoch: peers.bootEpoch, address: '' }, peers)
  for (const { hello } of responses) {
    const verdict = registry.compare(hello)
    // Standalone data needs no quorum, so it would serve as a second cluster while the dispute lasts.
    if (verdict.kind === 'stop' || (verdict.kind === 'dispute' && isStandalone)) return refusalText(verdict, nodeId, hello.node)
  }
  return undefined
}

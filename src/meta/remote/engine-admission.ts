// SPDX-License-Identifier: Apache-2.0
// How an engine without a configured id joins its cluster: it claims an id in the root metadata group, publishes its address, and adds
// itself as a learner to that group. Placement then gives it its share of the logs. Every step is idempotent, so the caller repeats
// the whole after any failure or crash (D-046).
//
//   key := 'engine-id/' id        value := the admission key of the data directory that owns the id

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { ASSIGNED_ENGINES_FROM, isAssignedEngine } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import { removedNodeAdvice } from '#base/recovery-advice'
import type { KvClient } from '#contract/client/kv-client'
import type { MetaAdminClient, MetaMember } from '#contract/client/meta-admin-client'

/** The cluster, as reached through one member. */
export interface AdmissionAccess {
  readonly kv: Pick<KvClient, 'get' | 'compareAndSet'>
  readonly member: Pick<MetaAdminClient, 'members' | 'standing' | 'status' | 'setAddress'>
  leader(member: MetaMember): Pick<MetaAdminClient, 'changeMembers'>
  /** Whether a process with the member's id answers at the member's address. */
  isRunning(member: MetaMember): Promise<boolean>
}

export interface JoiningEngine {
  /** Random, and durable in the data directory before it is first used. */
  readonly key: string
  /** The id that its data was created with; undefined until it has joined once. */
  readonly node: NodeId | undefined
  readonly address: string
}

/** Resolves with the engine's id. Rejects with configInvalid when this data can never join; any other rejection is worth a retry. */
export async function admitEngine(access: AdmissionAccess, engine: JoiningEngine): Promise<NodeId> {
  const { members } = await access.member.members()
  if (!members.some(({ address, programVersion }) => address !== '' && programVersion > 0))
    throw notYet('the meta nodes are still starting')
  const node = engine.node ?? (await claimId(access.kv, engine.key))
  if ((await ownerOf(access.kv, node)) !== engine.key)
    throw refused(
      `this cluster did not assign the id ${node} to the data in data_path: correct meta_addrs, or start with an empty data_path`,
    )
  const status = await access.member.standing(node)
  if (status === 'removed' || (status === 'stranger' && engine.node !== undefined)) throw refused(removedNodeAdvice(node))
  const before = members.find((member) => member.node === node && member.address !== '')
  if (before !== undefined && before.address !== engine.address && (await access.isRunning(before)))
    throw notYet(`node ${node} is already running at ${before.address}: every engine needs its own data_path, not a shared or copied one`)
  await access.member.setAddress(node, engine.address)
  // Only at the first start: a restart must not undo a removal in progress.
  if (engine.node === undefined) await addLearner(access, node, members)
  return node
}

/** Ids are tried in order and never released, so a repeated claim finds its earlier one before it reaches a free id. */
async function claimId(kv: AdmissionAccess['kv'], key: string): Promise<NodeId> {
  for (let node = ASSIGNED_ENGINES_FROM + 1; isAssignedEngine(node); node++) {
    const reply = await kv.compareAndSet(idKey(node), 0, Buffer.from(key))
    if (reply.kind === 'done' || reply.item?.value.toString() === key) return node
  }
  throw refused('the cluster has no engine id left to assign: give this engine a node_id and join = true')
}

/** Adds the engine to the root group. Placement adds it to the others. */
async function addLearner(access: AdmissionAccess, node: NodeId, members: readonly MetaMember[]): Promise<void> {
  const [root] = await access.member.status()
  if (root === undefined) throw notYet('the meta nodes are still starting')
  const { group, leader, voters, learners } = root
  if (voters.includes(node) || learners.includes(node)) return
  const leading = members.find((member) => member.node === leader && member.address !== '')
  if (leading === undefined) throw notYet(`group ${group} has no leader`)
  await access.leader(leading).changeMembers(group, 'addLearner', [node])
}

const ownerOf = async (kv: AdmissionAccess['kv'], node: NodeId): Promise<string | undefined> =>
  (await kv.get(idKey(node))).item?.value.toString()

export const idKey = (node: NodeId): Buffer => Buffer.from(`engine-id/${node}`)

const refused = (text: string): PlatformError => new PlatformError(ERROR_CODES.configInvalid, text)

const notYet = (text: string): PlatformError => new PlatformError(ERROR_CODES.notReady, text)

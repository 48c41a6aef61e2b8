// SPDX-License-Identifier: Apache-2.0
// A leader that stops lets another voter lead, so that nobody has to miss it first.
import { ERROR_CODES } from '#base/error-code'
import type { GroupId, NodeId } from '../core/message.ts'
import type { RaftCore } from '../core/raft-core.ts'
import { groupError, groupRefusal } from '../refusal.ts'
import type { Conditions } from '../waiting/conditions.ts'

export interface Ticks {
  /** So far. */
  readonly now: number
}

/** Resolves when the replica leads no more, or after so many ticks. Does nothing when it does not lead, or nobody else may. `touch` is called when there is something to send. */
export async function handOver(
  core: RaftCore,
  node: NodeId,
  ticks: Ticks,
  ticksMax: number,
  conditions: Conditions,
  touch: (core: RaftCore) => void,
): Promise<void> {
  if (core.role !== 'leader') return
  const to = core.conf.voters.find((voter) => voter !== node && core.transfer(voter) === 'started')
  if (to === undefined) return
  touch(core)
  const end = ticks.now + ticksMax
  await conditions.until(() => core.role !== 'leader' || ticks.now >= end)
}

/** Resolves when the replica leads no more. Rejects with notLeader, invalid or outcomeUnknown. */
export async function transferTo(
  to: NodeId,
  core: RaftCore,
  group: GroupId,
  conditions: Conditions,
  touch: (core: RaftCore) => void,
): Promise<void> {
  if (core.role !== 'leader') throw groupRefusal(group, 'notLeader')
  if (core.transfer(to) === 'refused')
    throw groupError(group, ERROR_CODES.invalid, `cannot be led by node ${to}: it is no other voter of the group`)
  touch(core)
  await conditions.until(() => core.role !== 'leader' || !core.isTransferring)
  if (core.role === 'leader')
    throw groupError(group, ERROR_CODES.outcomeUnknown, `is still led by this node: node ${to} did not take over in time`)
}

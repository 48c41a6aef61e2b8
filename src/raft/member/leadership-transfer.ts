// SPDX-License-Identifier: Apache-2.0
// Awaitable leadership transfers, which spare the group an election timeout.
import { ERROR_CODES } from '#base/error-code'
import type { Conditions } from '../conditions.ts'
import type { GroupId, NodeId } from '../core/message.ts'
import type { RaftCore } from '../core/raft-core.ts'
import { groupError, groupRefusal } from '../refusal.ts'

export interface Ticks {
  readonly now: number
}

/**
 * Transfers leadership to the first eligible of `targets`. Resolves when this replica no longer leads, or after `ticksMax`. `touch` is called when
 * the core has output.
 */
export async function transferToAny(
  core: RaftCore,
  targets: readonly NodeId[],
  ticks: Ticks,
  ticksMax: number,
  conditions: Conditions,
  touch: (core: RaftCore) => void,
): Promise<void> {
  if (core.role !== 'leader') return
  const to = targets.find((voter) => core.transfer(voter) === 'started')
  if (to === undefined) return
  touch(core)
  const end = ticks.now + ticksMax
  await conditions.until(() => core.role !== 'leader' || ticks.now >= end)
}

/** Resolves when this replica no longer leads. Rejects with notLeader, invalid or outcomeUnknown. */
export async function transferTo(
  to: NodeId,
  core: RaftCore,
  group: GroupId,
  conditions: Conditions,
  touch: (core: RaftCore) => void,
): Promise<void> {
  if (core.role !== 'leader') throw groupRefusal(group, 'notLeader')
  if (core.transfer(to) === 'refused')
    throw groupError(group, ERROR_CODES.invalid, `cannot be led by node ${to}: it is not another voter of the group`)
  touch(core)
  await conditions.until(() => core.role !== 'leader' || !core.isTransferring)
  if (core.role === 'leader')
    throw groupError(group, ERROR_CODES.outcomeUnknown, `is still led by this node: node ${to} did not take over in time`)
}

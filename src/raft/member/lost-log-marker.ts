// SPDX-License-Identifier: Apache-2.0
// Handles the loss of acknowledged entries on this node. The process exits, and a marker file stops it from restarting under the same
// id, because the peers that could detect the loss may be unreachable by then.
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import type { Logger } from '#base/port/logger'
import { lostNodeAdvice } from '#base/recovery-advice'
import { LogLost } from '../core/log-lost.ts'
import type { GroupId, Message, NodeId } from '../core/message.ts'
import type { RaftCore } from '../core/raft-core.ts'
import type { Rejection } from '../core/validation.ts'

/** Only the file's existence matters. Its content is for the operator. */
const FILE = 'lost-log'

interface Replica {
  readonly id: GroupId
  readonly node: NodeId
  readonly onRejected: (peer: NodeId, reason: Rejection) => void
  /** Ends the process. */
  readonly crash: (reason: Error) => void
}

/** Steps the core and reports a rejected message. Crashes the node and returns false if the message proves that it lost entries. */
export function stepOrCrash(core: RaftCore, message: Message, { id, node, onRejected, crash }: Replica): boolean {
  try {
    const rejection = core.step(message)
    if (rejection !== undefined) onRejected(message.from, rejection)
    return true
  } catch (error) {
    if (!(error instanceof LogLost)) throw error
    const { acknowledged, found } = error
    const text =
      `raft group ${id}: node ${node} had acknowledged the log up to entry ${acknowledged}, but no longer has that entry (its log ends at entry ` +
      `${found}): its disk has lost it, or an earlier copy has taken its place. ${remedyFor(node)}`
    crash(new PlatformError(ERROR_CODES.dataDamaged, text, { detail: { group: id, acknowledged, found }, cause: error }))
    return false
  }
}

export const isLoss = (reason: Error): boolean => reason.cause instanceof LogLost

/** Rejects with dataDamaged if an earlier process recorded a loss. */
export async function refuseLostLog(disk: Disk, node: NodeId): Promise<void> {
  if (!(await disk.exists(FILE))) return
  const text = `${disk.fullPath(FILE)} tells that this node has lost log which it had acknowledged. ${remedyFor(node)}`
  throw new PlatformError(ERROR_CODES.dataDamaged, text)
}

/** Never rejects: the node exits even if the marker cannot be written. */
export async function recordLoss(disk: Disk, logger: Logger, reason: Error): Promise<void> {
  try {
    if (await disk.exists(FILE)) return
    const file = await disk.open(FILE, 'create')
    await file.write(0, [Buffer.from(`${reason.message}\n`)])
    await file.sync()
    await file.close()
    await disk.syncDirectory('')
  } catch (error) {
    logger.log('error', 'cannot record the loss of log entries', { reason: messageOf(error) })
  }
}

const remedyFor = (node: NodeId): string => `It must not vote any more. ${lostNodeAdvice(node)}`

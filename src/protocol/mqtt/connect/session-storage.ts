// SPDX-License-Identifier: Apache-2.0
// The steps of CONNECT that concern memory sessions: fetching the state from its holder, and moving a session between disk and memory.
//
// A move copies the state before the record says that it is in the new place, or deletes it only afterwards. A crash in between
// therefore never leaves a session that is present but empty (D-2051).
import { slicesOf } from '#base/collection/slices'
import type { OpenedSession, OpenSessionRequest } from '#contract/client/meta-client'
import type { Session } from '#contract/record/session'
import type { MqttContext } from '../context.ts'
import type { MemoryState } from '../memory/memory-state.ts'
import { COMMIT_FILTERS_MAX, storedForm } from '../session/stored-subscription.ts'

/** How to open a session. */
export interface StoragePlan extends Pick<OpenSessionRequest, 'cleanStart' | 'memory'> {
  /** The state fetched from the holder. */
  readonly state?: MemoryState
}

/** The plan for a client that starts clean, or whose stored session is not in memory. */
export const planWithoutState = (cleanStart: boolean, inMemory: boolean): StoragePlan =>
  inMemory ? { cleanStart, memory: { holds: true, previousEpoch: 0 } } : { cleanStart }

/** The plan for a client that resumes a memory session. `toDisk`: the rules now put it on disk. */
export async function planResume(context: MqttContext, stored: Session, inMemory: boolean, toDisk: boolean): Promise<StoragePlan> {
  const state = await context.memorySessions.fetch(stored)
  const previousEpoch = stored.epoch
  if (state === undefined) return { cleanStart: true, memory: { holds: inMemory, previousEpoch } }
  if (toDisk) await writeToDisk(context, stored, state)
  return { cleanStart: false, memory: { holds: !toDisk, previousEpoch }, state }
}

/** Writes under the previous epoch, while the record still names the holder. */
async function writeToDisk({ meta, store, durableLogs }: MqttContext, stored: Session, state: MemoryState): Promise<void> {
  const { uid, epoch } = stored
  // If the session was taken over or has ended, these are fenced and the open notices.
  for (const slice of slicesOf(state.subscriptions, COMMIT_FILTERS_MAX))
    await meta.subscribe(
      stored,
      epoch,
      slice.map((subscription) => storedForm(durableLogs, subscription)),
    )
  const cursors = state.cursors.filter(({ log }) => store.describe(log)?.storage !== 'memory')
  if (cursors.length > 0) await meta.saveCursors([{ uid, epoch, cursors }])
}

/** Returns the state with which a memory session resumes, and deletes the subscriptions that it had on disk. */
export async function moveToMemory({ meta, memorySessions }: MqttContext, opened: OpenedSession, plan: StoragePlan): Promise<MemoryState> {
  const { session, subscriptions, cursors } = opened
  const state = memorySessions.adopt(session, plan.state ?? { subscriptions, cursors, unreleased: [], isPortable: true })
  const filters = subscriptions.map(({ filter }) => filter)
  for (const slice of slicesOf(filters, COMMIT_FILTERS_MAX)) await meta.unsubscribe(session, session.epoch, slice)
  return state
}

// SPDX-License-Identifier: Apache-2.0
// Resumes a session that the meta service has opened: restores its stored state and adds its automatic subscriptions.
//
// A session may have 100,000 subscriptions, so they are restored over many event-loop turns while it receives no messages. It then
// goes live in one step, and reads what it missed from the logs (D-577).
import { ignoreFailure, isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClientScope } from '#broker'
import type { LogPosition } from '#contract/client/engine-client'
import type { OpenedSession } from '#contract/client/meta-client'
import { RecordCursor } from '#contract/record/record-batch'
import { type Cursor, EPOCHS_SKIPPED, PACKET_ID_MAX, RETIRED_SEQUENCE, type Subscription } from '#contract/record/session'
import { DELAYED_LOG, isShared, MatchingLogs } from '#messaging'
import type { MqttContext } from '../context.ts'
import { isMemoryLog, type MemoryState } from '../memory/memory-state.ts'
import { withoutFeed } from '../retained/retained-feed.ts'
import type { Link } from '../session/link.ts'
import { releaseInLog } from '../session/publish-acks.ts'
import { SessionCore } from '../session/session-core.ts'
import { outboundWindowOf } from '../session/session-resends.ts'
import { prepareAutomatic } from '../subscribe/automatic-subscriptions.ts'
import { activateSubscriptions, feedFor } from '../subscribe/subscribe.ts'
import { reviewSubscriptions } from './denied-subscriptions.ts'

/** After a restore, a session holds its unreleased messages up to this size, to compare them with resent ones. */
const RETIRED_BYTES_MAX = 4 * 1024 * 1024

/** `state` is that of a memory session, and replaces what the meta service has returned. */
export async function resumeSession(
  context: MqttContext,
  link: Link,
  opened: OpenedSession,
  scope: ClientScope,
  windowLimit: number,
  state?: MemoryState,
): Promise<SessionCore> {
  const { present, previous } = opened
  const { subscriptions } = state ?? opened
  const { allowed, suspended, cursors } = await reviewSubscriptions(context, { ...opened, ...state }, scope.access)
  const own = allowed.filter(({ filter }) => !isShared(filter))
  const isFirstAfterRestore = previous !== undefined && opened.session.epoch - previous.epoch >= EPOCHS_SKIPPED
  const mayHoldUnknownIds = opened.predatesRestore === true && subscriptions.some(({ qos }) => qos === 2)
  const outbound = outboundWindowOf(windowLimit, mayHoldUnknownIds)
  const session = new SessionCore(context, link, opened.session, scope, outbound)
  for (const subscription of suspended) session.suspended.set(subscription.filter, subscription)
  const concerned = new MatchingLogs(context.store)
  try {
    if (present) {
      await restoreSubscriptions(session, own, cursors, concerned, state?.isPortable === true)
      await restoreReleases(session, isFirstAfterRestore)
      for (const { packetId, log } of state?.unreleased ?? []) session.releases.restore(packetId, log)
    } else if (previous !== undefined) {
      context.shares.ended([previous.uid])
      await context.sequences.forget([previous.uid])
    }
    const memberships = await session.shared.reclaim(allowed.filter(({ filter }) => isShared(filter)))
    const automatic = await prepareAutomatic(session)
    // No await from here to CONNACK, so live delivery starts exactly where the cursors are restored.
    session.goLive()
    if (present) {
      session.restore(cursors, concerned, mayHoldUnknownIds && isFirstAfterRestore)
      for (const { filter } of suspended) context.shares.keepForStoredMembers?.(filter)
      session.shared.rejoin(memberships)
      const unfinished = own.filter(({ retainedAfter }) => retainedAfter !== undefined)
      const feeds = unfinished.map((subscription) => feedFor(session, subscription, concerned))
      session.feeds.add(feeds)
      session.feeds.queue(feeds)
    }
    if (automatic !== undefined) session.feeds.queue(activateSubscriptions(session, automatic))
    if (session.memory !== undefined) context.memorySessions.held.attach(session.memory)
    return session
  } catch (error) {
    await session.endSubscriptions()
    throw error
  }
}

/** On failure, the session holds exactly the subscriptions whose interest was registered. */
async function restoreSubscriptions(
  session: SessionCore,
  stored: readonly Subscription[],
  cursors: readonly Cursor[],
  concerned: MatchingLogs,
  entersMemoryLogs: boolean,
): Promise<void> {
  const { table, changes } = session.context
  const failures: unknown[] = []
  const enter = entersMemoryLogs ? memoryLogStarter(session.context) : undefined
  const restore = async (one: Subscription): Promise<void> => {
    let ends: readonly LogPosition[]
    try {
      ends = await concerned.register(one.filter)
    } catch (error) {
      failures.push(error)
      return
    }
    const subscription = withoutFeed(enter?.(one, ends) ?? one)
    if (subscription.replay === true) session.replays.restore(subscription, cursors, concerned.of(subscription.filter))
    else {
      session.subscriptions.set(subscription.filter, subscription)
      table.add(session, subscription)
    }
  }
  // In a cluster each registration waits for other nodes, so they wait together.
  const restoring: Promise<void>[] = []
  await changes.each(stored, (one) => restoring.push(restore(one)))
  await Promise.all(restoring)
  if (failures.length > 0) throw failures[0]
}

/** Returns a function that starts a subscription at the `ends` of this process's memory logs. Equal results share their positions. */
function memoryLogStarter({ store }: MqttContext): (subscription: Subscription, ends: readonly LogPosition[]) => Subscription {
  let last: Record<'stored' | 'ends' | 'since', readonly LogPosition[]> | undefined
  return (subscription, ends) => {
    const stored = subscription.since
    if (last?.stored !== stored || last.ends !== ends)
      last = { stored, ends, since: [...stored, ...ends.filter(({ log }) => isMemoryLog(store, log))].sort((a, b) => a.log - b.log) }
    return { ...subscription, since: last.since }
  }
}

/** Restores the QoS 2 packet ids that still await PUBREL. */
async function restoreReleases(session: SessionCore, isFirstAfterRestore: boolean): Promise<void> {
  const { context, uid, releases } = session
  let budgetBytes = isFirstAfterRestore ? RETIRED_BYTES_MAX : 0
  try {
    for (const { sequence, log, position = -1 } of await context.store.unreleased(uid)) {
      if (sequence <= PACKET_ID_MAX) releases.restore(sequence, log)
      else if (sequence > RETIRED_SEQUENCE) {
        if (budgetBytes > 0 && position >= 0) budgetBytes -= await restoreRetired(session, sequence - RETIRED_SEQUENCE, { log, position })
        // The next connection tries again.
        releaseInLog(session, sequence, log).catch(ignoreFailure)
      }
    }
  } catch (error) {
    // One unavailable log must not keep every persistent session from resuming.
    if (!isPlatformError(error, ERROR_CODES.notReady)) throw error
    releases.isIncomplete = true
  }
  for (const packetId of await context.delayed.unreleased(uid)) releases.restore(packetId, DELAYED_LOG)
}

/** Resolves with the bytes that the session now holds. A message that cannot be read is stored again if it is resent. */
async function restoreRetired({ context, releases }: SessionCore, packetId: number, { log, position }: LogPosition): Promise<number> {
  const batches = await context.store.fetch(log, [position]).catch(ignoreFailure)
  // Further reads would only delay the CONNACK.
  if (batches === undefined) return RETIRED_BYTES_MAX
  const record = new RecordCursor()
  for (const batch of batches)
    for (record.reset(batch); record.next(); ) {
      if (record.position !== position) continue
      const headers = Buffer.from(batch.bytes.subarray(record.headersStart, record.headersEnd))
      const payload = Buffer.from(batch.bytes.subarray(record.payloadStart, record.end))
      releases.restoreRetired(packetId, log, { topic: batch.topics[record.topic] as string, headers, payload })
      return record.end - record.start
    }
  return 0
}

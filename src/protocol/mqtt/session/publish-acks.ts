// SPDX-License-Identifier: Apache-2.0
// Acknowledges a client's publishes once their appends have an outcome.
import { sleep } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClientScope } from '#broker'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import { DELAYED_LOG } from '#messaging'
import { isFailure, PACKET, type PublishView, REASON } from '../codec/index.ts'
import type { MqttContext } from '../context.ts'
import type { InboundReleases } from '../window/inbound-releases.ts'
import type { InboundWindow } from '../window/inbound-window.ts'
import type { DestinationCache } from './destination.ts'
import type { Link } from './link.ts'

const RELEASE_RETRY_MS = 1_000

interface PublishingSession {
  readonly context: Pick<MqttContext, 'store' | 'delayed' | 'clock'>
  readonly scope: ClientScope
  readonly link: Link
  readonly closed: boolean
  readonly uid: number
  readonly publishEpoch: number
  readonly destinations: DestinationCache
  readonly inbound: InboundWindow
  readonly releases: InboundReleases
  failed(error: unknown): void
}

export function acknowledgePublish(session: PublishingSession, tag: number, outcome: AppendOutcome): void {
  const { inbound, releases, link } = session
  if (outcome.kind === 'unknown' || (outcome.kind === 'rejected' && releases.mayBeStored(inbound.packetIdOf(tag), outcome.reason))) {
    link.fail(new Error('a message may or may not have been stored'))
    return
  }
  if (outcome.kind === 'rejected') session.scope.logRefusal(`a message is refused: it could not be stored (${outcome.reason})`)
  // A message that is too large for its log is rejected before the next chunk is read.
  if (outcome.kind === 'rejected' && !link.hasReasonCodes)
    inbound.halt(outcome.reason === 'too-large' ? session.destinations.last?.name : undefined)
  if (outcome.kind === 'rejected' && outcome.reason === 'busy') inbound.noteRetriable(tag)
  inbound.settle(tag, outcome.kind === 'appended' ? REASON.success : REASON.quotaExceeded)
  drainInbound(session)
}

/** Answers a PUBLISH without storing it. QoS 0 gets no reply. MQTT 3.x cannot express a failure, so its connection is closed instead. */
export function refusePublish(session: PublishingSession, { qos, packetId, topic }: PublishView, reasonCode: number): number {
  if (qos === 0) return REASON.success
  if (isFailure(reasonCode) && !session.link.hasReasonCodes) session.inbound.halt(topic)
  session.inbound.settle(session.inbound.push(packetId, qos === 1 ? PACKET.puback : PACKET.pubrec), reasonCode)
  drainInbound(session)
  return REASON.success
}

/** Sends all acknowledgements that are ready, in publish order. */
export function drainInbound(session: PublishingSession): void {
  const { inbound, releases, link } = session
  while (inbound.ready) {
    const { packetId, type, reasonCode } = inbound
    // The refused message stays in the window, so that nothing behind it is acknowledged.
    if (inbound.isHalted && isFailure(reasonCode)) {
      link.closeForRefusal(reasonCode, inbound.refusedTopic)
      return
    }
    inbound.shift()
    if (type === PACKET.pubrec) {
      const release = releases.get(packetId)
      for (const tag of release?.duplicateTags.splice(0) ?? []) inbound.settle(tag, reasonCode)
      if (reasonCode !== REASON.success) releases.end(packetId)
      else if (release !== undefined) {
        release.stored = true
        if (release.releasing) void settleRelease(session, packetId, release.log)
      }
    }
    link.sendAck(type, packetId, reasonCode)
  }
}

export const releaseInLog = (
  { context, uid, publishEpoch }: PublishingSession,
  packetId: number,
  log: LogId | undefined,
): Promise<unknown> =>
  log === DELAYED_LOG ? context.delayed.release(uid, packetId) : context.store.release(uid, packetId, log, publishEpoch)

/**
 * Completes a PUBREL. PUBCOMP is sent only after the log has released the packet id, or the next message with that id would count as a
 * duplicate. While a log that may hold the id is unavailable, only this PUBCOMP waits: a disconnect would stop the client's other topics.
 */
export async function settleRelease(session: PublishingSession, packetId: number, log: LogId | undefined): Promise<void> {
  const { context, releases } = session
  const release = releases.get(packetId)
  if (release?.isRetrying) return
  for (let isFirst = true; ; isFirst = false) {
    try {
      await releaseInLog(session, packetId, log)
      releases.end(packetId)
      session.link.sendAck(PACKET.pubcomp, packetId, REASON.success)
      return
    } catch (error) {
      if (release === undefined || log === DELAYED_LOG || !isPlatformError(error, ERROR_CODES.notReady)) return session.failed(error)
    }
    if (isFirst && release.isRetrying) return
    release.isRetrying = true
    await sleep(context.clock, RELEASE_RETRY_MS)
    if (session.closed || releases.get(packetId) !== release) return
  }
}

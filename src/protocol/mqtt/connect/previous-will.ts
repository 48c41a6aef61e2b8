// SPDX-License-Identifier: Apache-2.0
// Orders the will message of a session's previous connection before the new connection's messages.
import type { OpenedSession } from '#contract/client/meta-client'
import { isSameWill, isWillQueueFull, pendingWillsOf } from '#contract/record/pending-wills'
import type { Session } from '#contract/record/session'
import { type PublishView, REASON } from '../codec/index.ts'
import type { MqttContext } from '../context.ts'
import { OverdueWill } from '../presence/overdue-will.ts'
import { destinationOf } from '../session/destination.ts'
import { refusePublish } from '../session/publish-acks.ts'
import type { SessionCore } from '../session/session-core.ts'

/** Whether the open has cancelled a delayed will message. The new one then applies even if its client never gets a CONNACK. */
export function hasCancelledWill({ previous, session }: OpenedSession): boolean {
  if (previous?.will === undefined) return false
  const last = pendingWillsOf(session).at(-1)
  return last === undefined || (previous.will.delaySeconds > 0 && !isSameWill(last.will, previous.will))
}

/** Publishes the session's pending will messages, which the result still has if a topic is unavailable. */
export async function settlePrevious({ offlineSessions, meta }: MqttContext, opened: OpenedSession): Promise<OpenedSession> {
  const { session } = opened
  const due = pendingWillsOf(session).map(({ will }) => will)
  const [first, last] = [due[0], due.at(-1)]
  if (first === undefined || last === undefined) return opened
  const publishing = offlineSessions.publishPendingWill(session)
  if (!(await offlineSessions.waitBriefly(first, publishing))) {
    // Behind a full queue, the next open would drop this connection's will message.
    const needsRoom = session.will !== undefined && !isSameWill(session.will, last)
    if (needsRoom && isWillQueueFull(due)) throw new Error(`${due.length} earlier will messages wait for the topic '${first.topic}'`)
    return opened
  }
  // A concurrent takeover may have dropped this connection's will message, so the connection must be refused.
  if ((await meta.sessionRecord(session))?.epoch !== session.epoch) throw new Error('another connection has taken it over meanwhile')
  return { ...opened, session: { ...session, pendingWill: undefined, laterWills: undefined } }
}

/** Starts to retry the will message that was due at the open and is still not stored, if there is one. */
export function retryOverdue({ clock, offlineSessions }: MqttContext, session: Session): OverdueWill | undefined {
  if (session.pendingWill === undefined) return undefined
  const topics = pendingWillsOf(session).map(({ will }) => will.topic)
  return new OverdueWill(clock, topics, () => offlineSessions.publishPendingWill(session))
}

/** Whether the message is on the topic of a will message that is not stored yet, or may share its ordering key. */
export function mustFollow(overdue: OverdueWill, session: SessionCore, publish: PublishView): boolean {
  if (overdue.isStored || publish.topicAlias > session.context.config.topicAliasMaximum) return false
  // A resent QoS 2 message is only acknowledged.
  if (publish.qos === 2 && session.releases.get(publish.packetId) !== undefined) return false
  const shard = destinationOf(session, publish)?.shard
  if (shard === undefined) return false
  return overdue.topics.some(
    (topic) => shard.topic === topic || (shard.retained === session.scope.target(topic).retained && shard.isOrdered === true),
  )
}

/** Refuses a message as its unavailable topic would. Returns REASON.success, or the reason code to disconnect with. */
export function refuseBeforeWill(session: SessionCore, publish: PublishView): number {
  session.scope.logRefusal("a message is refused: its client's previous will message on that topic could not be stored yet")
  // The unavailable log may have the first copy of a resent message, so a refusal could be untrue.
  if (publish.qos === 2 && publish.dup) return REASON.unspecifiedError
  return refusePublish(session, publish, REASON.quotaExceeded)
}

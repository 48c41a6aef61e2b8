// SPDX-License-Identifier: Apache-2.0
// Turns delivery facts into findings: why a client receives no messages on a topic, and what to do about it.

import { EXPIRY_NEVER, type Subscription } from '#contract/record/session'
import { parseShared } from '#messaging'
import { FINDING_KINDS, type Finding } from '../connection/client-inspector.ts'
import type { RefusalEntry } from '../metric/client-history.ts'
import type { DeliveryFacts, NearName } from './delivery-facts.ts'

export const causesFirst = (findings: readonly Finding[]): readonly Finding[] =>
  findings.toSorted((a, b) => FINDING_KINDS.indexOf(a.kind) - FINDING_KINDS.indexOf(b.kind))

export const findingsOf = (facts: DeliveryFacts): readonly Finding[] =>
  causesFirst([...clientFindings(facts), ...subscriptionFindings(facts), ...topicFindings(facts)])

/** Checks that the client is connected, reading and acknowledging. */
function clientFindings(facts: DeliveryFacts): readonly Finding[] {
  const { session, window, waiting, end, clientId } = facts
  if (session === undefined) return [...noSession(facts), ...refusedConnections(facts)]
  const count = `${waiting.isMore ? 'more than ' : ''}${waiting.messages}`
  const none = waiting.isMore ? 'messages may be queued' : 'nothing is queued'
  const amount = waiting.messages === 0 ? none : `${count} ${waiting.messages === 1 ? 'message is queued' : 'messages are queued'}`
  if (session.owner === undefined) {
    const ends = session.expirySeconds === EXPIRY_NEVER ? 'never expires' : `is kept for ${durationText(session.expirySeconds)}`
    const offline: Finding = {
      kind: 'cause',
      code: 'away',
      text: `The client is not connected. Its session ${ends}, and ${amount} for it.`,
      advice: 'It gets the backlog when it connects again with the same client id, and without a clean start.',
      sinceMs: session.disconnectedAtMs,
    }
    return [offline, ...refusedConnections(facts)]
  }
  if (window === undefined) {
    const text = facts.isSilent
      ? `Node ${session.owner.node}, to which the client is connected, is not responding, so the diagnosis is incomplete.`
      : 'The client is connecting or disconnecting at this moment.'
    return [{ kind: 'hint', code: facts.isSilent ? 'node-silent' : 'in-between', text, advice: 'Try again in a moment.' }]
  }
  if (window.inFlight >= window.inFlightMax) {
    return [
      {
        kind: 'cause',
        code: 'window-full',
        text: `The client does not acknowledge: its in-flight window is full with ${window.inFlight} messages of QoS 1 and 2, so delivery is paused.${waiting.messages === 0 ? '' : ` Behind them ${amount}.`}`,
        advice: `Check the client application: it must acknowledge each message (PUBACK, PUBCOMP), and may be stuck. Unacknowledged messages are redelivered when it reconnects.`,
        sinceMs: window.waitsSinceMs,
      },
    ]
  }
  if (!window.hasRoom) {
    return [
      {
        kind: 'cause',
        code: 'not-reading',
        text: 'The client does not read from its connection, or the network to it is too slow: its send buffer is full.',
        advice: 'Check the client application and its network. Messages of QoS 0 are dropped meanwhile.',
      },
    ]
  }
  const expired = end?.isOfSession === true && facts.claims.count === 0 ? [sessionLost(end.timeMs)] : []
  return [{ kind: 'good', code: 'connected', text: `'${clientId}' is connected and accepting messages.` }, ...expired]
}

function noSession({ clientId, end }: DeliveryFacts): readonly Finding[] {
  if (end === undefined) {
    const text = `No client '${clientId}' is connected, and it has no session: it never connected, or its session ended long ago.`
    return [
      {
        kind: 'cause',
        code: 'unknown-client',
        text,
        advice: 'Compare the client id with the one that the device uses; client ids are case-sensitive.',
      },
    ]
  }
  if (end.isOfSession) return [sessionLost(end.timeMs)]
  return [
    {
      kind: 'cause',
      code: 'session-not-kept',
      text: `The client disconnected (${(end.reason ?? 'closed').replaceAll('_', ' ')}), and its session ended with the connection: nothing is kept for it.`,
      advice:
        'It must connect and subscribe again. To receive messages published while it is offline, it needs a persistent session: a Session Expiry in MQTT 5, no clean session in 3.1.1.',
      sinceMs: end.timeMs,
    },
  ]
}

const sessionLost = (timeMs: number): Finding => ({
  kind: 'cause',
  code: 'session-expired',
  text: 'The session of the client has expired while it was offline, along with its subscriptions and backlog.',
  advice:
    'The client must subscribe again whenever CONNACK says that no session is present. To stay offline longer, it must ask for a longer Session Expiry; mqtt.session_expiry_max is the limit.',
  sinceMs: timeMs,
})

/** Connection attempts refused since the client's last disconnect. A client of any protocol that never got in has only these. */
const refusedConnections = ({ refusals, clientId, end, session }: DeliveryFacts): readonly Finding[] =>
  refusals
    .filter(({ timeMs }) => timeMs >= Math.max(session?.disconnectedAtMs ?? 0, end?.timeMs ?? 0) - SAME_MOMENT_MS)
    .filter((refusal) => refusal.clientId === clientId && (refusal.what.startsWith('a client ') || (session ?? end) === undefined))
    .slice(0, 1)
    .map((refusal) => ({
      kind: 'cause',
      code: 'refused',
      text: sentence(refusal),
      sinceMs: refusal.timeMs,
      advice: 'Check the users, ACL rules and bans.',
    }))

/** A refusal this close to a disconnect belongs to the same event. */
const SAME_MOMENT_MS = 5_000

/** Checks that the client has a matching, permitted subscription. */
function subscriptionFindings(facts: DeliveryFacts): readonly Finding[] {
  const { claims, session, topic, right, refused } = facts
  if (claims.matching.length > 0) return claims.matching.slice(0, SHOWN_MAX).map(ofSubscription)
  if (session === undefined) return []
  if (refused !== undefined || !right.allows) return [denied(facts)]
  const [near] = claims.near
  if (near !== undefined) {
    const text = `The client is subscribed to '${near.name}', which does not match the topic: it differs ${near.difference}.`
    return [{ kind: 'cause', code: 'filter-differs', text, advice: 'Correct the filter in the client, or the topic in the publisher.' }]
  }
  return [
    {
      kind: 'cause',
      code: 'no-subscription',
      text: noneOf(claims.count),
      advice: `It must subscribe to '${topic}', or to a filter that matches it.`,
    },
  ]
}

function noneOf(count: number): string {
  if (count === 0) return 'The client has no subscriptions.'
  return count === 1
    ? 'The only subscription of the client does not match the topic.'
    : `None of the ${count} subscriptions of the client matches the topic.`
}

function denied({ clientId, topic, refused, right }: DeliveryFacts): Finding {
  const [filter, by] = refused === undefined ? [topic, right] : [refused.filter, refused.right]
  const common = { kind: 'cause', code: 'denied', sinceMs: refused?.timeMs } as const
  if (by.allows) {
    const text = `The client was refused its subscription to '${filter}'. The current ACL allows it.`
    return { ...common, text, advice: 'The client must subscribe again. Most clients do so after you disconnect them.' }
  }
  if (by.reason !== undefined) {
    const text = `The client may not subscribe to '${filter}': ${by.by} do not grant it, because ${by.reason}.`
    return { ...common, text, advice: 'Change them with robustmq ctl permissions put, or topic-permissions put.' }
  }
  return {
    ...common,
    text: `The client may not subscribe to '${filter}': ${by.by} denies it.`,
    advice: `Change that rule, or allow the subscription before it: robustmq ctl acl-rules put NAME allow subscribe '${filter}' --client-id '${clientId}' --order -1`,
  }
}

const SHOWN_MAX = 3

function ofSubscription({ filter, qos, noLocal }: Subscription): Finding {
  if (parseShared(filter) !== undefined) {
    const text = `It is subscribed to '${filter}' at QoS ${qos}: in a shared subscription each message goes to one member only.`
    return { kind: 'hint', code: 'shared', text, advice: 'Look at the other members of the group: they may get the messages.' }
  }
  if (noLocal) {
    const text = `It is subscribed to '${filter}' at QoS ${qos} with No Local: it does not get what it publishes itself.`
    return { kind: 'hint', code: 'no-local', text }
  }
  return { kind: 'good', code: 'subscribed', text: `It is subscribed to '${filter}' at QoS ${qos}.` }
}

/** Checks that messages are published to the topic. */
function topicFindings({ topic, published: { rate, last, near }, refusals }: DeliveryFacts): readonly Finding[] {
  if (rate !== undefined && rate > 0)
    return [
      {
        kind: 'good',
        code: 'published',
        text: `Messages are being published to '${topic}': ${rate < 10 ? rate.toFixed(1) : Math.round(rate)} per second.`,
      },
    ]
  const refused = refusals.find((refusal) => refusal.topic === topic && refusal.what.startsWith('a message '))
  const denied: readonly Finding[] =
    refused === undefined || refused.timeMs < (last?.timeMs ?? 0)
      ? []
      : [
          {
            kind: 'cause',
            code: 'publish-refused',
            text: `Messages of '${refused.clientId}' to the topic are refused. ${sentence(refused)}`,
            advice: 'Check the ACL rules for the publisher.',
            sinceMs: refused.timeMs,
          },
        ]
  if (last !== undefined) {
    const text = `A message of QoS ${last.qos} was published to '${topic}'.`
    return [...denied, { kind: 'good', code: 'published', text, sinceMs: last.timeMs }]
  }
  if (near.length > 0) return [...denied, publishedElsewhere(topic, near)]
  const text = `Nothing was published to '${topic}' during this check, and it has no stored messages. QoS 0 messages are usually not stored.`
  const advice = 'Compare the topic with the one that the publishing device uses, or start a trace to watch for longer.'
  return [...denied, { kind: 'hint', code: 'not-published', text, advice }]
}

function publishedElsewhere(topic: string, [first, ...others]: readonly NearName[]): Finding {
  const more = others.length === 0 ? '' : `, and ${others.length} more like it`
  const text = `Nobody publishes to '${topic}', but to '${first?.name}'${more}: it differs ${first?.difference}.`
  return { kind: 'cause', code: 'topic-differs', text, advice: 'Correct the topic in the publisher, or the filter in the client.' }
}

export const sentence = ({ what, filter, topic, group, reason, count }: RefusalEntry): string => {
  const name = filter ?? topic ?? group
  const times = count === 1 ? '' : `, ${count} times`
  return `${what.charAt(0).toUpperCase()}${what.slice(1)}${name === undefined ? '' : ` ('${name}')`}${times}.${reason === undefined ? '' : ` Reason: ${reason}`}`
}

const UNITS: readonly (readonly [name: string, seconds: number])[] = [
  ['days', 86_400],
  ['hours', 3600],
  ['minutes', 60],
]

function durationText(seconds: number): string {
  const [name, unit] = UNITS.find(([, size]) => seconds >= 2 * size) ?? ['seconds', 1]
  return `${Math.floor(seconds / unit)} ${name}`
}

// SPDX-License-Identifier: Apache-2.0
// Turns delivery facts into findings: why a client receives no messages on a topic, and what to do about it.

import { formatRfc3339 } from '#base/text/rfc3339'
import { shellWords } from '#base/text/shell-word'
import { EXPIRY_NEVER, type Subscription } from '#contract/record/session'
import { parseShared } from '#messaging'
import { FINDING_KINDS, type Finding } from '../connection/client-inspector.ts'
import type { DisconnectEntry, RefusalEntry, SessionEndReason } from '../metric/client-history.ts'
import type { Ban } from '../security/ban-list.ts'
import type { Backlog, CheckedRequest, DeliveryFacts, Denial, NearName, SubscriptionRequest } from './delivery-facts.ts'
import { FINDING, listed } from './finding-text.ts'

const { cause, hint } = FINDING

export const causesFirst = (findings: readonly Finding[]): readonly Finding[] =>
  findings.toSorted((a, b) => FINDING_KINDS.indexOf(a.kind) - FINDING_KINDS.indexOf(b.kind))

export const findingsOf = (facts: DeliveryFacts): readonly Finding[] =>
  causesFirst([...clientFindings(facts), ...subscriptionFindings(facts), ...topicFindings(facts)])

/** Checks that the client is connected, reading and acknowledging. */
function clientFindings(facts: DeliveryFacts): readonly Finding[] {
  const { session, window, waiting, end, clientId } = facts
  if (session === undefined) return [...noSession(facts), ...refusedConnections(facts)]
  if (session.owner === undefined) {
    const ends = session.expirySeconds === EXPIRY_NEVER ? 'never expires' : `is kept for ${durationText(session.expirySeconds)}`
    const offline: Finding = {
      kind: 'cause',
      code: 'away',
      text: `The client is not connected. Its session ${ends}, and ${offlineBacklog(facts)}.`,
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
        text: `The client does not acknowledge: its in-flight window is full with ${window.inFlight} messages of QoS 1 and 2, so delivery is paused.${waiting.messages === 0 ? '' : ` Behind them ${queued(waiting)}.`}`,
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
  const expired = end?.isOfSession === true && facts.subscriptions.count === 0 ? [sessionLost(end)] : []
  return [{ kind: 'good', code: 'connected', text: `'${clientId}' is connected and accepting messages.` }, ...expired]
}

function queued({ messages, isMore }: Backlog): string {
  if (messages === 0) return isMore ? 'messages may be queued' : 'nothing is queued'
  return `${isMore ? 'more than ' : ''}${messages} ${messages === 1 ? 'message is' : 'messages are'} queued`
}

function offlineBacklog({ waiting, sharedWaiting }: DeliveryFacts): string {
  const backlogs = [
    { ...waiting, owner: 'it' },
    ...sharedWaiting.map((shared) => ({ ...shared, owner: `its shared subscription '${shared.name}'` })),
  ].filter(({ messages, isMore }) => messages > 0 || isMore)
  return backlogs.map((backlog) => `${queued(backlog)} for ${backlog.owner}`).join(', and ') || 'nothing is queued for it'
}

function noSession({ clientId, end, refusals }: DeliveryFacts): readonly Finding[] {
  if (end === undefined && refusals.some((refusal) => refusal.clientId === clientId))
    return [cause('unknown-client', `'${clientId}' is not connected, and has no session.`, 'It must connect and subscribe again.')]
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
  if (end.isOfSession) return [sessionLost(end)]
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

const RESUBSCRIBE = 'The client must subscribe again whenever CONNACK says that no session is present.'

/** The event, and what to do about it. */
const SESSION_ENDS: ReadonlyMap<string | undefined, readonly [code: string, event: string, advice: string]> = new Map(
  Object.entries({
    deleted: ['session-deleted', "An operator deleted the client's session", 'robustmq ctl audit shows who did.'],
    evicted: ['session-evicted', "The client's memory session was evicted", 'Raise mqtt.memory_sessions_bytes, or keep it on disk.'],
    lost: ['session-lost', "The client's memory session was lost with its broker", 'A session on disk survives a restart.'],
    user_removed: ['session-deleted', "The client's session ended after its user was deleted", 'It needs another user.'],
  } as const satisfies Record<SessionEndReason, unknown>),
)
const EXPIRED = [
  'session-expired',
  'The session of the client has expired while it was offline',
  'To stay offline longer, it must ask for a longer Session Expiry; mqtt.session_expiry_max is the limit.',
] as const

function sessionLost({ reason, timeMs }: DisconnectEntry): Finding {
  const [code, event, advice] = SESSION_ENDS.get(reason) ?? EXPIRED
  return cause(code, `${event}, along with its subscriptions and backlog.`, `${RESUBSCRIBE} ${advice}`, timeMs)
}

export function banned({ kind, value, reason, createdMs, untilMs }: Ban): Finding {
  const until = untilMs === 0 ? '' : ` until ${formatRfc3339(untilMs)}`
  const text = `An operator has banned the ${kind.replace('-', ' ')} '${value}'${until}.${reason === '' ? '' : ` Reason: ${reason}`}`
  return cause('banned', text, 'Lift the ban if the client should connect; see robustmq ctl bans.', createdMs)
}

/** The last connection attempt refused since the client's disconnect. A client of any protocol that never got in has only this. */
function refusedConnections({ refusals, clientId, end, session, ban, outdatedBeforeMs }: DeliveryFacts): readonly Finding[] {
  if (ban !== undefined) return [banned(ban)]
  const refusal = refusals
    .filter(({ timeMs }) => timeMs >= Math.max(session?.disconnectedAtMs ?? 0, end?.timeMs ?? 0) - SAME_MOMENT_MS)
    .find((one) => one.clientId === clientId && (one.what.startsWith('a client ') || (session ?? end) === undefined))
  if (refusal === undefined) return []
  const { timeMs, isStillRefused = timeMs >= outdatedBeforeMs } = refusal
  if (isStillRefused) return [cause('refused', sentence(refusal), 'Check the users and ACL rules.', timeMs)]
  return [hint('was-refused', sentence({ ...refusal, isStillRefused }), 'The client has not tried again since.', timeMs)]
}

/** A refusal this close to a disconnect belongs to the same event. */
const SAME_MOMENT_MS = 5_000

/** Checks that the client has a matching, permitted subscription. */
function subscriptionFindings(facts: DeliveryFacts): readonly Finding[] {
  const { subscriptions, session, topic, refused } = facts
  const { matching, candidates } = subscriptions
  if (matching.length > 0) return matchingFindings(facts)
  if (session === undefined) return []
  const denials = candidates.flatMap(({ request, denial }) => (denial === undefined ? [] : { request, denial }))
  const [first] = denials
  if (first !== undefined && denials.length === candidates.length) return [denied(facts, first.request, first.denial, refused?.timeMs)]
  if (refused !== undefined) {
    const text = `The client was refused its subscription to '${refused.filter}'. The current ACL allows it.`
    return [cause('denied', text, 'The client must subscribe again. Most clients do so after you disconnect them.', refused.timeMs)]
  }
  const [near] = subscriptions.near
  if (near !== undefined) {
    const text = `The client is subscribed to '${near.name}', which does not match the topic: it differs ${near.difference}.`
    return [{ kind: 'cause', code: 'filter-differs', text, advice: 'Correct the filter in the client, or the topic in the publisher.' }]
  }
  const limit = first && ` It may not use QoS ${listed(denials.map(({ request }) => request.qos))}, because of ${first.denial.by}.`
  return [
    cause('no-subscription', noneOf(subscriptions.count), `It must subscribe to '${topic}', or to a filter that matches it.${limit ?? ''}`),
  ]
}

/** A denied subscription blocks nothing while another one gets the topic. */
function matchingFindings(facts: DeliveryFacts): readonly Finding[] {
  const { matching } = facts.subscriptions
  const isServed = ({ request, denial }: CheckedRequest<Subscription>): boolean => denial === undefined && request.isSuspended !== true
  const served = matching.filter(isServed)
  const blocked = matching
    .filter((one) => !isServed(one))
    .map(({ request, denial }) => (denial === undefined ? suspended(request) : denied(facts, request, denial)))
    .map((finding): Finding => (served.length > 0 ? { ...finding, kind: 'hint' } : finding))
  return [...served.map(({ request }) => ofSubscription(request)), ...blocked].slice(0, SHOWN_MAX)
}

const suspended = ({ filter }: Subscription): Finding =>
  hint(
    'suspended',
    `The subscription to '${filter}' was suspended, because the ACL denied it.`,
    'It resumes with its backlog when the client connects, if the ACL allows it then.',
  )

function noneOf(count: number): string {
  if (count === 0) return 'The client has no subscriptions.'
  return count === 1
    ? 'The only subscription of the client does not match the topic.'
    : `None of the ${count} subscriptions of the client matches the topic.`
}

function denied(facts: DeliveryFacts, request: SubscriptionRequest, { isAdmitted, by, reason }: Denial, sinceMs?: number): Finding {
  const { clientId, topic, isLoginUnknown } = facts
  const { filter, qos } = request
  const what = isAdmitted
    ? `The client's subscription to '${filter}' at QoS ${qos} does not get this topic`
    : `The client may not subscribe at QoS ${qos} to '${filter}'`
  const text = `${what}: ${by} ${reason === undefined ? 'denies it' : `do not grant it, because ${reason}`}.`
  const allow = shellWords(['allow', 'subscribe', isAdmitted ? topic : filter, '--client-id', clientId])
  const advice =
    reason === undefined
      ? `Change that rule, or allow the subscription before it: robustmq ctl acl-rules put NAME ${allow} --order -1`
      : 'Change them with robustmq ctl permissions put, or topic-permissions put.'
  if (!isLoginUnknown) return cause('denied', text, advice, sinceMs)
  return hint('denied', `${text} Its address, listener or authentication source may change that when it connects.`, advice, sinceMs)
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
  const refused = refusals.find(
    (refusal) => refusal.topic === topic && refusal.what.startsWith('a message ') && refusal.isStillRefused !== false,
  )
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

export const sentence = ({ what, filter, topic, group, reason, count, isStillRefused }: RefusalEntry): string => {
  const name = filter ?? topic ?? group
  const times = count === 1 ? '' : `, ${count} times`
  const tense = isStillRefused === false ? 'Past event: ' : ''
  return `${tense}${what.charAt(0).toUpperCase()}${what.slice(1)}${name === undefined ? '' : ` ('${name}')`}${times}.${reason === undefined ? '' : ` Reason: ${reason}`}`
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

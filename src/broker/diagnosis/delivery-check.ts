// SPDX-License-Identifier: Apache-2.0
// Collects the facts about one MQTT client and topic from all nodes, and derives a diagnosis.
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import { matches } from '#base/topic-filter'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { LogBacklog, SessionDetail, SessionDirectory } from '#contract/client/directory/session-directory'
import type { SharedGroup } from '#contract/client/directory/shared-group-directory'
import type { TopicDirectory } from '#contract/client/directory/topic-directory'
import { RecordCursor } from '#contract/record/record-batch'
import type { Subscription } from '#contract/record/session'
import { isShared, type ShardStore } from '#messaging'
import type { Finding } from '../connection/client-inspector.ts'
import type { ClientHistory, DisconnectEntry } from '../metric/client-history.ts'
import type { ConnectedClients } from '../network/connected-clients.ts'
import { type Access, innerFilter } from '../security/access.ts'
import type { Ban } from '../security/ban-list.ts'
import type { Security } from '../security/security.ts'
import type {
  Backlog,
  ClientPast,
  DeliveryFacts,
  NearName,
  PublishedFacts,
  SubscriptionRequest,
  TopicSubscriptions,
} from './delivery-facts.ts'
import { findingsOf } from './findings.ts'
import { denialOf, type SubscriptionCheckDeps } from './subscription-check.ts'
import { differenceOf } from './topic-difference.ts'

export interface Diagnosis {
  readonly findings: readonly Finding[]
  /** Nodes that did not respond. */
  readonly missing: readonly number[]
}

export interface SessionAccesses {
  /** Undefined unless the client is connected to this broker. */
  accessOf(clientId: string): Access | undefined
}

export interface DiagnosisDeps extends SubscriptionCheckDeps {
  readonly clock: Clock
  readonly clients: ConnectedClients
  readonly accesses: SessionAccesses
  readonly sharedGroups: { named(names: readonly string[]): Promise<readonly SharedGroup[]> }
  readonly past: ClientHistory
  readonly sessions: Pick<SessionDirectory, 'find'>
  readonly topics: Pick<TopicDirectory, 'topicPage'>
  readonly traffic: Traffic
  readonly store: Pick<ShardStore, 'read' | 'confirm'>
  readonly security: Pick<Security, 'policy' | 'accessOf' | 'banOf' | 'changedAtMs'>
}

interface Traffic {
  measure(
    filter: string,
    durationMs: number,
    node: undefined,
  ): Promise<{ readonly topics: readonly { readonly topic: string; readonly messageRate: number }[] }>
}

/** Near matches to report. */
const NEAR_MAX = 5
const MATCHING_MAX = 10
/** Maximum subscriptions and topics to search for near matches. */
const COMPARED_MAX = 20_000
const TOPICS_PAGE = 5_000
const ALL_QOS = [0, 1, 2]
/** Includes the time to count the backlogs of shared subscriptions. */
const STATE_TIMEOUT_MS = 3_000
/** Limits, throttling and outages pass, so older refusals say little about the present. */
export const RECENT_MS = 10 * 60_000

export class DeliveryCheck {
  readonly #deps: DiagnosisDeps
  readonly #nodes: ClusterQueryClient<ReturnType<typeof queriesOf>>

  constructor(nodes: ClusterQueries, deps: DiagnosisDeps) {
    this.#deps = deps
    this.#nodes = nodes.share('deliveryFacts', queriesOf(deps))
  }

  /** The recorded disconnect and refusals of a client of any protocol. */
  async pastOf(clientId: string, topic: string): Promise<ClientPast> {
    return (await this.#gatherPast(clientId, topic)).past
  }

  /** The ban that would refuse the client now, if it came with the user and address of its last refusal. */
  banOf(clientId: string, { refusals }: ClientPast, userName?: string): Ban | undefined {
    const last = refusals.find((refusal) => refusal.clientId === clientId)
    return this.#deps.security.banOf({ clientId, userName: last?.userName ?? userName, address: last?.address ?? '' })
  }

  /** Samples traffic on the topic, and on similarly named ones, for `listenMs`. */
  async explain(clientId: string, topic: string, listenMs: number): Promise<Diagnosis> {
    const [{ missing, ...facts }, published] = await Promise.all([this.#clientFacts(clientId, topic), this.#published(topic, listenMs)])
    return { findings: findingsOf({ ...facts, published }), missing }
  }

  async #clientFacts(clientId: string, topic: string): Promise<Omit<DeliveryFacts, 'published'> & Pick<Diagnosis, 'missing'>> {
    const { sessions, security, clock } = this.#deps
    const [{ past, silent }, detail] = await Promise.all([this.#gatherPast(clientId, topic), sessions.find(clientId)])
    const session = detail?.session
    const refused = past.refusals.find((one) => one.clientId === clientId && one.filter !== undefined && concerns(one.filter, topic))
    const request =
      refused?.filter === undefined || refused.options === undefined ? undefined : { filter: refused.filter, ...refused.options }
    const filters = session?.owner === undefined ? (detail?.subscriptions.map(({ filter }) => filter) ?? []) : []
    const shared = filters.filter(isShared).slice(0, MATCHING_MAX)
    const options = { except: silent, withinMs: STATE_TIMEOUT_MS }
    const { answers, missing: late } = await this.#nodes.all('state', [clientId, topic, request, shared], options)
    const missing = [...silent, ...late]
    const connection = answers.find(({ value }) => value.connection !== undefined)?.value.connection
    const groups = answers.flatMap(({ value }) => value.groups)
    const hasConnectionRules = security.policy.settings.acl.some(({ ip, listeners }) => (ip ?? listeners) !== undefined)
    return {
      clientId,
      topic,
      session,
      waiting: totalOf(detail?.backlog ?? []),
      sharedWaiting: shared.map((name) => {
        const group = groups.find((one) => one.name === name)
        return { name, ...(group === undefined ? { messages: 0, isMore: missing.length > 0 } : totalOf(group.backlog, group.inFlight)) }
      }),
      subscriptions: connection?.subscriptions ?? this.#checkStored(detail, topic, request),
      isLoginUnknown: connection === undefined && (session?.user?.source === 'outside' || hasConnectionRules),
      window: connection?.window,
      isSilent: missing.includes(session?.owner?.node ?? 0),
      end: past.end?.protocol === 'mqtt' ? past.end : undefined,
      refusals: past.refusals,
      ban: this.banOf(clientId, past, session?.user?.userName),
      refused,
      outdatedBeforeMs: Math.max(security.changedAtMs, clock.realtime() - RECENT_MS),
      missing,
    }
  }

  async #gatherPast(clientId: string, topic: string): Promise<{ readonly past: ClientPast; readonly silent: readonly number[] }> {
    const { answers, missing } = await this.#nodes.all('past', [clientId, topic])
    const end = lastOf(answers.flatMap(({ value }) => value.end ?? []))
    return { past: { end, refusals: answers.flatMap(({ value }) => value.refusals).sort((a, b) => b.timeMs - a.timeMs) }, silent: missing }
  }

  #checkStored(detail: SessionDetail | undefined, topic: string, refused: SubscriptionRequest | undefined): TopicSubscriptions {
    if (detail === undefined) return { count: 0, matching: [], near: [], candidates: [] }
    const { clientId, user } = detail.session
    const principal = {
      clientId,
      userName: user?.userName,
      address: '',
      groups: user?.source === 'outside' ? ('unknown' as const) : undefined,
    }
    return checkSubscriptions(this.#deps, this.#deps.security.policy.accessOf(principal), detail.subscriptions, topic, refused)
  }

  async #published(topic: string, listenMs: number): Promise<PublishedFacts> {
    const [seen, last] = await Promise.all([this.#listen(listenMs), this.#lastStored(topic)])
    const rate = seen?.find((flow) => flow.topic === topic)?.messageRate ?? (seen && 0)
    if (last !== undefined || (rate ?? 0) > 0) return { rate, last, near: [] }
    const now = nearNames(topic, seen?.map((flow) => flow.topic) ?? [])
    return { rate, last, near: now.length > 0 ? now : ((await this.#storedNear(topic).catch(ignoreUnavailable)) ?? []) }
  }

  /** Measures all topics, since the intended one may be misspelled. Undefined if too many measurements are running. */
  async #listen(listenMs: number) {
    if (listenMs === 0) return undefined
    const measured = await this.#deps.traffic.measure('#', listenMs, undefined).catch(ignoreUnavailable)
    return measured?.topics
  }

  async #lastStored(topic: string): Promise<PublishedFacts['last']> {
    const { topics } = await this.#deps.topics.topicPage(undefined, 1, topic)
    const [found] = topics
    if (found === undefined) return undefined
    const { lastOffset: from, log } = found
    await this.#deps.store.confirm([log.id])
    const { batches } = await this.#deps.store.read({ log: log.id, from, filters: [topic], bytesMax: 1, recordsMax: 1 })
    const [batch] = batches
    if (batch === undefined) return undefined
    const cursor = new RecordCursor()
    cursor.reset(batch)
    return cursor.next() ? { timeMs: batch.appendTimeMs, qos: cursor.qos } : undefined
  }

  async #storedNear(topic: string): Promise<readonly NearName[]> {
    let after: string | undefined
    for (let comparedCount = 0; comparedCount < COMPARED_MAX; comparedCount += TOPICS_PAGE) {
      const { topics, next } = await this.#deps.topics.topicPage(after, TOPICS_PAGE, '#')
      const near = nearNames(
        topic,
        topics.map((stored) => stored.topic),
      )
      if (near.length > 0 || next === undefined) return near
      after = next
    }
    return []
  }
}

const queriesOf = (deps: DiagnosisDeps) => ({
  past: async (clientId: string, topic: string): Promise<ClientPast> => ({
    end: deps.past.endOf(clientId),
    refusals: deps.past.refusalsAbout(clientId, topic),
  }),
  /** Only the client's node knows its login, and only a group's dispatcher its backlog. */
  state: async (clientId: string, topic: string, refused: SubscriptionRequest | undefined, shared: readonly string[]) => {
    const { clients, accesses, sharedGroups } = deps
    const [window, access] = [clients.windowOf(clientId), accesses.accessOf(clientId)]
    const connection = window &&
      access && { window, subscriptions: checkSubscriptions(deps, access, clients.subscriberOf(clientId) ?? [], topic, refused) }
    return { connection, groups: shared.length === 0 ? [] : await sharedGroups.named(shared) }
  },
})

function checkSubscriptions(
  deps: SubscriptionCheckDeps,
  access: Access,
  subscriptions: readonly Subscription[],
  topic: string,
  refused: SubscriptionRequest | undefined,
): TopicSubscriptions {
  const count = subscriptions.length
  const matching = subscriptions.filter(({ filter }) => matches(innerFilter(filter), topic)).slice(0, MATCHING_MAX)
  const check = <Request extends SubscriptionRequest>(request: Request) => ({
    request,
    denial: denialOf(deps, access, request, topic, matching),
  })
  if (matching.length > 0) return { count, matching: matching.map(check), near: [], candidates: [] }
  const filters = subscriptions.map(({ filter }) => filter)
  const candidates = refused === undefined ? ALL_QOS.map((qos) => ({ filter: topic, qos })) : [refused]
  return { count, matching: [], near: nearNames(topic, filters), candidates: candidates.map(check) }
}

function nearNames(topic: string, names: readonly string[]): readonly NearName[] {
  const near: NearName[] = []
  for (const name of names.slice(0, COMPARED_MAX)) {
    const difference = differenceOf(innerFilter(name), topic)
    if (difference !== undefined) near.push({ name, difference })
    if (near.length === NEAR_MAX) break
  }
  return near
}

const concerns = (filter: string, topic: string): boolean =>
  matches(innerFilter(filter), topic) || differenceOf(innerFilter(filter), topic) !== undefined

const totalOf = (backlog: readonly LogBacklog[], inFlight = 0): Backlog => ({
  messages: backlog.reduce((sum, { messages }) => sum + messages, inFlight),
  isMore: backlog.some(({ isMore }) => isMore),
})

/** The latest event. If a session expired on disconnect, the expiry wins. */
const lastOf = (ends: readonly DisconnectEntry[]): DisconnectEntry | undefined =>
  ends.toSorted((a, b) => b.timeMs - a.timeMs || Number(b.isOfSession) - Number(a.isOfSession))[0]

/** An unavailable source is skipped, but a bug is rethrown. */
function ignoreUnavailable(error: unknown): undefined {
  if (!isPlatformError(error)) throw error
  return undefined
}

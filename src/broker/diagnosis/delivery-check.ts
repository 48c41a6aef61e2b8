// SPDX-License-Identifier: Apache-2.0
// Collects the facts about one MQTT client and topic from all nodes, and derives a diagnosis.
import { hostOf } from '#base/address'
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import { matches } from '#base/topic-filter'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { ClientDirectory } from '#contract/client/directory/client-directory'
import type { SessionDetail, SessionDirectory } from '#contract/client/directory/session-directory'
import type { TopicDirectory } from '#contract/client/directory/topic-directory'
import { RecordCursor } from '#contract/record/record-batch'
import type { Subscription } from '#contract/record/session'
import { parseShared, type ShardStore } from '#messaging'
import type { Finding } from '../connection/client-inspector.ts'
import type { ClientHistory, DisconnectEntry, RefusalEntry } from '../metric/client-history.ts'
import type { ConnectedClients } from '../network/connected-clients.ts'
import { decideAccess, describeDecider } from '../security/access-decision.ts'
import type { Principal } from '../security/access-rule.ts'
import { type ManagedSecurity, ruleNamesOf } from '../security/managed-security.ts'
import type { Security } from '../security/security.ts'
import type { DeliveryFacts, NearName, NodeFacts, PublishedFacts, SubscribePermission, TopicSubscriptions } from './delivery-facts.ts'
import { findingsOf } from './findings.ts'
import { differenceOf } from './topic-difference.ts'

export interface Diagnosis {
  readonly findings: readonly Finding[]
  /** Nodes that did not respond. */
  readonly missing: readonly number[]
}

export type ClientPast = Pick<NodeFacts, 'end' | 'refusals'>

export interface DiagnosisDeps {
  readonly clock: Clock
  readonly clients: ConnectedClients
  readonly past: ClientHistory
  readonly allClients: Pick<ClientDirectory, 'find'>
  readonly sessions: Pick<SessionDirectory, 'find'>
  readonly topics: Pick<TopicDirectory, 'topicPage'>
  readonly traffic: Traffic
  readonly store: Pick<ShardStore, 'read' | 'confirm'>
  readonly security: Pick<Security, 'policy'>
  readonly managed: Pick<ManagedSecurity, 'stored'>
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

export class DeliveryCheck {
  readonly #deps: DiagnosisDeps
  readonly #nodes: ClusterQueryClient<ReturnType<typeof queriesOf>>

  constructor(nodes: ClusterQueries, deps: DiagnosisDeps) {
    this.#deps = deps
    this.#nodes = nodes.share('deliveryClues', queriesOf(deps))
  }

  /** The recorded disconnect and refusals of a client of any protocol. */
  async pastOf(clientId: string, topic: string): Promise<ClientPast> {
    const { answers } = await this.#nodes.all('clues', [clientId, topic])
    return mergedPast(answers.map(({ value }) => value))
  }

  /** Samples traffic on the topic, and on similarly named ones, for `listenMs`. */
  async explain(clientId: string, topic: string, listenMs: number): Promise<Diagnosis> {
    const { allClients, sessions } = this.#deps
    const [{ answers, missing }, client, detail, published] = await Promise.all([
      this.#nodes.all('clues', [clientId, topic]),
      allClients.find(clientId).catch(ignoreUnavailable),
      sessions.find(clientId),
      this.#published(topic, listenMs),
    ])
    const clues = answers.map(({ value }) => value)
    const connection = clues.find((clue) => clue.connection !== undefined)?.connection
    const { end, refusals } = mergedPast(clues)
    const isTokenUnseen = connection === undefined && detail?.session.user?.source === 'outside'
    const principal: Principal = {
      clientId,
      userName: client?.userName ?? detail?.session.user?.userName,
      address: client === undefined ? '' : hostOf(client.remote),
      groups: isTokenUnseen ? 'unknown' : connection?.groups,
    }
    const facts: DeliveryFacts = {
      clientId,
      topic,
      session: detail?.session,
      waiting: waitingOf(detail),
      claims: connection?.claims ?? claimsOn(topic, detail?.subscriptions ?? []),
      window: connection?.window,
      isSilent: missing.includes(detail?.session.owner?.node ?? 0),
      end: end?.protocol === 'mqtt' ? end : undefined,
      refusals,
      right: this.#rightOf(principal, topic),
      refused: this.#refusedOf(principal, refusals, topic),
      published,
    }
    return { findings: findingsOf(facts), missing }
  }

  #refusedOf(principal: Principal, refusals: readonly RefusalEntry[], topic: string): DeliveryFacts['refused'] {
    for (const { clientId, filter, timeMs } of refusals)
      if (clientId === principal.clientId && filter !== undefined && concerns(filter, topic))
        return { filter, timeMs, right: this.#rightOf(principal, filter) }
    return undefined
  }

  #rightOf(principal: Principal, filter: string): SubscribePermission {
    const { policy } = this.#deps.security
    const inner = parseShared(filter)?.filter ?? filter
    const { allows, decider } = decideAccess(policy, principal, (_, access) => access.maySubscribe(inner, 0))
    const reason = decider.kind === 'permissions' ? policy.accessOf(principal).grants?.explainSubscribe(inner, 0) : undefined
    return { allows, by: describeDecider(decider, principal, ruleNamesOf(this.#deps.managed.stored)), reason }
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

const queriesOf = ({ clients, past }: Pick<DiagnosisDeps, 'clients' | 'past'>) => ({
  clues: async (clientId: string, topic: string): Promise<NodeFacts> => {
    const window = clients.windowOf(clientId)
    return {
      connection: window && { window, claims: claimsOn(topic, clients.subscriberOf(clientId) ?? []), groups: clients.groupsOf(clientId) },
      end: past.endOf(clientId),
      refusals: past.refusalsAbout(clientId, topic),
    }
  },
})

const innerOf = (filter: string): string => parseShared(filter)?.filter ?? filter

function claimsOn(topic: string, subscriptions: readonly Subscription[]): TopicSubscriptions {
  const matching = subscriptions.filter(({ filter }) => matches(innerOf(filter), topic)).slice(0, MATCHING_MAX)
  const near =
    matching.length > 0
      ? []
      : nearNames(
          topic,
          subscriptions.map(({ filter }) => filter),
        )
  return { count: subscriptions.length, matching, near }
}

function nearNames(topic: string, names: readonly string[]): readonly NearName[] {
  const near: NearName[] = []
  for (const name of names.slice(0, COMPARED_MAX)) {
    const difference = differenceOf(innerOf(name), topic)
    if (difference !== undefined) near.push({ name, difference })
    if (near.length === NEAR_MAX) break
  }
  return near
}

const concerns = (filter: string, topic: string): boolean =>
  matches(innerOf(filter), topic) || differenceOf(innerOf(filter), topic) !== undefined

const waitingOf = (detail: SessionDetail | undefined): DeliveryFacts['waiting'] => ({
  messages: detail?.backlog.reduce((sum, { messages }) => sum + messages, 0) ?? 0,
  isMore: detail?.backlog.some(({ isMore }) => isMore) ?? false,
})

const mergedPast = (clues: readonly NodeFacts[]): ClientPast => ({
  end: lastOf(clues.flatMap(({ end }) => end ?? [])),
  refusals: clues.flatMap(({ refusals }) => refusals).sort((a, b) => b.timeMs - a.timeMs),
})

/** The latest event. If a session expired on disconnect, the expiry wins. */
const lastOf = (ends: readonly DisconnectEntry[]): DisconnectEntry | undefined =>
  ends.toSorted((a, b) => b.timeMs - a.timeMs || Number(b.isOfSession) - Number(a.isOfSession))[0]

/** An unavailable source is skipped, but a bug is rethrown. */
function ignoreUnavailable(error: unknown): undefined {
  if (!isPlatformError(error)) throw error
  return undefined
}

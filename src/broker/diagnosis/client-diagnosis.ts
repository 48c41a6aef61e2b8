// SPDX-License-Identifier: Apache-2.0
// Finds a client in any protocol, reports on its connections, and lets that protocol explain the rest.
import { sleep } from '#base/async/sleep'
import { ignoreFailure, isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import { hasWildcard } from '#base/topic-filter'
import { RequestProblem } from '#contract/http/route'
import type { ClientInspector, Finding } from '../connection/client-inspector.ts'
import type { ConnectionDirectory, ConnectionRow } from '../connection/connection-directory.ts'
import type { RefusalEntry } from '../metric/client-history.ts'
import { type DeliveryCheck, type Diagnosis, RECENT_MS } from './delivery-check.ts'
import type { ClientPast } from './delivery-facts.ts'
import { counted, FINDING, listed } from './finding-text.ts'
import { banned, causesFirst, sentence } from './findings.ts'

export interface DiagnosisRequest {
  /** Or the id of a connection. */
  readonly clientId: string
  readonly topic: string
  readonly protocol?: string | undefined
  readonly vhost?: string | undefined
  readonly listenMs: number
}

export interface ClientDiagnosisDeps {
  readonly clock: Clock
  readonly connections: ConnectionDirectory
  readonly inspectors: ReadonlyMap<string, ClientInspector>
  /** The protocol that has sessions, which `sessionCheck` diagnoses. */
  readonly sessionProtocol: string
  readonly sessionCheck: DeliveryCheck
  readonly hasSession: (clientId: string) => Promise<boolean>
}

const { cause, hint, good } = FINDING
const REFUSALS_MAX = 3

export class ClientDiagnosis {
  readonly #deps: ClientDiagnosisDeps

  constructor(deps: ClientDiagnosisDeps) {
    this.#deps = deps
  }

  /** An id that several protocols use means the session's client, unless the request names a protocol. */
  async explain(request: DiagnosisRequest): Promise<Diagnosis & { readonly protocol: string }> {
    const { connections, inspectors, sessionProtocol, sessionCheck, hasSession } = this.#deps
    const { topic, listenMs } = request
    const [found, isSession] = await Promise.all([
      connections.find(request.clientId, request.protocol, topic),
      (request.protocol ?? sessionProtocol) === sessionProtocol && hasSession(request.clientId),
    ])
    const clientId = isSession ? request.clientId : found.clientId
    const past = isSession ? undefined : await sessionCheck.pastOf(clientId, topic)
    const protocol = request.protocol ?? (past && (found.rows[0]?.protocol ?? past.end?.protocol)) ?? sessionProtocol
    const others = otherProtocols(found.rows, protocol)
    const inspector = inspectors.get(protocol)
    if (inspector === undefined || past === undefined) {
      if (hasWildcard(topic)) throw new RequestProblem([{ field: 'query.topic', message: 'expected a topic without wildcards' }])
      const { findings, missing } = await sessionCheck.explain(clientId, topic, listenMs)
      return { findings: causesFirst([...findings, ...others]), missing, protocol }
    }
    const rows = found.rows.filter((row) => row.protocol === protocol)
    const findings = await this.#inspect(inspector, { ...request, clientId, protocol }, { ...found, rows }, past)
    return { findings: causesFirst([...findings, ...others]), missing: found.missing, protocol }
  }

  async #inspect(
    inspector: ClientInspector,
    { clientId, topic, vhost, listenMs, protocol }: DiagnosisRequest,
    { rows, isById, isMore, missing }: Awaited<ReturnType<ConnectionDirectory['find']>>,
    past: ClientPast,
  ): Promise<readonly Finding[]> {
    const { clock, connections, sessionCheck } = this.#deps
    const recent = past.refusals.filter(({ timeMs }) => clock.realtime() - timeMs < RECENT_MS)
    const refusals = recent.filter((refusal) => refusal.clientId === clientId)
    const nodes = [...new Set(rows.map(({ node }) => node))]
    const ids = rows.map(({ id }) => id)
    const probed = await Promise.all(nodes.map((node) => connections.probe(node, ids, { clientId, topic, refusals }).catch(ignoreFailure)))
    const silent = nodes.filter((_, at) => probed[at] === undefined)
    const facts = probed.flatMap((ofNode) => ofNode ?? [])
    const isConnected = rows.length > 0
    const isComplete = facts.length > 0 && !isMore && silent.length + missing.length === 0
    const question = { clientId, topic, vhost, isConnected, facts, isComplete, listen: () => sleep(clock, listenMs) }
    const ban = isConnected ? undefined : sessionCheck.banOf(clientId, past)
    const findings = [
      ...(ban === undefined ? [] : [banned(ban)]),
      isConnected
        ? connected(clientId, rows, isById, isMore)
        : notConnected(clientId, past.end?.protocol === protocol ? past.end : undefined, missing),
      ...(await inspector.diagnose(question).catch(unavailable)),
      ...recent.slice(0, REFUSALS_MAX).map((refusal) => refused(clientId, refusal)),
    ]
    const incomplete = `Node ${listed(silent)} is not responding, so the client's connections there were not checked.`
    if (silent.length > 0) findings.push(hint('node-silent', incomplete))
    if (isMore)
      findings.push(hint('many-connections', 'Not all connections with this client id were checked.', 'Name one connection by its id.'))
    const alarm = rows.find(({ paused }) => paused === 'disk' || paused === 'memory')
    if (alarm !== undefined) {
      const text = `The client's publishes are blocked, because node ${alarm.node} is low on ${alarm.paused === 'disk' ? 'disk space' : 'memory'}.`
      findings.push(hint('paused', text, 'Acknowledgements on the same connection may wait behind them. Check the alarms.'))
    } else if (rows.some(({ paused }) => paused === 'quota'))
      findings.push(hint('paused', "The client's publishes are blocked by its tenant's quota stored_bytes.", 'Free space, or raise it.'))
    return findings
  }
}

function connected(clientId: string, rows: readonly ConnectionRow[], isById: boolean, isMore: boolean): Finding {
  // A client's messages may travel on another of its connections.
  if (isById) return good('connected', `The connection ${rows[0]?.id} is open.`)
  const sent = rows.reduce((sum, { messages }) => sum + (messages?.sent ?? 0), 0)
  const total = rows.some(({ messages }) => messages === undefined) ? '' : `, and was sent ${counted(sent, 'message')} in all`
  return good('connected', `'${clientId}' has ${isMore ? 'more than ' : ''}${counted(rows.length, 'open connection')}${total}.`)
}

function notConnected(clientId: string, end: ClientPast['end'], missing: readonly number[]): Finding {
  if (missing.length > 0) return hint('node-silent', `'${clientId}' is not connected to any node that responds.`, 'Try again in a moment.')
  if (end !== undefined) {
    const reason = end.reason === undefined ? '' : ` (${end.reason.replaceAll('_', ' ')})`
    return cause('disconnected', `The client has disconnected${reason}.`, 'Check that the application runs and reconnects.', end.timeMs)
  }
  const advice = 'Compare the client id with the list of connections. For a client without a name, give the id of its connection.'
  return cause('unknown-client', `No client '${clientId}' is connected.`, advice)
}

const refused = (clientId: string, refusal: RefusalEntry): Finding =>
  refusal.clientId === clientId
    ? hint('refused', sentence(refusal), undefined, refusal.timeMs)
    : hint('other-refused', `Another client, '${refusal.clientId}', was refused. ${sentence(refusal)}`, undefined, refusal.timeMs)

function otherProtocols(rows: readonly ConnectionRow[], chosen: string): readonly Finding[] {
  const others = [...new Set(rows.map(({ protocol }) => protocol))].filter((protocol) => protocol !== chosen)
  const text = `These findings are for ${chosen}. A client with the same id is connected over ${listed(others)}.`
  return others.length === 0 ? [] : [hint('other-protocol', text, 'Name the protocol to diagnose that client.')]
}

/** A log or group that the diagnosis cannot read is unavailable to the client too. */
function unavailable(error: unknown): readonly Finding[] {
  if (!isPlatformError(error)) throw error
  return [cause('unavailable', `The messages or their consumer state are unavailable: ${error.message}`, 'Check the nodes and alarms.')]
}

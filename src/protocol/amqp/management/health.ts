// SPDX-License-Identifier: Apache-2.0
// RabbitMQ's health checks, each answered from the condition that means the same here.
import { portOf } from '#base/address'
import { isPlatformError } from '#base/error'
import { NamePattern, PATTERN_RULE } from '#base/text/name-pattern'
import { formatRfc3339 } from '#base/text/rfc3339'
import { scanStats } from '../admin/queue-stats.ts'
import { describeResource } from '../codec/amqp-error.ts'
import { PROTOCOL_NAME } from '../context.ts'
import type { Queue } from '../topology/model.ts'
import type { Row } from './listing.ts'
import { findMember, nodeName } from './nodes.ts'
import { badRequest, json, notAuthorised } from './reply.ts'
import { type ManagementRequest, READ, type Route } from './route.ts'
import { queuesIn } from './statistics.ts'

type Verdict = Row & { readonly status: 'ok' | 'failed' }
type Check = (request: ManagementRequest) => Verdict | Promise<Verdict>

const OK: Verdict = { status: 'ok' }
const DAY_MS = 86_400_000
const DAYS_PER_UNIT: ReadonlyMap<string, number> = new Map(Object.entries({ days: 1, weeks: 7, months: 30, years: 365 }))
const LISTED_MAX = 1000

/** RabbitMQ's name of each protocol, with the other spellings that a request may use. */
const SPELLINGS = Object.entries({
  amqp: /^amqp[-_ ]?0[-_.]?9[-_.]?1$/,
  'amqp/ssl': /^amqps$/,
  mqtt: /^mqtt[-_ ]?[35][\d._-]*$/,
  'mqtt/ssl': /^mqtts$/,
  'http/web-mqtt': /^(ws|web[-_]?mqtt)$/,
  'https/web-mqtt': /^(wss|web[-_]?mqtt\/(ssl|tls))$/,
  http: /^(management|http[-_]api)$/,
  https: /^management-tls$/,
  clustering: /^grpc$/,
})

const failed = (reason: string, details?: Row): Verdict => ({ status: 'failed', reason, ...details })

/** Probes often log in as a user without tags, who gets the verdict but learns nothing else about the node. */
const ifTagged = ({ caller, isOfTenant }: ManagementRequest, details: Row): Row =>
  !isOfTenant && caller.meets({ ...READ, tag: 'management' }) ? details : {}

const notForTenants =
  (check: Check): Check =>
  (request) => {
    if (request.isOfTenant) throw notAuthorised('this check concerns the whole cluster, and is closed to tenants')
    return check(request)
  }

const LEADERLESS = '/health/checks/quorum-queues-without-elected-leaders'

const CHECKS: Readonly<Record<string, Check>> = {
  '/health/checks/alarms': (request) => checkAlarms(request, undefined),
  '/health/checks/local-alarms': (request) => checkAlarms(request, request.deps.nodes.self),
  '/health/checks/is-in-service': checkReadiness,
  '/health/checks/below-node-connection-limit': checkConnectionLimit,
  '/health/checks/ready-to-serve-clients': checkServing,
  '/health/checks/virtual-hosts': checkMetadata,
  '/health/checks/metadata-store/initialized': checkMetadata,
  '/health/checks/metadata-store/initialized/with-data': checkMetadata,
  '/health/checks/protocol-listener/:protocols': checkProtocols,
  '/health/checks/port-listener/:port': notForTenants(checkPort),
  '/health/checks/certificate-expiration/:within/:unit': notForTenants(checkCertificates),
  '/health/checks/node-is-quorum-critical': notForTenants(checkQuorums),
  [`${LEADERLESS}/all-vhosts`]: checkLeaders,
  [`${LEADERLESS}/all-vhosts/pattern/:pattern`]: checkLeaders,
  [`${LEADERLESS}/vhost/:vhost`]: checkLeaders,
  [`${LEADERLESS}/vhost/:vhost/pattern/:pattern`]: checkLeaders,
  '/healthchecks/node': checkReadiness,
  '/healthchecks/node/:node': async (request) => ((await findMember(request)).ready === true ? OK : failed('the node is not ready')),
  '/aliveness-test/:vhost': (request) => {
    request.vhost()
    return checkReadiness(request)
  },
}

export const healthRoutes: readonly Route[] = Object.entries(CHECKS).map(([path, check]) => ({
  ...READ,
  path,
  isLocal: true,
  handle: async (request) => {
    try {
      const verdict = await check(request)
      return json(verdict, verdict.status === 'ok' ? 200 : 503)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return json(failed(error.code.name, ifTagged(request, { reason: error.message })), 503)
    }
  },
}))

async function checkAlarms({ deps }: ManagementRequest, only: number | undefined): Promise<Verdict> {
  const alarms = [...(await deps.brokers.alarms(only))].flatMap(([node, resources]) =>
    resources.map((resource) => ({ node: nodeName(node), resource })),
  )
  return alarms.length === 0 ? OK : failed('resource alarm(s) in effect', { alarms })
}

function checkReadiness(request: ManagementRequest): Verdict {
  const reasons = request.deps.status.unready()
  return reasons.length === 0 ? OK : failed('the node is not ready', ifTagged(request, { reasons }))
}

function checkConnectionLimit({ deps }: ManagementRequest): Verdict {
  return deps.node.acceptors.get(PROTOCOL_NAME)?.isFull === true ? failed('the connection limit is reached') : OK
}

function checkServing(request: ManagementRequest): Verdict {
  if (!request.deps.node.acceptors.has(PROTOCOL_NAME)) return failed('the node has no AMQP listener')
  const readiness = checkReadiness(request)
  return readiness === OK ? checkConnectionLimit(request) : readiness
}

/** Virtual hosts are rows of the metadata, so they work as long as it has a quorum. */
async function checkMetadata({ deps }: ManagementRequest): Promise<Verdict> {
  await deps.topology.upToDate()
  return OK
}

function checkProtocols(request: ManagementRequest): Verdict {
  const namesOf = (spellings: readonly string[]): readonly string[] =>
    [...new Set(spellings.map((text) => SPELLINGS.find(([, pattern]) => pattern.test(text))?.[0] ?? text))].sort()
  const protocols = namesOf(request.deps.status.addresses().map((address) => address.replace(/ .*/, '')))
  const wanted = request.param('protocols').toLowerCase().split(',')
  const missing = namesOf(wanted.map((text) => text.trim())).filter((name) => !protocols.includes(name))
  return { ...(missing.length === 0 ? OK : failed('No active listener', { missing })), ...ifTagged(request, { protocols }) }
}

function checkPort(request: ManagementRequest): Verdict {
  if (!/^\d{1,9}$/.test(request.param('port'))) throw badRequest('Invalid port')
  const port = Number(request.param('port'))
  const ports = request.deps.status.addresses().map(portOf)
  return ports.includes(port) ? { ...OK, port } : failed('No active listener', { missing: port, ...ifTagged(request, { ports }) })
}

async function checkCertificates(request: ManagementRequest): Promise<Verdict> {
  const { status, ports, nodes } = request.deps
  const days = DAYS_PER_UNIT.get(request.param('unit').toLowerCase())
  if (!/^\d{1,9}$/.test(request.param('within'))) throw badRequest('Invalid expiration value.')
  if (days === undefined) throw badRequest(`the unit must be one of ${[...DAYS_PER_UNIT.keys()].join(', ')}`)
  const endMs = ports.clock.realtime() + Number(request.param('within')) * days * DAY_MS
  const expired = (await status.certificates())
    .filter(({ expiresMs }) => expiresMs < endMs)
    .map(({ path, expiresMs }) => ({ node: nodeName(nodes.self), certfile: path, certfile_expires_on: [formatRfc3339(expiresMs)] }))
  return expired.length === 0 ? OK : failed('Certificates expiring', ifTagged(request, { expired }))
}

/** Restarts wait for this check, so it ignores groups with one replica, for which it could never pass. */
async function checkQuorums(request: ManagementRequest): Promise<Verdict> {
  const { status, nodes } = request.deps
  const members = await status.members()
  if (members.length === 1) return { ...OK, reason: 'single node cluster' }
  const others = new Set(members.flatMap(({ nodeId, ready }) => (ready === true && nodeId !== nodes.self ? nodeId : [])))
  const queues = status
    .raftGroups()
    .filter(({ voters }) => voters.length > 1 && voters.includes(nodes.self))
    .filter(({ voters }) => voters.filter((voter) => others.has(voter)).length <= voters.length / 2)
    .slice(0, LISTED_MAX)
    .map(({ id, kind }) => ({ name: String(id), readable_name: `Raft group ${id}`, virtual_host: '', type: kind }))
  return queues.length === 0 ? OK : failed('Raft groups would have no quorum without this node', ifTagged(request, { queues }))
}

/** Covers queues of every type, because all have a leader. */
async function checkLeaders(request: ManagementRequest): Promise<Verdict> {
  const { deps, caller, params } = request
  const pattern = new NamePattern(params['pattern'] ?? '.*')
  if (pattern.unsupported.length > 0) throw badRequest(`the pattern is not supported: ${PATTERN_RULE}`)
  const selected: Queue[] = []
  await deps.share.each(
    queuesIn(request, request.vhosts()),
    (queue) => caller.sees(queue) && pattern.matches(queue.name) && selected.push(queue),
  )
  const down: Queue[] = []
  for await (const slice of scanStats(deps, selected)) for (const { queue, stats } of slice) if (stats === 'unavailable') down.push(queue)
  const queues = down
    .slice(0, LISTED_MAX)
    .map(({ vhost, name, type }) => ({ name, readable_name: describeResource('queue', vhost, name), virtual_host: vhost, type }))
  return queues.length === 0 ? OK : failed('some queues have no leader', { queues })
}

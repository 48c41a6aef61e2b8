// SPDX-License-Identifier: Apache-2.0
// Admin routes that show who can log in on each listener, and what decides a client's request.
import * as z from 'zod'
import { joinAddress } from '#base/address'
import type { Config } from '#base/config/schema'
import { BUILT_IN_USERS } from '#base/config/section/authentication-schema'
import { parseIpAddress } from '#base/ip-network'
import { type ApiRoute, RequestProblem, tenantRoute } from '#contract/http/route'
import type { AccessChecker } from '../security/access-checker.ts'
import { decideAccess, describeDecider } from '../security/access-decision.ts'
import type { AccessPolicy } from '../security/access-policy.ts'
import { includesListener, type Principal } from '../security/access-rule.ts'
import { type ListenerLogins, loginsOf } from '../security/listener-logins.ts'
import { type ManagedSecurity, ruleNamesOf } from '../security/managed-security.ts'
import type { Security } from '../security/security.ts'

export interface AccessRouteDeps {
  readonly security: Pick<Security, 'policy' | 'userNameOf' | 'banOf'>
  readonly managed: Pick<ManagedSecurity, 'stored'>
  readonly config: () => Config
  /** By protocol. */
  readonly checkers: ReadonlyMap<string, AccessChecker>
  /** The application that embeds the node decides after the rules. */
  readonly hasAuthorizer: boolean
}

const USERS_SHOWN_MAX = 10
/** The words of the protocols' own tools. */
const ALIASES: ReadonlyMap<string, string> = new Map([
  ...['write', 'produce', 'send'].map((word) => [word, 'publish'] as const),
  ...['read', 'consume', 'receive'].map((word) => [word, 'subscribe'] as const),
])

const LISTENER = z
  .object({
    name: z.string(),
    protocol: z.string(),
    address: z.string(),
    anonymous: z.boolean().describe('Clients can connect without credentials.'),
    anonymousSetting: z.string().describe('The setting that decides `anonymous`.'),
    sources: z.array(z.string()).describe('What passwords are checked against, in order. With none, any password counts as anonymous.'),
    userCount: z.number().int().describe('The built-in users that can log in here.'),
    users: z.array(z.string()).describe('The first ten of them.'),
    clientCertificate: z.enum(['none', 'optional', 'required']),
    certificateIdentity: z.enum(['none', 'cn', 'dn']).describe('The name in a client certificate that logs its client in.'),
    logins: z.string().describe('Who can log in, in words.'),
  })
  .meta({ id: 'ListenerAccess' })

const CHECK = z.object({
  user: z
    .string()
    .max(1024)
    .describe('Empty for an anonymous client.')
    .meta({ examples: ['meter-7'] }),
  action: z
    .string()
    .describe('"publish", "subscribe", or an action of one protocol.')
    .meta({ examples: ['publish'] }),
  name: z
    .string()
    .min(1)
    .max(4096)
    .describe('A topic, filter, queue, exchange or group.')
    .meta({ examples: ['meters/7'] }),
  protocol: z.string().optional().describe('By default, every protocol that has a listener and the action.'),
  clientId: z.string().max(1024).default(''),
  address: z
    .string()
    .refine((text) => parseIpAddress(text) !== undefined, 'expected an IP address')
    .default('127.0.0.1'),
  listener: z.string().optional().describe("By default, the protocol's first listener on which the client can log in."),
  group: z.string().optional().describe("A group in the client's token."),
  qos: z.coerce.number().int().min(0).max(2).optional().describe('For MQTT; 1 by default.'),
  vhost: z.string().optional().describe('For AMQP; "/" by default.'),
  routingKey: z.string().max(255).optional().describe('For publishing to an AMQP exchange.'),
})

const VERDICT = z
  .object({
    protocol: z.string(),
    listener: z.string().optional().describe('Absent if the client can log in on no listener of the protocol.'),
    allowed: z.boolean().describe('The client can log in, and its request is permitted.'),
    decidedBy: z.string().describe('The rule, Kafka ACL, permission or setting that decides.'),
  })
  .meta({ id: 'AccessVerdict' })

export function accessRoutes(deps: AccessRouteDeps): readonly ApiRoute[] {
  const common = { method: 'get', tag: 'Users', role: 'viewer' } as const
  return [
    tenantRoute(
      { ...common, path: '/access', summary: 'Show who can log in on each listener', reply: z.object({ data: z.array(LISTENER) }) },
      async () => {
        const { policy } = deps.security
        return { data: loginsOf(deps.config(), policy).map((logins) => describeListener(policy, logins)) }
      },
    ),
    tenantRoute(
      {
        ...common,
        path: '/access/check',
        summary: 'Show whether a user may do something, and which rule decides',
        query: CHECK,
        reply: z.object({ data: z.array(VERDICT) }),
      },
      async ({ query }) => {
        const request = { ...query, action: ALIASES.get(query.action) ?? query.action }
        const logins = loginsOf(deps.config(), deps.security.policy).filter(
          ({ listener }) => (query.listener ?? listener.name) === listener.name,
        )
        if (logins.length === 0 && query.listener !== undefined)
          throw new RequestProblem([{ field: 'query.listener', message: 'there is no such listener' }])
        const own = (protocol: string) => logins.filter((one) => one.protocol === protocol)
        return {
          data: checkersFor(deps, request, logins).map(([protocol, checker]) => ({
            protocol,
            ...check(deps, checker, own(protocol), request),
          })),
        }
      },
    ),
  ]
}

function describeListener({ settings }: AccessPolicy, logins: ListenerLogins): z.input<typeof LISTENER> {
  const { protocol, listener, allowsAnonymous, anonymousSetting, sources, identity } = logins
  const isValid = (user: (typeof settings.users)[number]): boolean => includesListener(user.listeners, listener.admission.name)
  const users = sources.includes(BUILT_IN_USERS) ? settings.users.filter(isValid).map(({ userName }) => userName) : []
  const clientCertificate = listener.tls?.verifyClient ?? 'none'
  const ways = [
    ...(allowsAnonymous ? [sources.length === 0 ? 'anyone, with any password or none' : 'anyone without a user name'] : []),
    ...sources.map((name) =>
      name === BUILT_IN_USERS ? `${users.length} built-in user${users.length === 1 ? '' : 's'}` : `the users of '${name}'`,
    ),
    ...(identity === 'none' ? [] : [`client certificates, by their ${identity}`]),
  ]
  return {
    name: listener.name,
    protocol,
    address: joinAddress(listener.host, listener.port),
    anonymous: allowsAnonymous,
    anonymousSetting,
    sources: [...sources],
    userCount: users.length,
    users: users.slice(0, USERS_SHOWN_MAX),
    clientCertificate,
    certificateIdentity: identity,
    logins: (ways.join('; ') || 'nobody') + (clientCertificate === 'required' ? ' (only with a client certificate)' : ''),
  }
}

/** Throws RequestProblem if no protocol has the action. */
function checkersFor({ checkers }: AccessRouteDeps, { protocol, action }: z.output<typeof CHECK>, logins: readonly ListenerLogins[]) {
  const named = [...checkers].filter(([name]) => (protocol ?? name) === name)
  if (named.length === 0)
    throw new RequestProblem([{ field: 'query.protocol', message: `expected one of ${[...checkers.keys()].join(', ')}` }])
  const able = named.filter(([, { actions }]) => Object.hasOwn(actions, action))
  const known = new Set(named.flatMap(([, { actions }]) => Object.keys(actions)))
  if (able.length === 0) throw new RequestProblem([{ field: 'query.action', message: `expected one of ${[...known].join(', ')}` }])
  const served = able.filter(([name]) => logins.some((one) => one.protocol === name))
  return served.length > 0 ? served : able
}

function check(
  { security, managed, hasAuthorizer }: AccessRouteDeps,
  checker: AccessChecker,
  logins: readonly ListenerLogins[],
  request: z.output<typeof CHECK>,
): Omit<z.input<typeof VERDICT>, 'protocol'> {
  const { policy } = security
  const { user, clientId, address, group } = request
  const named = user === '' ? undefined : security.userNameOf(user)
  const admitting = logins.find((one) => loginRefusal(policy, one, named) === undefined)
  if (admitting === undefined)
    return { allowed: false, decidedBy: (logins[0] && loginRefusal(policy, logins[0], named)) ?? 'the protocol has no listener' }
  const { listener, protocol, sources, identity } = admitting
  const userName = sources.length === 0 && identity === 'none' ? undefined : named
  const groups = group === undefined ? [] : [group]
  const principal: Principal = { userName, clientId, isIdLabel: protocol !== 'mqtt', address, listener: listener.admission.name, groups }
  if (security.banOf(principal) !== undefined) return { listener: listener.name, allowed: false, decidedBy: 'a ban; see robustmq ctl bans' }
  const { allows, decider } = decideAccess(policy, principal, (reduced, access) => checker.decide(reduced, access, request))
  const setting = decider.kind === 'fixed' ? checker.actions[request.action] : undefined
  const caveats = [
    ...(userName === named ? [] : ['the client counts as anonymous, because there are no users']),
    ...(userName === undefined || policy.users.find(userName) ? [] : ["the user's source must accept it, and may add rules"]),
    ...(hasAuthorizer ? ["the application's authorizer may decide otherwise"] : []),
  ]
  const decidedBy = [setting ?? describeDecider(decider, principal, ruleNamesOf(managed.stored)), ...caveats].join('; ')
  return { listener: listener.name, allowed: allows, decidedBy }
}

/** The setting that keeps a client from logging in, if there is one. */
function loginRefusal({ users }: AccessPolicy, logins: ListenerLogins, userName: string | undefined): string | undefined {
  const { listener, allowsAnonymous, anonymousSetting, sources, identity } = logins
  if (userName === undefined || (sources.length === 0 && identity === 'none'))
    return allowsAnonymous ? undefined : `anonymous clients are refused by ${anonymousSetting}`
  if (identity !== 'none' || sources.some((name) => name !== BUILT_IN_USERS) || users.isValidOn(userName, listener.admission.name))
    return undefined
  return users.find(userName) === undefined
    ? `there is no user '${userName}'`
    : `the listeners of the user '${userName}' do not include this one`
}

// SPDX-License-Identifier: Apache-2.0
// Admin routes for users and ACL rules. A change is answered once it applies to the clients of all brokers.

import * as z from 'zod'
import { readRule } from '#base/config/security-table'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type ApiRoute, firstOf, LIMIT_QUERY, listOf, RequestProblem, route, tenantRoute } from '#contract/http/route'
import type { AccessPreviews } from '../security/access-previews.ts'
import {
  byEvaluationOrder,
  type ManagedSecurity,
  requireAllowable,
  type StoredRule,
  type StoredTable,
} from '../security/managed-security.ts'
import type { Security } from '../security/security.ts'
import { splitTags, type User, type UserService } from '../security/user-service.ts'

/** The ACL rules of the configuration file, which are read-only here. */
export interface FileSecurity {
  readonly acl: readonly object[]
}

const SOURCE = z.enum(['cluster', 'file']).describe('"file": of the configuration file, and only changed there.')
const NAME = z.string().min(1).max(1024)
const TAGS = z.array(z.string()).describe("RabbitMQ's tags: management, policymaker, monitoring or administrator.")
const NEW_TAGS = z
  .union([z.array(z.string()).max(32), z.string().max(1024).transform(splitTags)])
  .describe(`${TAGS.description} A list, or one string with commas.`)
const RESTRICTED = z.boolean().describe('The user may do only what its RabbitMQ permissions grant.')
const HAS_SIGNING_KEY = z.boolean().describe('RocketMQ clients can log in with a signature alone.')
const SIGNING_KEY = z
  .boolean()
  .describe("Store a key that verifies RocketMQ's signatures. Needs the password. Default: true if the cluster serves RocketMQ.")
const LINK = z.boolean().describe('The user may link an edge to this cluster.')
const USER = z
  .object({
    username: z.string(),
    superuser: z.boolean(),
    link: LINK.optional(),
    tags: TAGS,
    restricted: RESTRICTED,
    signingKey: HAS_SIGNING_KEY,
    source: SOURCE,
  })
  .meta({ id: 'User' })

const RULE_BODY = z.strictObject({
  order: z.number().int().default(0).describe('Rules are evaluated in ascending order, then by name; the first that matches decides.'),
  permission: z.enum(['allow', 'deny']),
  action: z.enum(['publish', 'subscribe', 'all']),
  topics: z.array(z.string()).min(1).optional().describe('Topic filters; %u is the user name, %c the client id. All topics when left out.'),
  users: z.array(NAME).min(1).optional(),
  groups: z.array(NAME).min(1).optional().describe("Groups in the groups_claim of the client's token."),
  clientIds: z.array(NAME).min(1).optional(),
  ip: z.array(z.string()).min(1).optional().describe('Addresses, or networks in CIDR notation.'),
  qos: z.array(z.number().int().min(0).max(2)).min(1).optional(),
  retain: z.boolean().optional(),
})
const RULE_EXAMPLE = { order: 1, permission: 'deny', action: 'publish', users: ['meter-7'], topics: ['commands/#'] }
const RULE = z
  .object({
    name: z.string().optional(),
    source: SOURCE,
    ...RULE_BODY.partial().shape,
    anonymous: z.boolean().optional().describe('Only in rules of the configuration file.'),
    listeners: z.array(z.string()).optional().describe('Only in rules of the configuration file.'),
    userRegex: z.string().optional().describe('Only in rules of the configuration file.'),
    clientIdRegex: z.string().optional().describe('Only in rules of the configuration file.'),
    exactFilters: z.array(z.string()).optional().describe('Only in rules of the configuration file.'),
    multiLevelPlaceholders: z.boolean().optional().describe('Only in rules of the configuration file.'),
  })
  .meta({ id: 'Rule' })

const PASSWORD = z.string().min(1).max(1024)

export function userRoutes(users: UserService, previews: AccessPreviews, anonymousCount: () => Promise<number>): readonly ApiRoute[] {
  const common = { tag: 'Users', role: 'admin' } as const
  const requireDecision = async (allowAnonymous: boolean | undefined): Promise<void> => {
    if (allowAnonymous === undefined && users.awaitsFirstUser) throw firstUser(await anonymousCount())
  }
  return [
    tenantRoute(
      {
        ...common,
        method: 'get',
        path: '/users',
        summary: 'List users',
        role: 'viewer',
        query: z.object({ ...LIMIT_QUERY, username: z.string().optional().describe('Part of the user name.') }),
        reply: listOf(USER),
      },
      async ({ query: { limit, username = '' } }) =>
        firstOf(
          users.list().filter(({ name }) => name.includes(username)),
          limit,
          shownUser,
        ),
    ),
    tenantRoute(
      {
        ...common,
        method: 'post',
        path: '/users',
        summary: 'Create a user',
        body: z
          .strictObject({
            username: NAME,
            password: PASSWORD.optional(),
            passwordHash: z.string().optional().describe('In place of the password, as `robustmq --hash-password` writes it.'),
            superuser: z.boolean().default(false).describe('A superuser bypasses the ACL.'),
            link: LINK.optional(),
            tags: NEW_TAGS.optional(),
            signingKey: SIGNING_KEY.optional(),
            allowAnonymous: z.boolean().optional().describe('Required with the first user: whether anonymous clients may still connect.'),
          })
          .meta({ examples: [{ username: 'meter-7', password: 'correct horse', allowAnonymous: true }] }),
        reply: USER,
        failures: [ERROR_CODES.conflict],
        risk: 'access',
        preview: async ({ body: { username, allowAnonymous, ...change } }) => {
          await requireDecision(allowAnonymous)
          return previews.createUser(username, change, allowAnonymous)
        },
      },
      async ({ body: { username, allowAnonymous, ...change } }) => {
        await requireDecision(allowAnonymous)
        return shownUser(await users.create(username, change, { allowAnonymous }))
      },
    ),
    ...changeRoutes(users, previews),
  ]
}

function changeRoutes(users: UserService, previews: AccessPreviews): readonly ApiRoute[] {
  const common = { tag: 'Users', role: 'admin', params: z.object({ username: NAME }), failures: [ERROR_CODES.notFound] } as const
  return [
    tenantRoute(
      {
        ...common,
        method: 'put',
        path: '/users/{username}',
        summary: 'Change the password, role or tags of a user',
        body: z
          .strictObject({
            password: PASSWORD.optional(),
            passwordHash: z.string().optional(),
            superuser: z.boolean().optional(),
            link: LINK.optional(),
            tags: NEW_TAGS.optional(),
            signingKey: SIGNING_KEY.optional(),
          })
          .meta({ examples: [{ password: 'correct horse' }] }),
        reply: USER,
        risk: 'access',
        preview: ({ params: { username }, body }) => previews.updateUser(username, body),
      },
      async ({ params: { username }, body }) => shownUser(await users.update(username, body)),
    ),
    tenantRoute(
      {
        ...common,
        method: 'delete',
        path: '/users/{username}',
        summary: 'Delete a user and its permissions; its clients are disconnected',
        risk: 'access',
        preview: ({ params: { username } }) => previews.deleteUser(username),
      },
      ({ params: { username } }) => users.delete(username),
    ),
  ]
}

/** Only for `default`: an anonymous client reaches another tenant only through a listener of that tenant. */
export const anonymousRoutes = (managed: ManagedSecurity, previews: AccessPreviews): readonly ApiRoute[] =>
  [true, false].map((isAllowed) =>
    route(
      {
        method: isAllowed ? 'put' : 'delete',
        path: '/anonymous-access',
        tag: 'Users',
        summary: isAllowed ? 'Accept anonymous clients' : 'Refuse and disconnect anonymous clients',
        role: 'admin',
        risk: 'access',
        preview: async () => previews.setAnonymous(isAllowed),
      },
      async () => {
        if (isAllowed) requireAllowable(previews.state.file)
        await managed.setAllowAnonymous(isAllowed)
        await managed.applyEverywhere()
      },
    ),
  )

export function ruleRoutes(
  managed: ManagedSecurity,
  security: Pick<Security, 'unmatchableUser'>,
  file: () => FileSecurity,
  previews: AccessPreviews,
): readonly ApiRoute[] {
  const common = { tag: 'Rules', role: 'admin', params: z.object({ name: z.string().regex(/^[\w.-]{1,128}$/) }) } as const
  return [
    tenantRoute(
      {
        method: 'get',
        path: '/rules',
        tag: 'Rules',
        summary: 'List ACL rules in evaluation order',
        role: 'viewer',
        query: z.object(LIMIT_QUERY),
        reply: listOf(RULE),
      },
      async ({ query: { limit } }) => {
        const own = [...managed.rules.entries]
          .sort(byEvaluationOrder)
          .map(([name, rule]) => ({ name, source: 'cluster' as const, order: rule.order, ...rule.table }))
        const others = file().acl.map((rule) => ({ source: 'file' as const, ...rule }))
        return firstOf([...own, ...others], limit, (rule) => rule)
      },
    ),
    tenantRoute(
      {
        ...common,
        method: 'put',
        path: '/rules/{name}',
        summary: 'Set or change an ACL rule',
        body: RULE_BODY.meta({ examples: [RULE_EXAMPLE] }),
        failures: [ERROR_CODES.conflict],
        risk: 'access',
        preview: async ({ params: { name }, body }) => previews.setRule(name, checkedRule(body, security)),
      },
      async ({ params: { name }, body }) => {
        const rule = checkedRule(body, security)
        previews.requireAclDefault(name, rule)
        await managed.rules.put(name, rule)
        await managed.applyEverywhere()
      },
    ),
    tenantRoute(
      {
        ...common,
        method: 'delete',
        path: '/rules/{name}',
        summary: 'Delete an ACL rule',
        failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
        risk: 'access',
        preview: async ({ params: { name } }) => {
          await managed.rules.refresh(name)
          if (!managed.rules.entries.has(name)) throw noRule(name)
          return previews.setRule(name, undefined)
        },
      },
      async ({ params: { name } }) => {
        previews.requireAclDefault(name, undefined)
        if (!(await managed.rules.remove(name))) throw noRule(name)
        await managed.applyEverywhere()
      },
    ),
  ]
}

/** Throws RequestProblem. */
function checkedRule({ order, ...table }: z.output<typeof RULE_BODY>, security: Pick<Security, 'unmatchableUser'>): StoredRule {
  const rule: StoredRule = { order, table: table as StoredTable }
  const reading = readRule(rule.table)
  if (reading.kind === 'refused')
    throw new RequestProblem(reading.problems.map(({ key, text }) => ({ field: key === '' ? 'body' : `body.${key}`, message: text })))
  const problem = table.users?.map((user) => security.unmatchableUser(user)).find(Boolean)
  if (problem !== undefined) throw new RequestProblem([{ field: 'body.users', message: problem }])
  return rule
}

const noRule = (name: string): PlatformError =>
  new PlatformError(ERROR_CODES.notFound, `there is no rule '${name}' that can be deleted here`)

const shownUser = ({ name, superuser, link, tags, isRestricted, hasSigningKey, source }: User) => ({
  username: name,
  superuser,
  ...(link && { link }),
  tags: [...tags],
  restricted: isRestricted,
  signingKey: hasSigningKey,
  source,
})

/** Creating the first user would lock out anonymous clients, so the operator must decide explicitly. */
const firstUser = (anonymousCount: number): PlatformError =>
  new PlatformError(
    ERROR_CODES.conflict,
    `this is the first user. From now on user names and passwords are checked. Say what becomes of clients without a user name, of which ${anonymousCount} are connected: ` +
      'send the request again with "allowAnonymous": true to let them in as before, or false to refuse them and disconnect those that are connected',
  )

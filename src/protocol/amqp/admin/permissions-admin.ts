// SPDX-License-Identifier: Apache-2.0
// Admin routes for RabbitMQ's permissions and topic permissions. Changes apply to connected clients within a second.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { userNameOf } from '#base/text/saslprep'
import { emptyRecord, type PermissionRecord, withPermission, withTopicPermission } from '#broker'
import type { Effect } from '#contract/change/effect'
import { widening } from '#contract/http/preview'
import { type ApiRoute, firstOf, LIMIT_QUERY, listOf, tenantRoute } from '#contract/http/route'
import { NAME } from '#contract/resource/amqp-fields'
import { type AdminDeps, CHANGE, READ, VHOST_FILTER, VHOST_QUERY } from './common-admin.ts'
import { noticesOfGrant, noticesOfRevocation } from './restriction-notices.ts'

const USER = z.object({ username: z.string().min(1).max(1024) })
const LIST = {
  ...READ,
  tag: 'Users',
  query: VHOST_FILTER.extend({ ...LIMIT_QUERY, contains: z.string().default('').describe('A substring of the user name.') }),
}
const WRITE = { ...CHANGE, tag: 'Users', role: 'admin', params: USER, query: VHOST_QUERY } as const

const pattern = (text: string) =>
  z.string().describe(`A regular expression for ${text}. It is not anchored, and an empty one grants nothing.`)
const PATTERNS = {
  configure: pattern('the queues and exchanges that the user may declare and delete'),
  write: pattern('the exchanges that the user may publish to, and the queues that it may bind'),
  read: pattern('the queues that the user may consume from, and the exchanges that it may bind to'),
}
const KEY_PATTERNS = {
  write: pattern('the routing keys that the user may publish with; {username}, {vhost} and {client_id} are substituted'),
  read: pattern('the binding keys that the user may use'),
}
const OWNER = { username: z.string(), vhost: z.string() }
const PERMISSION = z
  .object({
    ...OWNER,
    ...PATTERNS,
    loopbackOnly: z.boolean().describe('Applies only to connections from localhost, like those of an imported guest.'),
  })
  .meta({ id: 'Permission' })
const TOPIC_PERMISSION = z.object({ ...OWNER, exchange: z.string(), ...KEY_PATTERNS }).meta({ id: 'TopicPermission' })

export function permissionRoutes(deps: AdminDeps): readonly ApiRoute[] {
  const { permissions } = deps
  const path = '/amqp/permissions/{username}'
  return [
    tenantRoute(
      { ...LIST, path: '/amqp/permissions', summary: 'List RabbitMQ permissions', reply: listOf(PERMISSION) },
      async ({ query }) => {
        const all = selectRecords(deps, query.contains).flatMap(({ userName: username, permissions: own, isLoopbackOnly: loopbackOnly }) =>
          own.filter(({ vhost }) => (query.vhost ?? vhost) === vhost).map((one) => ({ username, ...one, loopbackOnly })),
        )
        return firstOf(all, query.limit, (one) => one)
      },
    ),
    tenantRoute(
      {
        ...WRITE,
        method: 'put',
        path,
        summary: 'Set the permissions of a user in a virtual host; from then on the user may do only what its permissions grant',
        body: z.strictObject(PATTERNS).meta({ examples: [{ configure: '^orders\\.', write: '.*', read: '.*' }] }),
        risk: 'access',
        preview: async ({ params: { username }, query: { vhost }, body }) => {
          permissions.check(requireUser(deps, username), body)
          const grants = grantsOf(username, `in vhost '${vhost}'`, permissions.get(vhost, username), body)
          return [...grants, ...noticesOfGrant(deps, username), ...(await subscriptionLosses(deps, username, withPermission(vhost, body)))]
        },
      },
      async ({ params: { username }, query, body }) => void (await permissions.put(query.vhost, requireUser(deps, username), body)),
    ),
    tenantRoute(
      {
        ...WRITE,
        method: 'delete',
        path,
        summary: 'Delete the permissions of a user in a virtual host',
        risk: 'access',
        preview: async ({ params: { username }, query: { vhost } }) => {
          requireFound(permissions.get(vhost, username) !== undefined, noPermissions(username, vhost))
          return [...noticesOfRevocation(deps, username), ...(await subscriptionLosses(deps, username, withPermission(vhost, undefined)))]
        },
      },
      async ({ params, query }) =>
        requireFound(await permissions.delete(query.vhost, params.username), noPermissions(params.username, query.vhost)),
    ),
    tenantRoute(
      {
        ...WRITE,
        method: 'post',
        path: `${path}/lift`,
        query: z.object({}),
        summary: 'Delete all permissions of a user and lift its restriction, so that only ACL rules apply to it',
        risk: 'access',
        preview: async ({ params: { username } }) => {
          requireFound(permissions.recordOf(username) !== undefined, `'${username}' is not restricted by permissions`)
          return widening(`user '${username}' may do whatever the ACL rules allow, in every virtual host`)
        },
      },
      async ({ params: { username } }) => requireFound(await permissions.lift(username), `'${username}' is not restricted by permissions`),
    ),
  ]
}

export function topicPermissionRoutes(deps: AdminDeps): readonly ApiRoute[] {
  const { permissions } = deps
  const one = { ...WRITE, path: '/amqp/topic-permissions/{username}/{exchange}', params: USER.extend({ exchange: NAME }) }
  const find = (vhost: string, username: string, exchange: string) =>
    permissions.recordOf(username)?.topicPermissions.find((topic) => topic.vhost === vhost && topic.exchange === exchange)
  return [
    tenantRoute(
      { ...LIST, path: '/amqp/topic-permissions', summary: 'List RabbitMQ topic permissions', reply: listOf(TOPIC_PERMISSION) },
      async ({ query }) => {
        const all = selectRecords(deps, query.contains).flatMap(({ userName: username, topicPermissions }) =>
          topicPermissions.filter(({ vhost }) => (query.vhost ?? vhost) === vhost).map((topic) => ({ username, ...topic })),
        )
        return firstOf(all, query.limit, (topic) => topic)
      },
    ),
    tenantRoute(
      {
        ...one,
        method: 'put',
        summary: 'Limit the routing keys that a user may use on a topic exchange',
        body: z.strictObject(KEY_PATTERNS).meta({ examples: [{ write: '^meters\\.{username}\\.', read: '' }] }),
        risk: 'access',
        preview: async ({ params: { username, exchange }, query: { vhost }, body }) => {
          permissions.check(requireUser(deps, username), body)
          const before = find(vhost, username, exchange)
          const losses = await subscriptionLosses(deps, username, withTopicPermission({ vhost, exchange, ...body }))
          if (before === undefined) return [...noticesOfGrant(deps, username), ...losses]
          return [...grantsOf(username, `on exchange '${exchange}' in vhost '${vhost}'`, before, body), ...losses]
        },
      },
      ({ params: { username, exchange }, query, body }) =>
        permissions.putTopic(query.vhost, requireUser(deps, username), { exchange, ...body }),
    ),
    tenantRoute(
      {
        ...one,
        method: 'delete',
        summary: 'Delete a topic permission, which allows all routing keys',
        risk: 'access',
        preview: async ({ params: { username, exchange }, query: { vhost } }) => {
          requireFound(
            find(vhost, username, exchange) !== undefined,
            `'${username}' has no topic permission on '${exchange}' in vhost '${vhost}'`,
          )
          return widening(`user '${username}' may use every routing key on exchange '${exchange}' in vhost '${vhost}'`)
        },
      },
      async ({ params, query }) =>
        requireFound(
          await permissions.deleteTopic(query.vhost, params.username, params.exchange),
          `'${params.username}' has no topic permission on '${params.exchange}' in vhost '${query.vhost}'`,
        ),
    ),
  ]
}

type Patterns = Readonly<Partial<Record<keyof typeof PATTERNS, string>>>

/** Regular expressions are not compared: a changed one counts as wider, unless it is empty or replaces '.*'. */
function grantsOf(username: string, where: string, before: Patterns | undefined, after: Patterns): readonly Effect[] {
  const grants = (['configure', 'write', 'read'] as const)
    .filter((action) => after[action] && after[action] !== before?.[action] && before?.[action] !== '.*')
    .map((action) => `${action} '${after[action]}'`)
  return grants.length === 0 ? [] : widening(`user '${username}' is granted ${grants.join(', ')} ${where}`)
}

/** The MQTT subscriptions of the user that a change of its record would deny. */
function subscriptionLosses(deps: AdminDeps, username: string, change: (record: PermissionRecord) => PermissionRecord) {
  return deps.accessPreviews.setPermissions([change(deps.permissions.recordOf(username) ?? emptyRecord(userNameOf(username)))])
}

function selectRecords({ permissions }: AdminDeps, contains: string) {
  return [...permissions.records.values()]
    .filter(({ userName }) => userName.includes(contains))
    .sort((a, b) => (a.userName < b.userName ? -1 : 1))
}

/** A misspelled name would leave the intended user unrestricted. The users of certificates and external sources cannot be looked up. */
function requireUser({ users, permissions, shared }: AdminDeps, username: string): string {
  const isKnown = users.get(username) !== undefined || permissions.recordOf(username) !== undefined
  requireFound(isKnown || shared.scopes.security.hasOtherLogins, `there is no user '${userNameOf(username)}'`)
  return username
}

const noPermissions = (username: string, vhost: string): string => `'${username}' has no permissions in vhost '${vhost}'`

function requireFound(isFound: boolean, message: string): void {
  if (!isFound) throw new PlatformError(ERROR_CODES.notFound, message)
}

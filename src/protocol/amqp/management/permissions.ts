// SPDX-License-Identifier: Apache-2.0
// Routes that list, show, set and delete the permissions and topic permissions of users.
import * as z from 'zod'
import { SHORT_STRING } from '#contract/resource/amqp-fields'
import { sortKey } from '../admin/page.ts'
import { noticesOfGrant } from '../admin/restriction-notices.ts'
import { eachRow, list, show } from './listing.ts'
import { badRequest, noContent, notFound, stored } from './reply.ts'
import type { ManagementRequest, Route } from './route.ts'
import { CHANGE, findUser, VIEW } from './users.ts'

const PERMISSION = z.object({ configure: z.string(), write: z.string(), read: z.string() })
const TOPIC_PERMISSION = z.object({ exchange: SHORT_STRING, write: z.string(), read: z.string() })

const ONE = '/permissions/:vhost/:user'
const TOPICS = '/topic-permissions/:vhost/:user'

interface Owner {
  readonly vhost: string
  readonly user: string
}

type Select = (request: ManagementRequest, filter: Partial<Owner>) => readonly (Owner & { readonly exchange?: string })[]

const permissionsOf: Select = ({ deps }, filter) => deps.permissions.list(filter)

const topicPermissionsOf: Select = ({ deps: { permissions } }, { vhost, user }) =>
  (user === undefined ? [...permissions.records.values()] : [permissions.recordOf(user)]).flatMap(
    (record) =>
      record?.topicPermissions.filter((one) => (vhost ?? one.vhost) === one.vhost).map((one) => ({ user: record.userName, ...one })) ?? [],
  )

export const permissionRoutes: readonly Route[] = [
  ...listRoutes('permissions', permissionsOf),
  { ...VIEW, path: ONE, handle: (request) => show(request, { ...find(request, permissionsOf)[0] }) },
  {
    ...CHANGE,
    method: 'PUT',
    path: ONE,
    handle: (request) =>
      grant(request, async ({ vhost, user }) => await request.deps.permissions.put(vhost, user, await request.body(PERMISSION))),
  },
  {
    ...CHANGE,
    method: 'DELETE',
    path: ONE,
    handle: async (request) => {
      if (!(await request.deps.permissions.delete(request.vhost(), request.param('user')))) throw noPermission(request)
      return noContent()
    },
  },
  ...listRoutes('topic-permissions', topicPermissionsOf),
  // RabbitMQ's resource is the set of a user's topic permissions in a virtual host, which decides between 201, 204 and 404.
  { ...VIEW, path: `${TOPICS}/:exchange?`, handle: (request) => listed(request, find(request, topicPermissionsOf)) },
  {
    ...CHANGE,
    method: 'PUT',
    path: TOPICS,
    handle: (request) =>
      grant(request, async (owner) => {
        const isNew = topicPermissionsOf(request, owner).length === 0
        await request.deps.permissions.putTopic(owner.vhost, owner.user, await request.body(TOPIC_PERMISSION))
        return isNew
      }),
  },
  {
    ...CHANGE,
    method: 'DELETE',
    path: `${TOPICS}/:exchange?`,
    handle: async (request) => {
      find(request, topicPermissionsOf)
      await request.deps.permissions.deleteTopic(request.vhost(), request.param('user'), request.params['exchange'])
      return noContent()
    },
  },
]

function listRoutes(kind: string, select: Select): readonly Route[] {
  return [
    { ...VIEW, path: `/${kind}`, handle: (request) => listed(request, select(request, {})) },
    { ...VIEW, path: `/users/:user/${kind}`, handle: (request) => listed(request, select(request, { user: findUser(request).name })) },
    { ...VIEW, path: `/vhosts/:vhost/${kind}`, handle: (request) => listed(request, select(request, { vhost: request.vhost() })) },
  ]
}

const listed = (request: ManagementRequest, items: ReturnType<Select>): Promise<Response> =>
  list(request, {
    items,
    keyOf: ({ vhost, user, exchange = '' }) => sortKey(vhost, user, exchange),
    rowsOf: eachRow((one) => ({ ...one })),
  })

function find(request: ManagementRequest, select: Select): ReturnType<Select> {
  const found = select(request, { vhost: request.vhost(), user: request.param('user') })
  if (found.length === 0) throw noPermission(request)
  return found
}

/** `store` resolves with whether the permission is new. The reply has no body, so notices go to the log. */
async function grant(request: ManagementRequest, store: (owner: Owner) => Promise<boolean>): Promise<Response> {
  const { deps } = request
  const [vhost, user] = [request.param('vhost'), request.param('user')]
  if (!deps.topology.vhosts.has(vhost) || deps.users.get(user) === undefined) throw badRequest('vhost_or_user_not_found')
  const notices = noticesOfGrant(deps, user)
  const isNew = await store({ vhost, user })
  for (const { message } of notices) deps.ports.logger.log('warn', 'a user got its first RabbitMQ permission', { effect: message })
  return stored(isNew)
}

const noPermission = (request: ManagementRequest) =>
  notFound(`user '${request.param('user')}' has no such permissions in vhost '${request.param('vhost')}'`)

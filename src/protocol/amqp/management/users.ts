// SPDX-License-Identifier: Apache-2.0
// Routes that list, show, set and delete users and their permissions. These are the users of every protocol.
import { z } from 'zod'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import type { User } from '#broker'
import { sortKey } from '../admin/page.ts'
import { eachRow, list, type Row, show } from './listing.ts'
import { badRequest, noContent, notFound, stored } from './reply.ts'
import { type ManagementRequest, READ, type Route, TAGS } from './route.ts'

const USER = z.object({
  tags: TAGS.nullable(),
  password: z.string().nullish(),
  password_hash: z.string().nullish(),
  hashing_algorithm: z
    .string()
    .regex(/^((rabbit_password_hashing_)?sha(256|512))?$/i, 'expected rabbit_password_hashing_sha256 or rabbit_password_hashing_sha512')
    .nullish(),
})
const PERMISSION = z.object({ configure: z.string(), write: z.string(), read: z.string() })

const VIEW = { ...READ, tag: 'administrator' } as const
const CHANGE = { role: 'admin', tag: 'administrator' } as const

export const userRoutes: readonly Route[] = [
  {
    ...VIEW,
    path: '/users',
    handle: (request) =>
      list(request, {
        items: request.deps.users.list(),
        // A user of the configuration file hides the cluster's user of that name.
        isVisible: ({ name, source }) => request.deps.users.get(name)?.source === source,
        keyOf: ({ name }) => name,
        nameOf: ({ name }) => name,
        rowsOf: eachRow(userRow),
      }),
  },
  { ...VIEW, path: '/users/:user', handle: (request) => show(request, userRow(findUser(request))) },
  { ...CHANGE, method: 'PUT', path: '/users/:user', handle: putUser },
  {
    ...CHANGE,
    method: 'DELETE',
    path: '/users/:user',
    handle: async (request) => {
      const { name, source } = findUser(request)
      if (source === 'file') throw badRequest(`'${name}' is a user of the configuration file`)
      await request.deps.users.delete(name)
      return noContent()
    },
  },
  { ...VIEW, path: '/permissions', handle: (request) => listPermissions(request, {}) },
  { ...VIEW, path: '/users/:user/permissions', handle: (request) => listPermissions(request, { user: findUser(request).name }) },
  { ...VIEW, path: '/vhosts/:vhost/permissions', handle: (request) => listPermissions(request, { vhost: request.vhost() }) },
  {
    ...VIEW,
    path: '/permissions/:vhost/:user',
    handle: (request) => {
      const permission = request.deps.permissions.get(request.vhost(), request.param('user'))
      if (permission === undefined) throw noPermission(request)
      return show(request, { ...permission })
    },
  },
  {
    ...CHANGE,
    method: 'PUT',
    path: '/permissions/:vhost/:user',
    handle: async (request) => {
      const { topology, users, permissions } = request.deps
      const [vhost, user] = [request.param('vhost'), request.param('user')]
      if (!topology.vhosts.has(vhost) || users.get(user) === undefined) throw badRequest('vhost_or_user_not_found')
      return stored(await permissions.put(vhost, user, await request.body(PERMISSION)))
    },
  },
  {
    ...CHANGE,
    method: 'DELETE',
    path: '/permissions/:vhost/:user',
    handle: async (request) => {
      if (!(await request.deps.permissions.delete(request.vhost(), request.param('user')))) throw noPermission(request)
      return noContent()
    },
  },
]

function findUser(request: ManagementRequest): User {
  const user = request.deps.users.get(request.param('user'))
  if (user === undefined) throw notFound(`there is no user '${request.param('user')}'`)
  return user
}

/** The first user needs a decision about anonymous clients, which has been made if they are refused already. */
export const anonymousDecision = ({ deps: { users, shared } }: ManagementRequest): false | undefined =>
  users.awaitsFirstUser && !shared.scopes.security.allowsAnonymous(DEFAULT_ADMISSION) ? false : undefined

async function putUser(request: ManagementRequest): Promise<Response> {
  const { users } = request.deps
  const { tags, password, password_hash: hash, hashing_algorithm: algorithm } = await request.body(USER)
  const passwordHash = hash ? `rabbitmq_sha${algorithm?.endsWith('512') ? 512 : 256}$${hash}` : undefined
  const options = { isRestricted: true, allowAnonymous: anonymousDecision(request) }
  return stored(await users.put(request.param('user'), { password: password || undefined, passwordHash, tags: tags ?? [] }, options))
}

const listPermissions = (request: ManagementRequest, filter: { readonly vhost?: string; readonly user?: string }): Promise<Response> =>
  list(request, {
    items: request.deps.permissions.list(filter),
    keyOf: ({ vhost, user }) => sortKey(vhost, user),
    rowsOf: eachRow((permission) => ({ ...permission })),
  })

const noPermission = (request: ManagementRequest) =>
  notFound(`user '${request.param('user')}' has no permissions in vhost '${request.param('vhost')}'`)

/** Hashes are never shown, but rabbitmqadmin v2 needs the field. */
const userRow = ({ name, tags }: User): Row => ({ name, tags, password_hash: '', limits: {} })

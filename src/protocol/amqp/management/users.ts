// SPDX-License-Identifier: Apache-2.0
// Routes that list, show, set and delete users. These are the users of every protocol.

import * as z from 'zod'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { User } from '#broker'
import { NO_PASSWORD } from '../admin/definitions/user-plan.ts'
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
/** Shown in place of a hash. A tool that sends it back leaves the password as it is, whereas an empty one would withdraw it. */
const HIDDEN_HASH = 'hidden'
const NAMES = z.object({ users: z.array(z.string()) })

export const VIEW = { ...READ, tag: 'administrator' } as const
export const CHANGE = { role: 'admin', tag: 'administrator' } as const

export const userRoutes: readonly Route[] = [
  { ...VIEW, path: '/users', handle: (request) => listUsers(request, () => true) },
  { ...VIEW, path: '/users/without-permissions', handle: (request) => listUsers(request, (name) => hasNoAccess(request, name)) },
  { ...VIEW, path: '/users/:user', handle: (request) => show(request, userRow(request, findUser(request))) },
  { ...CHANGE, method: 'PUT', path: '/users/:user', handle: putUser },
  { ...CHANGE, method: 'DELETE', path: '/users/:user', handle: (request) => deleteUsers(request, [findUser(request)]) },
  {
    ...CHANGE,
    method: 'POST',
    path: '/users/bulk-delete',
    handle: async (request) => {
      const users = (await request.body(NAMES)).users.flatMap((name) => request.deps.users.get(name) ?? [])
      return await deleteUsers(request, users)
    },
  },
]

export function findUser(request: ManagementRequest): User {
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
  const name = request.param('user')
  const given = hash && hash !== HIDDEN_HASH ? `rabbitmq_sha${algorithm?.endsWith('512') ? 512 : 256}$${hash}` : undefined
  // RabbitMQ clears the password of a user that is put without one.
  const isWithdrawn = !password && !hash && ((hash ?? password) === '' || users.get(name)?.source === 'cluster')
  const passwordHash = isWithdrawn ? NO_PASSWORD : given
  const options = { isRestricted: true, allowAnonymous: anonymousDecision(request) }
  if (users.awaitsFirstUser && options.allowAnonymous === undefined)
    throw new PlatformError(ERROR_CODES.conflict, 'this is the first user; create it with `robustmq ctl users create`')
  const isNew = await users.put(name, { password: password || undefined, passwordHash, tags: tags ?? [] }, options)
  await users.applyChanges()
  return stored(isNew)
}

function listUsers(request: ManagementRequest, isSelected: (name: string) => boolean): Promise<Response> {
  const { users } = request.deps
  return list(request, {
    items: users.list(),
    // A user of the configuration file hides the cluster's user of that name.
    isVisible: ({ name, source }) => users.get(name)?.source === source && isSelected(name),
    keyOf: ({ name }) => name,
    nameOf: ({ name }) => name,
    rowsOf: eachRow((user) => userRow(request, user)),
  })
}

/** Scripts delete the users of this list, so it leaves out those that have their access from ACL rules or a role. */
function hasNoAccess({ deps: { users, permissions } }: ManagementRequest, name: string): boolean {
  const { superuser, link } = users.get(name) ?? {}
  return !superuser && !link && permissions.recordOf(name)?.permissions.length === 0
}

async function deleteUsers({ deps }: ManagementRequest, users: readonly User[]): Promise<Response> {
  const fixed = users.find(({ source }) => source === 'file')
  if (fixed !== undefined) throw badRequest(`'${fixed.name}' is a user of the configuration file`)
  try {
    for (const { name } of users) await deps.users.remove(name)
  } finally {
    await deps.managedSecurity.applyEverywhere()
  }
  return noContent()
}

function userRow({ deps }: ManagementRequest, { name, tags, source }: User): Row {
  const hasPassword = source === 'file' || deps.managedSecurity.users.entries.get(name)?.passwordHash !== NO_PASSWORD
  return { name, tags, password_hash: hasPassword ? HIDDEN_HASH : '', limits: {} }
}

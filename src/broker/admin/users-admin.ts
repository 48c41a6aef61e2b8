// SPDX-License-Identifier: Apache-2.0
// Admin routes for users. A change is answered once it applies to the clients of all brokers.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type ApiRoute, firstOf, LIMIT_QUERY, listOf, route, tenantRoute } from '#contract/http/route'
import { SOURCE } from '#contract/resource/fields'
import type { AccessPreviews } from '../security/access-previews.ts'
import { type ManagedSecurity, requireAllowable } from '../security/managed-security.ts'
import { splitTags, type User, type UserService } from '../security/user-service.ts'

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

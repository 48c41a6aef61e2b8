// SPDX-License-Identifier: Apache-2.0
// Serves users and the decision about anonymous clients. A change is answered once it applies to the clients of all brokers.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { bareHashOf } from '#base/password'
import { userNameOf } from '#base/text/saslprep'
import { type ApiRoute, firstOf, invalidField, plannedRoute } from '#contract/http/route'
import type { Binding, ItemPlan } from '#contract/resource/binding'
import type { ItemOf } from '#contract/resource/resource'
import { planChange, resourceRoutes } from '#contract/resource/resource-routes'
import { ANONYMOUS_ACCESS, USERS } from '#contract/resource/users'
import type { AccessPreviews } from '../security/access-previews.ts'
import { type ManagedSecurity, requireAllowable } from '../security/managed-security.ts'
import { checkUser, type FoundUser, type User, type UserService } from '../security/user-service.ts'
import type { UserEntry } from '../security/user-table.ts'

type Item = ItemOf<typeof USERS>

const hashesOf = ({ passwordHash, secondHash }: Pick<Item, 'passwordHash' | 'secondHash'> = {}) => ({
  ...(passwordHash !== undefined && { passwordHash: bareHashOf(passwordHash) }),
  ...(secondHash !== undefined && { secondHash: bareHashOf(secondHash) }),
})

const attributesOf = ({ userName, superuser = false, link = false, tags = [] }: UserEntry) => ({
  username: userNameOf(userName),
  superuser,
  link,
  tags: [...new Set(tags)].sort(),
})

const clusterUser = (entry: UserEntry | undefined): FoundUser | undefined => entry && { entry, source: 'cluster' }

export function userRoutes(users: UserService, previews: AccessPreviews, anonymousCount: () => Promise<number>): readonly ApiRoute[] {
  return resourceRoutes<typeof USERS, FoundUser>(USERS, {
    all: () => users.ofCluster(),
    find: ({ username }) => users.find(username),
    itemOf: ({ entry, source }) => ({ ...attributesOf(entry), ...(source === 'cluster' && hashesOf(entry)) }),
    show: (found) => shown(users.describe(found)),
    list: ({ limit, username = '' }) =>
      firstOf(
        users.list().filter(({ name }) => name.includes(username)),
        limit,
        shown,
      ),
    merge: (update, current) => ({ ...attributesOf(current?.entry ?? { userName: update.username }), ...update }) as Item,
    // The two hashes are given or kept together.
    check: (item, { current, operation }) => {
      if (operation === undefined && (item.passwordHash ?? current) === undefined)
        throw invalidField('body.passwordHash', 'required for a new user; see robustmq --hash-password')
      const isKept = (item.passwordHash ?? item.secondHash) === undefined && current?.source === 'cluster'
      return { ...attributesOf(checkUser(item.username, item)), ...hashesOf(isKept ? current.entry : item) }
    },
    plan: async ({ username, passwordHash, secondHash, ...attributes }, current, { operation, options }) => {
      const { allowAnonymous, ...secrets } = options
      if (operation === undefined && users.isInAFile(username))
        throw new PlatformError(ERROR_CODES.conflict, `the configuration file or amqp.definitions_file has a user '${username}'`)
      if (operation === 'create' && allowAnonymous === undefined && users.awaitsFirstUser) throw firstUser(await anonymousCount())
      const before = current && changeable(current)
      const isKept = before !== undefined && before.passwordHash === passwordHash && before.secondHash === secondHash
      const change = { ...attributes, ...secrets, ...(!isKept && { passwordHash, secondHash }) }
      const commit = users.plan(username, change, before, { allowAnonymous })
      return {
        effects: () => previews.setUser(username, change, before, allowAnonymous),
        commit: (precondition) => commit((stored) => precondition(clusterUser(stored))),
      }
    },
    planDeletion: (current) => {
      const { userName } = changeable(current)
      return {
        effects: () => previews.deleteUser(userName),
        commit: (precondition) => users.remove(userName, (stored) => precondition(clusterUser(stored))),
      }
    },
    afterWrite: () => users.applyChanges(),
  })
}

function changeable({ entry, source }: FoundUser): UserEntry {
  if (source === 'cluster') return entry
  throw new PlatformError(ERROR_CODES.notFound, `the user '${entry.userName}' is defined in the configuration file, and only changed there`)
}

const shown = ({ name, superuser, link, tags, isRestricted, hasSigningKey, source }: User) => ({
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

export function anonymousRoutes(managed: ManagedSecurity, previews: AccessPreviews): readonly ApiRoute[] {
  const plan = (isAllowed: boolean | undefined, current: boolean | undefined): ItemPlan<boolean> => {
    if (isAllowed) requireAllowable(previews.state.file)
    return {
      effects: () => previews.setAnonymous(isAllowed),
      // The first user of the same resource file erases an acceptance that was left without users. That is no conflict.
      commit: (precondition) => managed.setAllowAnonymous(isAllowed, (stored) => precondition(stored ?? (current || undefined))),
    }
  }
  const binding: Binding<typeof ANONYMOUS_ACCESS, boolean> = {
    all: () => (managed.decisionInEffect === undefined ? [] : [managed.decisionInEffect]),
    find: () => managed.readAllowAnonymous(),
    itemOf: (allowed) => ({ allowed }),
    list: () => ({ data: [], meta: {} }),
    plan: ({ allowed }, current) => plan(allowed, current),
    planDeletion: (current) => plan(undefined, current),
    afterWrite: () => managed.applyEverywhere(),
  }
  const { path, tag, role, risk } = ANONYMOUS_ACCESS
  const decide = (method: 'put' | 'delete', allowed: boolean, summary: string): ApiRoute =>
    plannedRoute({ method, path, tag, summary, role, risk }, async ({ caller, condition }) => {
      const { effects, commit } = await planChange(ANONYMOUS_ACCESS, binding, { operation: 'put', fields: { allowed }, caller, condition })
      return { effects, commit: async () => void (await commit()) }
    })
  return [
    ...resourceRoutes(ANONYMOUS_ACCESS, binding),
    decide('put', true, 'Accept anonymous clients'),
    decide('delete', false, 'Refuse and disconnect anonymous clients'),
  ]
}

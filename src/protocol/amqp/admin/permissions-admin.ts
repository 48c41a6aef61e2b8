// SPDX-License-Identifier: Apache-2.0
// Serves RabbitMQ's permissions, topic permissions and restrictions. Each is a part of its user's permission record.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { checkGrant, emptyRecord, type PermissionRecord, type RecordEdit, withPermission, withTopicPermission } from '#broker'
import type { Effect } from '#contract/change/effect'
import { widening } from '#contract/http/preview'
import { type ApiRoute, firstOf } from '#contract/http/route'
import type { ItemPlan } from '#contract/resource/binding'
import { describeItem } from '#contract/resource/item'
import { PERMISSIONS, RESTRICTIONS, TOPIC_PERMISSIONS } from '#contract/resource/permissions'
import type { OperationName, Resource } from '#contract/resource/resource'
import { resourceRoutes } from '#contract/resource/resource-routes'
import { type AdminDeps, selectVhosts } from './common-admin.ts'
import { fileItemOf } from './definitions/startup/file-items.ts'
import { noticesOfGrant, noticesOfRevocation } from './restriction-notices.ts'

interface Owner {
  readonly username: string
  readonly vhost?: string | undefined
  readonly exchange?: string | undefined
}

type Patterns = Readonly<Partial<Record<'configure' | 'write' | 'read', string>>>

/** The members that the three bindings share. `itemsOf` gives a resource's items within one record. */
function recordStore<Item extends Owner>(deps: AdminDeps, resource: Resource, itemsOf: (record: PermissionRecord) => readonly Item[]) {
  const { permissions, accessPreviews, managedSecurity, fileItems } = deps
  const isInFile = (key: Owner): boolean => fileItems.has(fileItemOf(resource, { ...key }))
  const itemIn = (record: PermissionRecord | undefined, { vhost, exchange }: Owner): Item | undefined =>
    record && itemsOf(record).find((item) => item.vhost === vhost && item.exchange === exchange)
  return {
    all: () => [...permissions.records.values()].flatMap(itemsOf).filter((item) => !isInFile(item)),
    find: async (key: Owner) => itemIn(await permissions.read(key.username), key),
    itemOf: (item: Item) => item,
    select: ({ vhost, contains }: { readonly vhost?: string | undefined; readonly contains: string }) =>
      [...permissions.records.values()]
        .filter(({ userName }) => userName.includes(contains))
        .sort((a, b) => (a.userName < b.userName ? -1 : 1))
        .flatMap(itemsOf)
        .filter((item) => (vhost ?? item.vhost) === item.vhost),
    /**
     * A misspelled name would leave the intended user unrestricted. The users of certificates and external sources cannot be looked up,
     * and a resource file stores permissions before their users.
     */
    requireOwner(key: Owner, operation: OperationName | undefined): void {
      const { username, vhost } = key
      if (vhost !== undefined) selectVhosts(deps, vhost)
      if (operation === undefined && isInFile(key))
        throw new PlatformError(ERROR_CODES.conflict, `the ${describeItem(resource, { ...key })} is defined in amqp.definitions_file`)
      const isKnown =
        deps.shared.scopes.security.hasOtherLogins || (deps.users.get(username) ?? permissions.recordOf(username)) !== undefined
      if (operation !== undefined && !isKnown) throw new PlatformError(ERROR_CODES.notFound, `there is no user '${username}'`)
    },
    /** Adds the MQTT subscriptions that the edit would deny to `effects`. `granted` has the patterns that the edit stores. */
    planEdit(key: Owner, edit: RecordEdit, effects: () => readonly Effect[], granted?: Patterns): ItemPlan<Item> {
      const commit = permissions.plan(key.username, edit, granted)
      return {
        effects: async () => {
          const after = edit(permissions.recordOf(key.username), key.username)
          return [...effects(), ...(after === undefined ? [] : await accessPreviews.setPermissions([after]))]
        },
        commit: (precondition) => commit((record) => precondition(itemIn(record, key))),
      }
    },
    afterWrite: () => managedSecurity.applyEverywhere(),
  }
}

export function permissionRoutes(deps: AdminDeps): readonly ApiRoute[] {
  const { select, planEdit, requireOwner, ...store } = recordStore(deps, PERMISSIONS, ({ userName: username, permissions }) =>
    permissions.map((permission) => ({ username, ...permission })),
  )
  const show = (item: ReturnType<typeof store.itemOf>) => ({
    ...item,
    loopbackOnly: deps.permissions.recordOf(item.username)?.isLoopbackOnly === true,
  })
  return resourceRoutes(PERMISSIONS, {
    ...store,
    show,
    list: (query) => firstOf(select(query), query.limit, show),
    check: ({ vhost, username, ...patterns }) => ({ vhost, username: checkGrant(username, patterns), ...patterns }),
    plan: (item, current, { operation }) => {
      const { vhost, username, ...patterns } = item
      requireOwner(item, operation)
      const effects = () => [...grantsOf(username, `in vhost '${vhost}'`, current, patterns), ...noticesOfGrant(deps, username)]
      return planEdit(item, withPermission(vhost, patterns), effects, patterns)
    },
    planDeletion: (item) => planEdit(item, withPermission(item.vhost, undefined), () => noticesOfRevocation(deps, item.username)),
  })
}

export function topicPermissionRoutes(deps: AdminDeps): readonly ApiRoute[] {
  const { select, planEdit, requireOwner, ...store } = recordStore(deps, TOPIC_PERMISSIONS, ({ userName: username, topicPermissions }) =>
    topicPermissions.map((permission) => ({ username, ...permission })),
  )
  const placeOf = ({ vhost, exchange }: Owner): string => `on exchange '${exchange}' in vhost '${vhost}'`
  return resourceRoutes(TOPIC_PERMISSIONS, {
    ...store,
    list: (query) => firstOf(select(query), query.limit, store.itemOf),
    check: ({ username, write, read, ...place }) => ({ ...place, username: checkGrant(username, { write, read }), write, read }),
    plan: (item, current, { operation }) => {
      const { vhost, username, exchange, ...patterns } = item
      requireOwner(item, operation)
      const effects = () => (current === undefined ? noticesOfGrant(deps, username) : grantsOf(username, placeOf(item), current, patterns))
      return planEdit(item, withTopicPermission(vhost, exchange, patterns), effects, patterns)
    },
    planDeletion: (item) =>
      planEdit(item, withTopicPermission(item.vhost, item.exchange, undefined), () =>
        widening(`user '${item.username}' may use every routing key ${placeOf(item)}`),
      ),
  })
}

export function restrictionRoutes(deps: AdminDeps): readonly ApiRoute[] {
  const { select, planEdit, requireOwner, ...store } = recordStore(deps, RESTRICTIONS, ({ userName, isLoopbackOnly }) => [
    { username: userName, loopbackOnly: isLoopbackOnly },
  ])
  const hasGrants = (record: PermissionRecord | undefined): record is PermissionRecord =>
    record !== undefined && record.permissions.length + record.topicPermissions.length > 0
  const plan = (username: string, isLoopbackOnly: boolean, wasLoopbackOnly = false) =>
    planEdit(
      { username },
      (record) => ({ ...(record ?? emptyRecord(username)), isLoopbackOnly }),
      () =>
        wasLoopbackOnly && !isLoopbackOnly
          ? widening(`user '${username}' has its permissions on other machines too`)
          : noticesOfGrant(deps, username),
    )
  return resourceRoutes(RESTRICTIONS, {
    ...store,
    all: () => store.all().filter(({ username, loopbackOnly }) => loopbackOnly || !hasGrants(deps.permissions.recordOf(username))),
    list: (query) => firstOf(select(query), query.limit, store.itemOf),
    check: (item) => ({ ...item, username: checkGrant(item.username, {}) }),
    plan: (item, current, { operation }) => {
      requireOwner(item, operation)
      return plan(item.username, item.loopbackOnly, current?.loopbackOnly)
    },
    planDeletion: ({ username, loopbackOnly }, { operation }) => {
      // A resource file that drops the restriction may still have the permissions, which imply it.
      if (operation === undefined && hasGrants(deps.permissions.recordOf(username))) return plan(username, false, loopbackOnly)
      const effects = () => widening(`user '${username}' may do whatever the ACL rules allow, in every virtual host`)
      return planEdit({ username }, () => undefined, effects)
    },
  })
}

/** Regular expressions are not compared: a changed one counts as wider, unless it is empty or replaces '.*'. */
function grantsOf(username: string, where: string, before: Patterns | undefined, after: Patterns): readonly Effect[] {
  const grants = (['configure', 'write', 'read'] as const)
    .filter((action) => after[action] && after[action] !== before?.[action] && before?.[action] !== '.*')
    .map((action) => `${action} '${after[action]}'`)
  return grants.length === 0 ? [] : widening(`user '${username}' is granted ${grants.join(', ')} ${where}`)
}

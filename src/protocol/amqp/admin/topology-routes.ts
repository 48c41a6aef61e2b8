// SPDX-License-Identifier: Apache-2.0
// What the resources of the topology have in common: how they are read and compared, who owns them, and how refusals are reported.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { bestEffort } from '#contract/http/preview'
import { type ApiRoute, invalidField } from '#contract/http/route'
import type { Binding, ChangeRequest, ItemPlan } from '#contract/resource/binding'
import { areEqual, describeItem } from '#contract/resource/item'
import type { Fields, ItemOf, KeyOf, Resource } from '#contract/resource/resource'
import { resourceRoutes } from '#contract/resource/resource-routes'
import type { Precondition } from '../topology/store.ts'
import { type AdminDeps, isKnownVhost, selectVhosts, translated } from './common-admin.ts'
import { fileItemOf } from './definitions/startup/file-items.ts'

/** How long a read of a cached item waits for a quorum. The catalog already has what a live node has acknowledged. */
const REFRESH_MS_MAX = 1000

/** A change that the admin API and the management API share. It refuses with AmqpError. */
export interface TopologyPlan extends Pick<ItemPlan<unknown>, 'effects'> {
  commit(precondition?: Precondition): Promise<unknown>
}

interface TopologyBinding<R extends Resource, Stored> extends Omit<Binding<R, Stored>, 'all' | 'find' | 'plan' | 'planDeletion'> {
  /** Includes the items of the definitions file and of closed virtual hosts. */
  all(): Iterable<Stored>
  /** From the catalog. */
  read(key: KeyOf<R>): Stored | undefined
  plan(item: ItemOf<R>, current: Stored | undefined, request: ChangeRequest<R>): TopologyPlan
  planDeletion(current: Stored, request: ChangeRequest<R>, pruned?: readonly Stored[]): TopologyPlan
}

export function topologyRoutes<R extends Resource, Stored>(
  deps: AdminDeps,
  resource: R,
  own: TopologyBinding<R, Stored>,
): readonly ApiRoute[] {
  const { topology, fileItems, ports, share } = deps
  // The catalog would create the virtual host that it is asked for.
  const read = (key: Fields): Stored | undefined =>
    'vhost' in key && !isKnownVhost(deps, String(key['vhost'])) ? undefined : own.read(key as KeyOf<R>)
  const planOf = (item: Fields, { operation }: ChangeRequest<R>, plan: () => TopologyPlan): Promise<ItemPlan<Stored>> =>
    translated(async () => {
      // A request may change what the definitions file has loaded, but two files must not compete.
      if (operation === undefined && fileItems.has(fileItemOf(resource, item)))
        throw new PlatformError(ERROR_CODES.conflict, `the ${describeItem(resource, item)} is in amqp.definitions_file; change it there`)
      if ('vhost' in item) selectVhosts(deps, String(item['vhost']))
      const { effects, commit } = plan()
      return {
        effects: (context) => translated(async () => (await effects?.(context)) ?? []),
        commit: (precondition) => translated(() => commit(() => precondition(read(item)))),
      }
    })
  return resourceRoutes(resource, {
    ...own,
    all: async () => {
      const managed: Stored[] = []
      await topology.upToDate()
      await share.each(own.all(), (stored) => {
        const item: Fields = own.itemOf(stored)
        if (topology.vhosts.has(String(item['vhost'] ?? item['name'])) && !fileItems.has(fileItemOf(resource, item))) managed.push(stored)
      })
      return managed
    },
    find: (key) =>
      translated(async () => {
        const refresh = topology.upToDate()
        await bestEffort(ports.clock, REFRESH_MS_MAX, refresh)
        if (read(key) === undefined) await refresh
        return read(key)
      }),
    plan: (item, current, request) => planOf(item, request, () => own.plan(item, current, request)),
    planDeletion: (current, request, pruned) => planOf(own.itemOf(current), request, () => own.planDeletion(current, request, pruned)),
  })
}

/** Refuses a resource file's change of a queue or an exchange. A declaration only has to be equivalent, as in AMQP. */
export function refuseChange(resource: Resource, item: Fields, current: Fields): void {
  const field = Object.keys(resource.settings).find((name) => !areEqual(resource, { [name]: item[name] }, { [name]: current[name] }))
  if (field === undefined) return
  const value = JSON.stringify(current[field] ?? false)
  throw invalidField(`body.${field}`, `is fixed at ${value} for the ${describeItem(resource, item)}; use a policy, or delete it first`)
}

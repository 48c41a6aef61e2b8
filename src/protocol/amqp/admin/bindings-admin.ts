// SPDX-License-Identifier: Apache-2.0
// Serves bindings.
import type { ApiRoute } from '#contract/http/route'
import { BINDINGS } from '#contract/resource/amqp-bindings'
import type { FiltersOf, ItemOf } from '#contract/resource/resource'
import { bindingArgumentsToJson, tableFromTypedJson } from '../codec/typed-json.ts'
import type { Binding, BindingDeclaration, ConnectionId } from '../topology/model.ts'
import { validateBinding } from '../topology/validation.ts'
import { type AdminDeps, checkField, selectVhosts } from './common-admin.ts'
import { unroutedEffects } from './deletion-effects.ts'
import { itemsOf, metaOf, scanPage, sortKey } from './page.ts'
import { isLongLived } from './queues-admin.ts'
import { type TopologyPlan, topologyRoutes } from './topology-routes.ts'

type Item = ItemOf<typeof BINDINGS>

export const bindingDeclarationOf = (binding: Omit<Binding, 'kind' | 'key' | 'revision'>): BindingDeclaration => ({
  vhost: binding.source.vhost,
  source: binding.source.name,
  destination: binding.destination.name,
  destinationKind: binding.destination.kind,
  routingKey: binding.routingKey,
  arguments: binding.arguments,
})

const toItem = ({ destinationKind, arguments: table, ...rest }: BindingDeclaration): Item => ({
  ...rest,
  destinationType: destinationKind,
  arguments: bindingArgumentsToJson(table),
})

const fromItem = ({ destinationType, arguments: json, ...rest }: Item): BindingDeclaration => ({
  ...rest,
  destinationKind: destinationType,
  arguments: checkField('body.arguments', () => tableFromTypedJson(json)),
})

const itemOf = (binding: Binding): Item => toItem(bindingDeclarationOf(binding))

export const planBinding = ({ topology }: AdminDeps, declaration: BindingDeclaration, connection?: ConnectionId): TopologyPlan => ({
  commit: (precondition) => topology.bind(declaration, connection, precondition),
})

export const planUnbinding = (deps: AdminDeps, declaration: BindingDeclaration, connection?: ConnectionId): TopologyPlan => ({
  effects: () => {
    const binding = deps.topology.findBinding(declaration)
    return binding === undefined ? [] : unroutedEffects(deps, binding)
  },
  commit: (precondition) => deps.topology.unbind(declaration, connection, precondition),
})

export const bindingRoutes = (deps: AdminDeps): readonly ApiRoute[] =>
  topologyRoutes<typeof BINDINGS, Binding>(deps, BINDINGS, {
    all: () =>
      [...deps.topology.catalog.bindings()].filter(({ destination }) => destination.kind === 'exchange' || isLongLived(destination)),
    read: (key) => deps.topology.findBinding(fromItem(key)),
    itemOf,
    list: async (query) => {
      const page = await scanPage(deps.share, selectBindings(deps, query), query, ({ source, destination, routingKey, key }) =>
        (query.source ?? source.name) === source.name ? sortKey(source.vhost, source.name, destination.name, routingKey, key) : undefined,
      )
      return { data: itemsOf(page).map(itemOf), meta: metaOf(page) }
    },
    check: (item) => {
      const declaration = fromItem(item)
      checkField('body.arguments', () => validateBinding(declaration))
      return toItem(declaration)
    },
    plan: (item) => {
      const declaration = fromItem(item)
      validateBinding(declaration, deps.topology.catalog.exchange(item.vhost, item.source))
      return planBinding(deps, declaration)
    },
    planDeletion: (binding, _, pruned) => ({
      ...planUnbinding(deps, bindingDeclarationOf(binding)),
      effects: () => unroutedEffects(deps, binding, pruned),
    }),
  })

/** The bindings to `queue` if it is given, or else from `source`, or else all. */
export function* selectBindings(deps: AdminDeps, query: FiltersOf<typeof BINDINGS>): Iterable<Binding> {
  const { catalog } = deps.topology
  for (const vhost of selectVhosts(deps, query.vhost)) {
    if (query.queue !== undefined) {
      const queue = catalog.queue(vhost, query.queue)
      yield* queue ? catalog.bindingsTo(queue) : []
      continue
    }
    const sources = query.source === undefined ? catalog.exchanges(vhost).values() : [catalog.exchange(vhost, query.source)]
    for (const source of sources) yield* source ? catalog.bindingsFrom(source) : []
  }
}

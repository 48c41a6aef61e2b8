// SPDX-License-Identifier: Apache-2.0
// Serves exchanges.
import type { ApiRoute } from '#contract/http/route'
import { EXCHANGES } from '#contract/resource/exchanges'
import type { ItemOf } from '#contract/resource/resource'
import { AmqpError } from '../codec/amqp-error.ts'
import type { Exchange, ExchangeDeclaration } from '../topology/model.ts'
import { checkNotReserved, validateExchange } from '../topology/validation.ts'
import { type AdminDeps, checkField, selectVhosts } from './common-admin.ts'
import { declarationEffects, declarationJson, declarationOf, nameKey, policiesJson } from './declarations.ts'
import { unroutedEffects } from './deletion-effects.ts'
import { itemsOf, metaOf, scanPage } from './page.ts'
import { refuseChange, type TopologyPlan, topologyRoutes } from './topology-routes.ts'

type Item = ItemOf<typeof EXCHANGES>

const itemOf = (exchange: ExchangeDeclaration): Item => ({
  ...declarationJson(exchange),
  type: exchange.type,
  internal: exchange.isInternal,
})

const exchangeOf = (item: Item): ExchangeDeclaration => ({ ...declarationOf(item), type: item.type, isInternal: item.internal })

const show = (exchange: Exchange) => ({ ...itemOf(exchange), ...policiesJson(exchange) })

export const planExchange = (deps: AdminDeps, declaration: ExchangeDeclaration): TopologyPlan => ({
  effects: () => declarationEffects(deps, 'exchange', declaration),
  commit: async (precondition) => {
    await deps.topology.declareExchange(declaration, precondition)
    return declarationEffects(deps, 'exchange', declaration)
  },
})

export const planExchangeDeletion = (
  deps: AdminDeps,
  exchange: Exchange,
  ifUnused = false,
  together?: readonly Exchange[],
): TopologyPlan => ({
  effects: () => {
    checkNotReserved('exchange', exchange.name)
    if (ifUnused && deps.topology.catalog.hasBindingsFrom(exchange))
      throw new AmqpError('PRECONDITION_FAILED', `exchange '${exchange.name}' is in use`)
    return unroutedEffects(deps, exchange, together)
  },
  commit: (precondition) => deps.topology.deleteExchange(exchange.vhost, exchange.name, ifUnused, precondition),
})

export const exchangeRoutes = (deps: AdminDeps): readonly ApiRoute[] =>
  topologyRoutes<typeof EXCHANGES, Exchange>(deps, EXCHANGES, {
    all: () => [...deps.topology.catalog.allExchanges()].filter(({ uid }) => uid !== 0),
    read: ({ vhost, name }) => deps.topology.catalog.exchange(vhost, name),
    itemOf,
    show,
    list: async (query) => {
      const page = await scanPage(deps.share, namedExchanges(deps, query.vhost), query, (exchange) => nameKey(exchange, query))
      return { data: itemsOf(page).map(show), meta: metaOf(page) }
    },
    check: (item, { current, operation }) => {
      const declaration = exchangeOf(item)
      checkField('body.name', () => checkNotReserved('exchange', item.name))
      checkField('body.arguments', () => validateExchange(declaration))
      if (current !== undefined && operation === undefined) refuseChange(EXCHANGES, itemOf(declaration), itemOf(current))
      return itemOf(declaration)
    },
    plan: (item) => planExchange(deps, exchangeOf(item)),
    planDeletion: (exchange, { options }, pruned) => planExchangeDeletion(deps, exchange, options.ifUnused, pruned),
  })

export function* namedExchanges(deps: AdminDeps, only: string | undefined): Iterable<Exchange> {
  for (const vhost of selectVhosts(deps, only))
    for (const exchange of deps.topology.catalog.exchanges(vhost).values()) if (exchange.name !== '') yield exchange
}

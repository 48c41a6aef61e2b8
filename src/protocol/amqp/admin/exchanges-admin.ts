// SPDX-License-Identifier: Apache-2.0
// Admin routes that list, declare and delete exchanges.

import * as z from 'zod'
import type { Effect } from '#contract/change/effect'
import { EFFECTS } from '#contract/http/preview'
import { type ApiRoute, FLAG_PARAM, pageOf, tenantRoute } from '#contract/http/route'
import { AmqpError } from '../codec/amqp-error.ts'
import { tableFromJson } from '../codec/field-json.ts'
import { DELAYED_EXCHANGE_TYPE, type Exchange, ROUTING_TYPES } from '../topology/model.ts'
import { checkNotReserved, validateExchange } from '../topology/validation.ts'
import {
  type AdminDeps,
  CHANGE,
  checkField,
  DECLARATION,
  declarationEffects,
  declarationJson,
  NAME_PARAMS,
  NAME_QUERY,
  NEW_DECLARATION,
  nameKey,
  READ,
  selectVhosts,
  VHOST_QUERY,
} from './common-admin.ts'
import { unroutedEffects } from './deletion-effects.ts'
import { itemsOf, metaOf, scanPage } from './page.ts'

export const EXCHANGE_TYPES: readonly string[] = [...ROUTING_TYPES, DELAYED_EXCHANGE_TYPE]

const EXCHANGE = DECLARATION.extend({ type: z.string(), internal: z.boolean() }).meta({ id: 'AmqpExchange' })
const NEW_EXCHANGE = z
  .strictObject({ ...NEW_DECLARATION, type: z.enum(EXCHANGE_TYPES), internal: z.boolean().default(false) })
  .meta({ examples: [{ name: 'events', type: 'topic' }] })

export function exchangeRoutes(deps: AdminDeps): readonly ApiRoute[] {
  const { topology, share } = deps
  const path = '/amqp/exchanges'
  const one = { path: `${path}/{name}`, params: NAME_PARAMS }
  return [
    tenantRoute(
      { ...READ, path, summary: 'List exchanges, except the nameless default exchange', query: NAME_QUERY, reply: pageOf(EXCHANGE) },
      async ({ query }) => {
        const page = await scanPage(share, namedExchanges(deps, query.vhost), query, (exchange) => nameKey(exchange, query))
        return { data: itemsOf(page).map(exchangeJson), meta: metaOf(page) }
      },
    ),
    tenantRoute({ ...READ, ...one, summary: 'Show an exchange', query: VHOST_QUERY, reply: EXCHANGE }, async ({ params, query }) =>
      exchangeJson(topology.exchangeFor(query.vhost, params.name)),
    ),
    tenantRoute(
      {
        ...CHANGE,
        method: 'post',
        path,
        summary: 'Declare an exchange; succeeds if an equivalent one exists',
        query: VHOST_QUERY,
        body: NEW_EXCHANGE,
        reply: EXCHANGE.extend({ effects: EFFECTS.optional() }),
        risk: 'none',
      },
      async ({ query: { vhost }, body: { name, type, durable, autoDelete, internal, arguments: json } }) => {
        const table = checkField('body.arguments', () => tableFromJson(json))
        const declaration = { vhost, name, type, isDurable: durable, isAutoDelete: autoDelete, isInternal: internal, arguments: table }
        checkField('body.name', () => checkNotReserved('exchange', name))
        checkField('body.arguments', () => validateExchange(declaration))
        await topology.declareExchange(declaration)
        const exchange = topology.exchangeFor(vhost, name)
        return { ...exchangeJson(exchange), ...declarationEffects(exchange, table) }
      },
    ),
    tenantRoute(
      {
        ...CHANGE,
        ...one,
        method: 'delete',
        summary: 'Delete an exchange and its bindings',
        query: VHOST_QUERY.extend({ ifUnused: FLAG_PARAM.optional() }),
        risk: 'data-loss',
        preview: ({ params, query }) => previewDeletion(deps, topology.exchangeFor(query.vhost, params.name), query.ifUnused),
      },
      async ({ params, query: { vhost, ifUnused = false } }) => {
        const { name } = topology.exchangeFor(vhost, params.name)
        await topology.deleteExchange(vhost, name, ifUnused)
      },
    ),
  ]
}

function previewDeletion(deps: AdminDeps, exchange: Exchange, ifUnused = false): Promise<readonly Effect[]> {
  checkNotReserved('exchange', exchange.name)
  if (ifUnused && deps.topology.catalog.hasBindingsFrom(exchange))
    throw new AmqpError('PRECONDITION_FAILED', `exchange '${exchange.name}' is in use`)
  return unroutedEffects(deps, exchange.vhost, exchange)
}

export function* namedExchanges(deps: AdminDeps, only: string | undefined): Iterable<Exchange> {
  for (const vhost of selectVhosts(deps, only))
    for (const exchange of deps.topology.catalog.exchanges(vhost).values()) if (exchange.name !== '') yield exchange
}

const exchangeJson = (exchange: Exchange): z.input<typeof EXCHANGE> => ({
  ...declarationJson(exchange),
  type: exchange.type,
  internal: exchange.isInternal,
})

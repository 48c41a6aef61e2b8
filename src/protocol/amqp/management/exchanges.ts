// SPDX-License-Identifier: Apache-2.0
// Routes that list, show, declare and delete exchanges.
import * as z from 'zod'
import { planExchange, planExchangeDeletion } from '../admin/exchanges-admin.ts'
import { sortKey } from '../admin/page.ts'
import { exactTable } from '../codec/field-json.ts'
import type { Exchange } from '../topology/model.ts'
import { eachRow, list, type Row, show } from './listing.ts'
import { noContent, stored } from './reply.ts'
import { FIELD_TABLE, FLAG, type ManagementRequest, READ, type Route } from './route.ts'

const NEW_EXCHANGE = z.object({
  type: z.string().default('direct'),
  durable: FLAG.default(false),
  auto_delete: FLAG.default(false),
  internal: FLAG.default(false),
  arguments: FIELD_TABLE,
})

const ONE = { path: '/exchanges/:vhost/:name', role: 'operator' } as const

export const exchangeRoutes: readonly Route[] = [
  { ...READ, path: '/exchanges', handle: listExchanges },
  { ...READ, path: '/exchanges/:vhost', handle: listExchanges },
  { ...ONE, ...READ, handle: (request) => show(request, exchangeRow(request.exchange())) },
  { ...ONE, method: 'PUT', handle: declareExchange },
  {
    ...ONE,
    method: 'DELETE',
    handle: async (request) => {
      const exchange = request.exchange()
      request.caller.authorizer(exchange.vhost)?.require('configure', 'exchange', exchange.name)
      await planExchangeDeletion(request.deps, exchange, request.condition('unused')).commit()
      return noContent()
    },
  },
]

export function* exchangesIn({ deps }: ManagementRequest, vhosts: readonly string[]): Iterable<Exchange> {
  for (const vhost of vhosts) yield* deps.topology.catalog.exchanges(vhost).values()
}

function listExchanges(request: ManagementRequest): Promise<Response> {
  return list(request, {
    items: exchangesIn(request, request.vhosts()),
    isVisible: (exchange) => request.caller.sees(exchange),
    keyOf: ({ vhost, name }) => sortKey(vhost, name),
    nameOf: ({ name }) => name,
    rowsOf: eachRow(exchangeRow),
  })
}

async function declareExchange(request: ManagementRequest): Promise<Response> {
  const { topology } = request.deps
  const vhost = request.vhost()
  const name = request.exchangeName('name') && request.declaredName()
  const { type, durable, auto_delete: isAutoDelete, internal, arguments: table } = await request.body(NEW_EXCHANGE)
  request.caller.authorizer(vhost)?.requireDeclaration('exchange', name, table)
  const isNew = topology.catalog.exchange(vhost, name) === undefined
  await planExchange(request.deps, { vhost, name, type, isDurable: durable, isAutoDelete, isInternal: internal, arguments: table }).commit()
  return stored(isNew)
}

const exchangeRow = (exchange: Exchange): Row => ({
  name: exchange.name,
  vhost: exchange.vhost,
  type: exchange.type,
  durable: exchange.isDurable,
  auto_delete: exchange.isAutoDelete,
  internal: exchange.isInternal,
  arguments: exactTable(exchange.arguments),
  policy: exchange.applied?.policy?.name,
})

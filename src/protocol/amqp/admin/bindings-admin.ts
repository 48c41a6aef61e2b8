// SPDX-License-Identifier: Apache-2.0
// Admin routes that list, create and delete bindings.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type ApiRoute, pageOf, tenantRoute } from '#contract/http/route'
import { tableFromJson, tableToJson } from '../codec/field-json.ts'
import { areTablesEquivalent } from '../codec/field-table.ts'
import type { Binding, BindingDeclaration } from '../topology/model.ts'
import {
  type AdminDeps,
  CHANGE,
  checkField,
  LIST_QUERY,
  NAME,
  READ,
  SHORT_STRING,
  selectVhosts,
  TABLE,
  VHOST_QUERY,
} from './common-admin.ts'
import { unroutedEffects } from './deletion-effects.ts'
import { itemsOf, metaOf, scanPage, sortKey } from './page.ts'

export const DESTINATION_TYPE = z.enum(['queue', 'exchange'])

const BINDING = z
  .object({
    vhost: z.string(),
    source: z.string(),
    destination: z.string(),
    destinationType: DESTINATION_TYPE,
    routingKey: z.string(),
    arguments: TABLE,
  })
  .meta({ id: 'AmqpBinding' })

const BODY = z
  .strictObject({
    source: NAME,
    destination: NAME,
    destinationType: DESTINATION_TYPE.default('queue'),
    routingKey: SHORT_STRING.default(''),
    arguments: TABLE.default({}),
  })
  .meta({ examples: [{ source: 'amq.direct', destination: 'orders', routingKey: 'new' }] })

const QUERY = LIST_QUERY.extend({
  source: z.string().optional().describe('Only bindings from this exchange.'),
  queue: z.string().optional().describe('Only bindings to this queue.'),
})

export function bindingRoutes(deps: AdminDeps): readonly ApiRoute[] {
  const path = '/amqp/bindings'
  const change = { ...CHANGE, method: 'post', query: VHOST_QUERY, body: BODY } as const
  return [
    tenantRoute({ ...READ, path, summary: 'List bindings', query: QUERY, reply: pageOf(BINDING) }, async ({ query }) => {
      const page = await scanPage(deps.share, selectBindings(deps, query), query, ({ source, destination, routingKey, key }) =>
        (query.source ?? source.name) === source.name ? sortKey(source.vhost, source.name, destination.name, routingKey, key) : undefined,
      )
      return { data: itemsOf(page).map(bindingJson), meta: metaOf(page) }
    }),
    tenantRoute({ ...change, path, summary: 'Bind a queue or an exchange to an exchange', risk: 'none' }, ({ query, body }) =>
      deps.topology.bind(declarationOf(query.vhost, body), undefined),
    ),
    tenantRoute(
      {
        ...change,
        path: `${path}/delete`,
        summary: 'Delete a binding',
        risk: 'data-loss',
        preview: async ({ query, body }) =>
          await unroutedEffects(deps, query.vhost, await findBinding(deps, declarationOf(query.vhost, body))),
      },
      ({ query, body }) => unbind(deps, declarationOf(query.vhost, body)),
    ),
  ]
}

/** The bindings to `queue` if it is given, or else from `source`, or else all. */
export function* selectBindings(deps: AdminDeps, query: Omit<z.output<typeof QUERY>, 'limit'>): Iterable<Binding> {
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

/** JSON loses the wire types of arguments, so the binding is found by the arguments that the list shows. */
async function findBinding({ topology, share }: AdminDeps, wanted: BindingDeclaration): Promise<Binding> {
  const destination = topology.catalog.find(wanted.destinationKind, wanted.vhost, wanted.destination)
  const found: Binding[] = []
  await share.each(destination ? topology.catalog.bindingsTo(destination) : [], (binding) => {
    if (binding.source.name !== wanted.source || binding.routingKey !== wanted.routingKey) return
    if (areTablesEquivalent(tableFromJson(tableToJson(binding.arguments)), wanted.arguments)) found.push(binding)
  })
  const [binding] = found
  if (binding === undefined)
    throw new PlatformError(
      ERROR_CODES.notFound,
      `'${wanted.destination}' has no binding from '${wanted.source}' with this routing key and these arguments`,
    )
  return binding
}

async function unbind(deps: AdminDeps, wanted: BindingDeclaration): Promise<void> {
  const binding = await findBinding(deps, wanted)
  await deps.topology.unbind({ ...wanted, arguments: binding.arguments }, undefined)
}

const declarationOf = (vhost: string, { destinationType, ...body }: z.output<typeof BODY>): BindingDeclaration => ({
  ...body,
  vhost,
  destinationKind: destinationType,
  arguments: checkField('body.arguments', () => tableFromJson(body.arguments)),
})

const bindingJson = ({ source, destination, routingKey, arguments: table }: Binding): z.input<typeof BINDING> => ({
  vhost: source.vhost,
  source: source.name,
  destination: destination.name,
  destinationType: destination.kind,
  routingKey,
  arguments: tableToJson(table),
})

// SPDX-License-Identifier: Apache-2.0
// Routes that list, create and delete bindings. A binding is named by its two ends and a properties key, which encodes the routing key
// and a hash of the arguments. Every queue also has an implicit binding from the default exchange.
import * as z from 'zod'
import { percentDecoded } from '#base/text/percent-decoded'
import { SHORT_STRING } from '#contract/resource/amqp-fields'
import { bindingDeclarationOf, planBinding, planUnbinding } from '../admin/bindings-admin.ts'
import { sortKey } from '../admin/page.ts'
import { exactTable } from '../codec/field-json.ts'
import { EMPTY_TABLE } from '../codec/field-table.ts'
import { canonicalTable } from '../topology/canonical-field.ts'
import type { Binding, BindingDeclaration, Exchange, Queue } from '../topology/model.ts'
import { exchangesIn } from './exchanges.ts'
import { eachRow, list, type Row, show } from './listing.ts'
import { created, noContent, notFound } from './reply.ts'
import { FIELD_TABLE, type ManagementRequest, READ, type Route } from './route.ts'

/** An implicit binding has no row. */
type Listed = Pick<Binding, 'source' | 'destination' | 'routingKey' | 'arguments'> & { readonly key?: string }

const HASH_BYTES = 9
const NEW_BINDING = z.object({ routing_key: SHORT_STRING.nullish(), arguments: FIELD_TABLE })
const BETWEEN = '/bindings/:vhost/e/:source/:kind{[qe]}/:destination'

const listRoute = (path: string, select: (request: ManagementRequest) => Iterable<Listed>): Route => ({
  ...READ,
  path,
  handle: (request) =>
    list(request, {
      items: select(request),
      isVisible: (binding) => isVisible(request, binding),
      keyOf: ({ source, destination, routingKey, key = '' }) => sortKey(source.vhost, source.name, destination.name, routingKey, key),
      rowsOf: eachRow((binding) => bindingRow(request, binding)),
    }),
})

export const bindingRoutes: readonly Route[] = [
  listRoute('/bindings', allBindings),
  listRoute('/bindings/:vhost', allBindings),
  listRoute('/queues/:vhost/:name/bindings', (request) => bindingsTo(request, 'queue', request.param('name'))),
  listRoute('/exchanges/:vhost/:name/bindings/destination', (request) => bindingsTo(request, 'exchange', request.exchangeName('name'))),
  listRoute('/exchanges/:vhost/:name/bindings/source', (request) =>
    bindingsFrom(request, request.deps.topology.catalog.exchange(request.vhost(), request.exchangeName('name'))),
  ),
  listRoute(BETWEEN, bindingsBetween),
  { method: 'POST', role: 'operator', path: BETWEEN, handle: bind },
  { ...READ, path: `${BETWEEN}/:key`, handle: async (request) => show(request, bindingRow(request, await findBinding(request))) },
  {
    method: 'DELETE',
    role: 'operator',
    path: `${BETWEEN}/:key`,
    handle: async (request) => {
      const binding = bindingDeclarationOf(await findBinding(request))
      request.caller.authorizer(binding.vhost)?.requireBinding(binding, request.deps.topology.catalog)
      await planUnbinding(request.deps, binding, request.caller.connection).commit()
      return noContent()
    },
  },
]

async function bind(request: ManagementRequest): Promise<Response> {
  const ends = endsOf(request)
  const body = await request.body(NEW_BINDING)
  const binding = { ...ends, routingKey: body.routing_key ?? '', arguments: body.arguments }
  request.caller.authorizer(binding.vhost)?.requireBinding(binding, request.deps.topology.catalog)
  await planBinding(request.deps, binding, request.caller.connection).commit()
  return created({ location: [binding.destination, propertiesKey(request, binding)].map(encodeURIComponent).join('/') })
}

function endsOf(request: ManagementRequest): Omit<BindingDeclaration, 'routingKey' | 'arguments'> {
  const common = { vhost: request.vhost(), source: request.exchangeName('source') }
  return request.param('kind') === 'q'
    ? { ...common, destinationKind: 'queue', destination: request.param('destination') }
    : { ...common, destinationKind: 'exchange', destination: request.exchangeName('destination') }
}

function* allBindings(request: ManagementRequest): Iterable<Listed> {
  for (const source of exchangesIn(request, request.vhosts())) yield* bindingsFrom(request, source)
}

function* bindingsFrom(request: ManagementRequest, source: Exchange | undefined): Iterable<Listed> {
  const { catalog } = request.deps.topology
  if (source === undefined) return
  if (source.name !== '') yield* catalog.bindingsFrom(source)
  else for (const queue of catalog.queues(source.vhost).values()) yield implicitBinding(request, queue)
}

function* bindingsTo(request: ManagementRequest, kind: 'queue' | 'exchange', name: string): Iterable<Listed> {
  const { catalog } = request.deps.topology
  const destination = catalog.find(kind, request.vhost(), name)
  if (destination?.kind === 'queue') yield implicitBinding(request, destination)
  if (destination !== undefined) yield* catalog.bindingsTo(destination)
}

function* bindingsBetween(request: ManagementRequest): Iterable<Listed> {
  const { source, destinationKind, destination } = endsOf(request)
  for (const binding of bindingsTo(request, destinationKind, destination)) if (binding.source.name === source) yield binding
}

const implicitBinding = ({ deps }: ManagementRequest, queue: Queue): Listed => ({
  source: deps.topology.exchangeFor(queue.vhost, ''),
  destination: queue,
  routingKey: queue.name,
  arguments: EMPTY_TABLE,
})

const isVisible = ({ caller }: ManagementRequest, binding: Listed): boolean =>
  caller.sees(binding.destination) && caller.seesBinding(bindingDeclarationOf(binding))

/** Decodes the key instead of comparing it, because users type routing keys such as 'a.*' unescaped. */
async function findBinding(request: ManagementRequest): Promise<Listed> {
  const [key = '', hash = ''] = request.param('key').split('~')
  const routingKey = percentDecoded(key.replaceAll('+', ' '))
  const found: Listed[] = []
  await request.deps.share.each(bindingsBetween(request), (binding) => {
    if (binding.routingKey === routingKey && argumentsHash(request, binding) === hash && isVisible(request, binding)) found.push(binding)
  })
  const [binding] = found
  if (binding === undefined) throw notFound(`there is no binding with the properties key '${request.param('key')}' between these two`)
  return binding
}

const argumentsHash = ({ deps }: ManagementRequest, { arguments: table }: Pick<Listed, 'arguments'>): string =>
  table.size === 0 ? '' : deps.ports.hashing.hash('sha256', Buffer.from(canonicalTable(table))).toString('base64url', 0, HASH_BYTES)

function propertiesKey(request: ManagementRequest, binding: Pick<Listed, 'routingKey' | 'arguments'>): string {
  const escaped = (character: string): string => `%${character.charCodeAt(0).toString(16).toUpperCase()}`
  // Form encoding. The dots of '.' and '..' are escaped too, since a URL cannot have such a segment.
  const key = encodeURIComponent(binding.routingKey)
    .replace(/^\.\.?$/.test(binding.routingKey) ? /\./g : /[!'()*~]/g, escaped)
    .replaceAll('%20', '+')
  const hash = argumentsHash(request, binding)
  return hash === '' ? key || '~' : `${key}~${hash}`
}

const bindingRow = (request: ManagementRequest, binding: Listed): Row => ({
  source: binding.source.name,
  vhost: binding.source.vhost,
  destination: binding.destination.name,
  destination_type: binding.destination.kind,
  routing_key: binding.routingKey,
  arguments: exactTable(binding.arguments),
  properties_key: propertiesKey(request, binding),
})

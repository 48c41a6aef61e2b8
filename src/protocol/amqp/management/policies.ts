// SPDX-License-Identifier: Apache-2.0
// Routes that list, show, set and delete policies and operator policies.
import * as z from 'zod'
import { sortKey } from '../admin/page.ts'
import { planPolicy, planPolicyDeletion } from '../admin/policies-admin.ts'
import type { Authorizer } from '../channel/authorizer.ts'
import { tableFromJson } from '../codec/field-json.ts'
import type { Policies } from '../topology/policies.ts'
import { APPLY_TO, type Policy } from '../topology/policy-model.ts'
import type { Topology } from '../topology/topology.ts'
import type { Requirement } from './caller.ts'
import { eachRow, list, type Row, show } from './listing.ts'
import { noContent, notFound, stored } from './reply.ts'
import { INTEGER, JSON_TABLE, type ManagementRequest, READ, type Route } from './route.ts'

/** RabbitMQ lists policies by priority, which may be negative, and sort keys take no negative numbers. */
const PRIORITY_OFFSET = 2 ** 31

const SCOPE = z.enum([...APPLY_TO, '']).nullish()

/** Ignoring another spelling of `apply-to` would apply the policy, and its limits, to everything. */
const POLICY = z
  .object({
    pattern: z.string(),
    definition: JSON_TABLE,
    'apply-to': SCOPE,
    apply_to: SCOPE,
    applyTo: SCOPE,
    priority: INTEGER.nullish(),
  })
  .transform(({ apply_to, applyTo, ...policy }) => ({ ...policy, 'apply-to': policy['apply-to'] ?? apply_to ?? applyTo }))

export const policyRoutes: readonly Route[] = [
  ...routesOf('/policies', (topology) => topology.policies, { role: 'operator', tag: 'policymaker' }),
  ...routesOf('/operator-policies', (topology) => topology.operatorPolicies, { role: 'operator', tag: 'administrator' }),
]

function routesOf(path: string, select: (topology: Topology) => Policies, requirement: Requirement): readonly Route[] {
  const one = { ...requirement, path: `${path}/:vhost/:name` }
  const missing = (request: ManagementRequest) => notFound(`there is no policy '${request.param('name')}'`)
  return [
    {
      ...READ,
      tag: 'management',
      path: `${path}/:vhost?`,
      handle: (request) =>
        list(request, {
          items: request.vhosts().flatMap((vhost) => select(request.deps.topology).list(vhost)),
          keyOf: ({ priority, vhost, name }) => sortKey(Math.max(0, priority + PRIORITY_OFFSET), vhost, name),
          nameOf: ({ name }) => name,
          rowsOf: eachRow(policyRow),
        }),
    },
    {
      ...one,
      ...READ,
      handle: (request) => {
        const policy = select(request.deps.topology).get(request.vhost(), request.param('name'))
        if (policy === undefined) throw missing(request)
        return show(request, policyRow(policy))
      },
    },
    { ...one, method: 'PUT', handle: (request) => putPolicy(request, select(request.deps.topology)) },
    {
      ...one,
      method: 'DELETE',
      handle: async (request) => {
        const policies = select(request.deps.topology)
        const policy = policies.get(request.vhost(), request.param('name'))
        if (policy === undefined || !(await planPolicyDeletion(request.deps, policies, policy).commit())) throw missing(request)
        return noContent()
      },
    },
  ]
}

async function putPolicy(request: ManagementRequest, policies: Policies): Promise<Response> {
  const { caller } = request
  const vhost = request.vhost()
  const { pattern, definition, 'apply-to': applyTo, priority } = await request.body(POLICY)
  // An administrator could give itself any permission.
  const authorizer = caller.meets({ role: 'operator', tag: 'administrator' }) ? undefined : caller.authorizer(vhost)
  const isDeadLetterKeyDenied = authorizer && authorizeTargets(authorizer, definition)
  const declaration = { vhost, name: request.param('name'), pattern, applyTo: applyTo || 'all', priority: priority ?? 0, definition }
  return stored(await planPolicy(request.deps, policies, { ...declaration, isDeadLetterKeyDenied }).commit())
}

/** A policy must not send messages where its author could not. Returns `isDeadLetterKeyDenied`. */
function authorizeTargets(authorizer: Authorizer, definition: Readonly<Record<string, unknown>>): boolean {
  const { 'dead-letter-exchange': exchange, 'dead-letter-routing-key': key, 'alternate-exchange': alternate } = definition
  for (const target of [exchange, alternate]) if (typeof target === 'string') authorizer.require('write', 'exchange', target)
  return authorizer.isDeadLetterKeyDenied(tableFromJson({ 'x-dead-letter-exchange': exchange, 'x-dead-letter-routing-key': key }), true)
}

const policyRow = ({ vhost, name, pattern, applyTo, definition, priority }: Policy): Row => ({
  vhost,
  name,
  pattern,
  'apply-to': applyTo,
  definition,
  priority,
})

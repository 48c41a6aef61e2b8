// SPDX-License-Identifier: Apache-2.0
// Admin routes that list, set and delete policies and operator policies.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '#contract/change/effect'
import { type ApiRoute, FLAG_PARAM, pageOf, tenantRoute } from '#contract/http/route'
import type { Policies } from '../topology/policies.ts'
import { hasEffect } from '../topology/policy-keys.ts'
import { APPLY_TO, KIND_NAMES, type Policy, type PolicyDeclaration } from '../topology/policy-model.ts'
import type { PolicyRow } from '../topology/rows.ts'
import { checkLabel } from '../topology/validation.ts'
import { type AdminDeps, CHANGE, checkField, LIST_QUERY, NAME_PARAMS, READ, TABLE, VHOST_QUERY } from './common-admin.ts'
import { itemsOf, metaOf, scanPage, sortKey } from './page.ts'
import { policyEffects } from './policy-effects.ts'

const ONE_QUERY = VHOST_QUERY.extend({ operator: FLAG_PARAM.optional().describe('The operator policy of this name.') })

const BODY = z.strictObject({
  pattern: z.string().describe('A regular expression that is searched for in the names.'),
  applyTo: z.enum(APPLY_TO).default('all'),
  priority: z.int32().default(0).describe('Of the matching policies, only the one with the highest priority applies.'),
  definition: TABLE.describe("RabbitMQ's policy keys, such as `max-length`, and `archive`."),
})

const POLICY = z
  .object({
    vhost: z.string(),
    name: z.string(),
    operator: z.boolean().describe('An operator policy applies in addition, and caps the limits.'),
    pattern: z.string(),
    applyTo: z.enum(APPLY_TO),
    priority: z.number(),
    definition: TABLE,
  })
  .meta({ id: 'AmqpPolicy' })

export function policyRoutes(deps: AdminDeps): readonly ApiRoute[] {
  const { topology, share } = deps
  const path = '/amqp/policies'
  const one = { path: `${path}/{name}`, params: NAME_PARAMS, query: ONE_QUERY }
  const policiesOf = (isOperator = false): Policies => (isOperator ? topology.operatorPolicies : topology.policies)
  return [
    tenantRoute(
      { ...READ, path, summary: 'List policies and operator policies', query: LIST_QUERY, reply: pageOf(POLICY) },
      async ({ query }) => {
        const page = await scanPage(share, topology.catalog.allPolicies(), query, ({ vhost, name, kind }) =>
          (query.vhost ?? vhost) === vhost ? sortKey(vhost, name, kind) : undefined,
        )
        return { data: itemsOf(page).map(policyJson), meta: metaOf(page) }
      },
    ),
    tenantRoute({ ...READ, ...one, summary: 'Show a policy', reply: POLICY }, async ({ params, query }) =>
      policyJson(find(policiesOf(query.operator), query.vhost, params.name)),
    ),
    tenantRoute(
      {
        ...CHANGE,
        ...one,
        method: 'put',
        summary: 'Create or replace a policy; it applies to existing queues and exchanges at once',
        body: BODY.meta({ examples: [{ pattern: '^orders\\.', applyTo: 'queues', definition: { 'max-length': 100_000 } }] }),
        reply: POLICY,
        risk: 'data-loss',
        preview: async ({ params: { name }, query: { vhost, operator }, body }) => [
          ...(await policyEffects(deps, vhost, { added: [rowOf(policiesOf(operator), { vhost, name, ...body })] })),
          ...inertKeysOf(body.definition),
        ],
      },
      async ({ params: { name }, query: { vhost, operator }, body }) => {
        const policies = policiesOf(operator)
        await policies.putRows([rowOf(policies, { vhost, name, ...body })])
        return policyJson(find(policies, vhost, name))
      },
    ),
    tenantRoute(
      {
        ...CHANGE,
        ...one,
        method: 'delete',
        summary: 'Delete a policy',
        risk: 'data-loss',
        preview: ({ params: { name }, query: { vhost, operator } }) =>
          policyEffects(deps, vhost, { deleted: [find(policiesOf(operator), vhost, name)] }),
      },
      async ({ params: { name }, query: { vhost, operator } }) => {
        if (!(await policiesOf(operator).delete(vhost, name))) throw missing(policiesOf(operator), vhost, name)
      },
    ),
  ]
}

function rowOf(policies: Policies, declaration: PolicyDeclaration): PolicyRow {
  checkField('path.name', () => checkLabel('policy name', declaration.name))
  return checkField('body', () => policies.rowOf(declaration, false))
}

const inertKeysOf = (definition: PolicyDeclaration['definition']): readonly Effect[] =>
  Object.keys(definition)
    .filter((key) => !hasEffect(key))
    .map((key) => ({ kind: 'no-effect', message: `the policy key '${key}' tunes RabbitMQ, and has no effect here` }))

function find(policies: Policies, vhost: string, name: string): Policy {
  const policy = policies.get(vhost, name)
  if (policy === undefined) throw missing(policies, vhost, name)
  return policy
}

const missing = ({ kind }: Policies, vhost: string, name: string): PlatformError =>
  new PlatformError(ERROR_CODES.notFound, `there is no ${KIND_NAMES[kind]} '${name}' in vhost '${vhost}'`)

const policyJson = ({ kind, vhost, name, pattern, applyTo, priority, definition }: Policy): z.input<typeof POLICY> => ({
  vhost,
  name,
  operator: kind === 'operatorPolicy',
  pattern,
  applyTo,
  priority,
  definition,
})

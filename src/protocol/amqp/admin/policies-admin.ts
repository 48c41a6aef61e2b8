// SPDX-License-Identifier: Apache-2.0
// Serves policies and operator policies.
import type { Effect } from '#contract/change/effect'
import type { ApiRoute } from '#contract/http/route'
import { POLICIES } from '#contract/resource/policies'
import type { ItemOf } from '#contract/resource/resource'
import { argumentsToJson } from '../codec/typed-json.ts'
import { checkPattern, type Policies, policyRowOf } from '../topology/policies.ts'
import { StoredPolicy } from '../topology/policy-index.ts'
import { hasEffect, isKnownKey } from '../topology/policy-keys.ts'
import type { Policy, PolicyDeclaration } from '../topology/policy-model.ts'
import { loadTable } from '../topology/rows.ts'
import type { Precondition } from '../topology/store.ts'
import { checkLabel } from '../topology/validation.ts'
import { type AdminDeps, checkField } from './common-admin.ts'
import { missingExchangeEffects } from './declarations.ts'
import { itemsOf, metaOf, scanPage, sortKey } from './page.ts'
import { policyEffects } from './policy-effects.ts'
import { type TopologyPlan, topologyRoutes } from './topology-routes.ts'

const itemOf = ({ kind, vhost, name, pattern, applyTo, priority, table, isDeadLetterKeyDenied }: Policy): ItemOf<typeof POLICIES> => ({
  vhost,
  operator: kind === 'operatorPolicy',
  name,
  pattern,
  applyTo,
  priority,
  definition: argumentsToJson(table),
  ...((table.size === 0 || ![...table.keys()].every(isKnownKey)) && { keepUnknownKeys: true }),
  ...(isDeadLetterKeyDenied && { deadLetterKeyDenied: true }),
})

const declarationOf = (item: ItemOf<typeof POLICIES>): PolicyDeclaration => ({ ...item, isDeadLetterKeyDenied: item.deadLetterKeyDenied })

/** `commit` resolves with whether the policy is new. */
export function planPolicy(deps: AdminDeps, policies: Policies, declaration: PolicyDeclaration, keepsUnknownKeys = false) {
  const row = policies.rowOf(declaration, keepsUnknownKeys)
  return {
    effects: async (): Promise<readonly Effect[]> => [
      ...(await policyEffects(deps, row.vhost, { added: [row] })),
      ...missingExchangeEffects(deps, row.vhost, loadTable(row.definition), 'policy'),
      ...Object.keys(declaration.definition)
        .filter((key) => !hasEffect(key))
        .map((key): Effect => ({ kind: 'no-effect', message: `the policy key '${key}' tunes RabbitMQ, and has no effect here` })),
    ],
    commit: (precondition?: Precondition) => policies.put(declaration, keepsUnknownKeys, precondition),
  }
}

export const planPolicyDeletion = (deps: AdminDeps, policies: Policies, policy: Policy): TopologyPlan => ({
  effects: () => policyEffects(deps, policy.vhost, { deleted: [policy] }),
  commit: (precondition) => policies.delete(policy.vhost, policy.name, precondition),
})

export function policyRoutes(deps: AdminDeps): readonly ApiRoute[] {
  const { topology, share } = deps
  const policiesOf = (isOperator: boolean): Policies => (isOperator ? topology.operatorPolicies : topology.policies)
  return topologyRoutes<typeof POLICIES, Policy>(deps, POLICIES, {
    all: () => topology.catalog.allPolicies(),
    read: ({ vhost, operator, name }) => policiesOf(operator).get(vhost, name),
    itemOf,
    list: async (query) => {
      const page = await scanPage(share, topology.catalog.allPolicies(), query, ({ vhost, name, kind }) =>
        (query.vhost ?? vhost) === vhost ? sortKey(vhost, name, kind) : undefined,
      )
      return { data: itemsOf(page).map(itemOf), meta: metaOf(page) }
    },
    check: (item) => {
      const { kind } = policiesOf(item.operator)
      checkField('body.name', () => checkLabel('policy name', item.name))
      checkField('body.pattern', () => checkPattern(item.pattern))
      return itemOf(
        new StoredPolicy(checkField('body.definition', () => policyRowOf(kind, declarationOf(item), item.keepUnknownKeys === true))),
      )
    },
    plan: (item) => checkField('body', () => planPolicy(deps, policiesOf(item.operator), declarationOf(item), item.keepUnknownKeys)),
    planDeletion: (policy) => planPolicyDeletion(deps, policiesOf(policy.kind === 'operatorPolicy'), policy),
  })
}

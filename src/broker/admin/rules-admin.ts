// SPDX-License-Identifier: Apache-2.0
// Serves ACL rules. A change is answered once it applies to the clients of all brokers.
import { readRule } from '#base/config/security-table'
import { type ApiRoute, firstOf, invalidField, RequestProblem } from '#contract/http/route'
import { ACL_RULES } from '#contract/resource/acl-rules'
import { type ItemPlan, type Row, tableStore } from '#contract/resource/binding'
import type { ItemOf } from '#contract/resource/resource'
import { resourceRoutes } from '#contract/resource/resource-routes'
import type { AccessPreviews } from '../security/access-previews.ts'
import { byEvaluationOrder, type ManagedSecurity, type StoredRule } from '../security/managed-security.ts'
import type { Security } from '../security/security.ts'

const itemOf = ([name, { order, table }]: Row<StoredRule>) => ({ name, order, ...table }) as ItemOf<typeof ACL_RULES>

const show = (row: Row<StoredRule>) => ({ ...itemOf(row), source: 'cluster' as const })

/** `fileRules` are read-only here. */
export function ruleRoutes(
  managed: ManagedSecurity,
  security: Pick<Security, 'unmatchableUser'>,
  fileRules: () => readonly object[],
  previews: AccessPreviews,
): readonly ApiRoute[] {
  const store = tableStore(managed.rules, ({ name }: { readonly name: string }) => name)
  const plan = (name: string, rule: StoredRule | undefined): ItemPlan<Row<StoredRule>> => {
    previews.requireAclDefault(name, rule)
    return { effects: () => previews.setRule(name, rule), commit: store.writing(name, rule) }
  }
  return resourceRoutes(ACL_RULES, {
    ...store,
    itemOf,
    show,
    list: ({ limit }) => {
      const ofFile = fileRules().map((rule) => ({ source: 'file' as const, ...rule }))
      return firstOf([...[...store.all()].sort(byEvaluationOrder).map(show), ...ofFile], limit, (rule) => rule)
    },
    check: (item) => {
      const { name: _, order: __, ...table } = item
      const reading = readRule(table)
      if (reading.kind === 'read') return item
      throw new RequestProblem(reading.problems.map(({ key, text }) => ({ field: key === '' ? 'body' : `body.${key}`, message: text })))
    },
    plan: ({ name, order, ...table }) => {
      const problem = table.users?.map((user) => security.unmatchableUser(user)).find(Boolean)
      if (problem !== undefined) throw invalidField('body.users', problem)
      return plan(name, { order, table })
    },
    planDeletion: ([name]) => plan(name, undefined),
    afterWrite: () => managed.applyEverywhere(),
  })
}

// SPDX-License-Identifier: Apache-2.0
// Serves ACL rules. A change is answered once it applies to the clients of all brokers.
import { slicesOf } from '#base/collection/slices'
import { readRule } from '#base/config/security-table'
import type { Effect } from '#contract/change/effect'
import { KV_LIMITS } from '#contract/client/kv-client'
import { type ApiRoute, firstOf, invalidField, RequestProblem } from '#contract/http/route'
import { ACL_RULES } from '#contract/resource/acl-rules'
import { type ItemPlan, type Precondition, type Row, StaleItem, tableStore } from '#contract/resource/binding'
import type { ItemOf } from '#contract/resource/resource'
import { resourceRoutes } from '#contract/resource/resource-routes'
import type { AccessPreviews } from '../security/access-previews.ts'
import { byEvaluationOrder, type ManagedSecurity, type StoredRule } from '../security/managed-security.ts'
import type { Security } from '../security/security.ts'

type Rule = ItemOf<typeof ACL_RULES>

/** Each takes a compare and a write, and a commit also writes and reads the table's head. */
const RULES_PER_COMMIT = (KV_LIMITS.transactionPartsMax - 2) / 2

const IN_SEVERAL_COMMITS: Effect = {
  kind: 'notice',
  message: `more than ${RULES_PER_COMMIT} ACL rules change, so brokers may apply a mix of old and new rules for a moment`,
}

const itemOf = ([name, { order, table }]: Row<StoredRule>) => ({ name, order, ...table }) as Rule

const show = (row: Row<StoredRule>) => ({ ...itemOf(row), source: 'cluster' as const })

/** `fileRules` are read-only here. */
export function ruleRoutes(
  managed: ManagedSecurity,
  security: Pick<Security, 'unmatchableUser'>,
  fileRules: () => readonly object[],
  previews: AccessPreviews,
): readonly ApiRoute[] {
  const store = tableStore(managed.rules, ({ name }: { readonly name: string }) => name)
  const ruleOf = ({ name: _, order, ...table }: Rule): StoredRule => {
    const problem = table.users?.map((user) => security.unmatchableUser(user)).find(Boolean)
    if (problem !== undefined) throw invalidField('body.users', problem)
    return { order, table }
  }
  const plan = (name: string, rule: StoredRule | undefined): ItemPlan<Row<StoredRule>> => ({
    effects: previews.planRules(new Map([[name, rule]])),
    commit: store.writing(name, rule),
  })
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
    plan: (item) => plan(item.name, ruleOf(item)),
    planDeletion: ([name]) => plan(name, undefined),
    planAll: (edits) => {
      const changes = edits.map(({ item, current, precondition }) => ({
        name: item?.name ?? current?.[0] ?? '',
        rule: item && ruleOf(item),
        precondition,
      }))
      const effects = previews.planRules(new Map(changes.map(({ name, rule }) => [name, rule])))
      const isAtomic = changes.length <= RULES_PER_COMMIT || edits.every(({ current }) => current === undefined)
      return {
        effects: async () => [...(await effects()), ...(isAtomic ? [] : [IN_SEVERAL_COMMITS])],
        commit: () => commitAll(managed.rules, changes),
      }
    },
    afterWrite: () => managed.applyEverywhere(),
  })
}

interface RuleChange {
  readonly name: string
  readonly rule: StoredRule | undefined
  readonly precondition: Precondition<Row<StoredRule>>
}

/** New rules that are added in evaluation order give every request its old or its final verdict. Deletions come last. */
async function commitAll(rules: ManagedSecurity['rules'], changes: readonly RuleChange[]): Promise<void> {
  const ordered = changes.toSorted((a, b) =>
    a.rule === undefined || b.rule === undefined
      ? Number(a.rule === undefined) - Number(b.rule === undefined)
      : byEvaluationOrder([a.name, a.rule], [b.name, b.rule]),
  )
  for (const slice of slicesOf(ordered, RULES_PER_COMMIT)) {
    for (const { name, precondition } of slice) {
      const stored = rules.entries.get(name)
      precondition(stored && [name, stored])
    }
    const expected = new Map(slice.map(({ name }) => [name, rules.revisionOf(name)]))
    if (!(await rules.commitIf(expected, new Map(slice.map(({ name, rule }) => [name, rule])))))
      throw new StaleItem(ACL_RULES, { name: slice.map(({ name }) => name).join("' or '") })
  }
}

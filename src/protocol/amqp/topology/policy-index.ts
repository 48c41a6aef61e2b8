// SPDX-License-Identifier: Apache-2.0
// Finds the policies that apply to a name. Patterns are indexed by their literal prefix, so a name is tested only against those that can
// match it.
import { NamePattern } from '#base/text/name-pattern'
import { tableToJson } from '../codec/field-json.ts'
import type { FieldTable } from '../codec/field-table.ts'
import { MultiMap } from './multi-map.ts'
import { type PolicyTarget, targetsOf } from './policy-keys.ts'
import type { AppliedPolicies, ApplyTo, Policy, PolicyKind } from './policy-model.ts'
import { loadTable, type PolicyRow } from './rows.ts'

/** Plain and escaped characters after '^', without one that a quantifier may remove. */
const LITERAL_START = /^\^((?:(?:[\w:/@ -]|\\[.:/-])(?![*?{]))*)/

export class StoredPolicy implements Policy {
  readonly kind: PolicyKind
  readonly vhost: string
  readonly name: string
  readonly pattern: string
  readonly applyTo: ApplyTo
  readonly priority: number
  readonly table: FieldTable
  readonly definition: Readonly<Record<string, unknown>>
  readonly isDeadLetterKeyDenied: boolean | undefined
  readonly targets: readonly PolicyTarget[]
  /** Every matching name starts with this. */
  readonly prefix: string
  #names: NamePattern | undefined

  constructor(row: PolicyRow) {
    this.kind = row.kind
    this.vhost = row.vhost
    this.name = row.name
    this.pattern = row.pattern
    this.applyTo = row.applyTo
    this.priority = row.priority
    this.table = loadTable(row.definition)
    this.definition = tableToJson(this.table)
    this.isDeadLetterKeyDenied = row.isDeadLetterKeyDenied
    this.targets = targetsOf(row.applyTo, this.table)
    this.prefix = row.pattern.includes('|') ? '' : (LITERAL_START.exec(row.pattern)?.[1]?.replaceAll('\\', '') ?? '')
  }

  appliesTo(target: PolicyTarget, name: string): boolean {
    if (!this.targets.includes(target)) return false
    this.#names ??= new NamePattern(this.pattern)
    return this.#names.matches(name)
  }
}

export const isSupportedPattern = (pattern: string): boolean => new NamePattern(pattern).unsupported.length === 0

export class PolicyIndex {
  readonly #byPrefix = new MultiMap<string, StoredPolicy>()
  /** The lengths of all prefixes that were ever added. */
  readonly #lengths = new Set<number>()

  add(policy: StoredPolicy): void {
    this.#byPrefix.add(policy.prefix, policy)
    this.#lengths.add(policy.prefix.length)
  }

  delete(policy: StoredPolicy): void {
    this.#byPrefix.delete(policy.prefix, policy)
  }

  /** The applicable policy with the highest priority. Of equals, the first by name. */
  select(target: PolicyTarget, name: string): StoredPolicy | undefined {
    let best: StoredPolicy | undefined
    for (const length of this.#lengths)
      if (length <= name.length)
        for (const policy of this.#byPrefix.get(name.slice(0, length)))
          if ((best === undefined || outranks(policy, best)) && policy.appliesTo(target, name)) best = policy
    return best
  }
}

const outranks = (a: Policy, b: Policy): boolean => a.priority > b.priority || (a.priority === b.priority && a.name < b.name)

/** The policies of one virtual host. */
export class PolicySet {
  /** Rises with every change. */
  version = 0
  readonly byName = { policy: new Map<string, StoredPolicy>(), operatorPolicy: new Map<string, StoredPolicy>() }
  readonly #indexes = { policy: new PolicyIndex(), operatorPolicy: new PolicyIndex() }

  get size(): number {
    return this.byName.policy.size + this.byName.operatorPolicy.size
  }

  add(policy: StoredPolicy): void {
    this.byName[policy.kind].set(policy.name, policy)
    this.#indexes[policy.kind].add(policy)
    this.version++
  }

  delete(policy: StoredPolicy): void {
    this.byName[policy.kind].delete(policy.name)
    this.#indexes[policy.kind].delete(policy)
    this.version++
  }

  /** The default exchange has no policy. */
  select(target: PolicyTarget, name: string): AppliedPolicies | undefined {
    if (name === '') return undefined
    const policy = this.#indexes.policy.select(target, name)
    const operatorPolicy = this.#indexes.operatorPolicy.select(target, name)
    return policy === undefined && operatorPolicy === undefined ? undefined : { policy, operatorPolicy }
  }
}

// SPDX-License-Identifier: Apache-2.0
// Validates the policies and operator policies of a definitions file, and then stores them. One of the same name is replaced.

import { groupBy } from '#base/collection/group-by'
import { PATTERN_RULE } from '#base/text/name-pattern'
import type { Effect } from '#contract/change/effect'
import { areTablesEquivalent } from '../../codec/field-table.ts'
import { isSupportedPattern, PolicySet, StoredPolicy } from '../../topology/policy-index.ts'
import { hasEffect } from '../../topology/policy-keys.ts'
import { KIND_NAMES, type Policy, type PolicyKind } from '../../topology/policy-model.ts'
import { type PolicyRow, policyKeyOf } from '../../topology/rows.ts'
import { TOPOLOGY_LIMITS } from '../../topology/store.ts'
import type { AdminDeps } from '../common-admin.ts'
import { policyEffects } from '../policy-effects.ts'
import { type Definitions, type Entry, POLICY_BODY } from './file-admin.ts'
import type { ImportReport } from './report.ts'

export const OPERATOR_POLICY = 'operator_policy'

interface FilePolicy extends Entry<'policies'> {
  readonly kind: PolicyKind
  readonly path: readonly PropertyKey[]
}

export const describePolicy = ({ kind, name, vhost }: Pick<Policy, 'kind' | 'name' | 'vhost'>): string =>
  `${KIND_NAMES[kind]} '${name}' in vhost '${vhost}'`

const scopeOf = ({ kind, vhost }: Pick<Policy, 'kind' | 'vhost'>): string => `${kind} ${vhost}`

export class PolicyPlan {
  readonly #deps: AdminDeps
  readonly #report: ImportReport
  readonly #entries: readonly FilePolicy[]
  readonly #bindings: Definitions['bindings']
  /** The new and changed policies by key. The order never lets a policy act on a queue for which a later one is meant. */
  readonly #rows = new Map<string, PolicyRow>()

  constructor(deps: AdminDeps, { policies, parameters, bindings }: Definitions, report: ImportReport) {
    this.#bindings = bindings
    this.#deps = deps
    this.#report = report
    const operatorPolicies = parameters.flatMap(({ vhost, component, name, value }, index): FilePolicy[] => {
      if (component !== OPERATOR_POLICY) return []
      const path = ['parameters', index, 'value']
      const { data } = POLICY_BODY.safeParse(value)
      if (data === undefined) report.refuse(path, 'expected a policy with a pattern and a definition')
      return data === undefined ? [] : [{ ...data, vhost, name, kind: 'operatorPolicy', path }]
    })
    const ordinary = policies.map((entry, index): FilePolicy => ({ ...entry, kind: 'policy', path: ['policies', index] }))
    this.#entries = [ordinary, operatorPolicies].flatMap((entries) =>
      entries.sort((a, b) => b.priority - a.priority || (a.name < b.name ? -1 : 1)),
    )
  }

  get vhosts(): readonly string[] {
    return this.#entries.map(({ vhost }) => vhost)
  }

  async validate(): Promise<void> {
    const { share, topology } = this.#deps
    const report = this.#report
    /** By scope, the first policy that cannot be evaluated. Those after it could reach its queues, and discard their messages. */
    const unsupported = new Map<string, FilePolicy>()
    const keys = new Set<string>()
    for (const entry of this.#entries) {
      await share.enter()
      const overriding = unsupported.get(scopeOf(entry))
      if (keys.has(policyKeyOf(entry))) report.refuse(entry.path, `${describePolicy(entry)} appears twice`)
      else if (overriding !== undefined) report.skip('policies', describePolicy(entry), `'${overriding.name}' could override it`)
      else if (isSupportedPattern(entry.pattern)) report.check(entry.path, () => this.#add(entry))
      else {
        unsupported.set(scopeOf(entry), entry)
        report.skip('policies', describePolicy(entry), `its pattern cannot be used: ${PATTERN_RULE}`)
        report.ignoredProtections.push(`the pattern of ${describePolicy(entry)}`)
      }
      keys.add(policyKeyOf(entry))
    }
    if (topology.catalog.counts.policy + report.counts.policies.new > TOPOLOGY_LIMITS.policy)
      report.refuse(['policies'], `a cluster is limited to ${TOPOLOGY_LIMITS.policy} policies`)
    await this.#warnOfExistingQueues()
  }

  async effects(): Promise<readonly Effect[]> {
    const effects: Effect[] = []
    const bindings = groupBy(this.#bindings, ({ vhost }) => vhost)
    for (const [vhost, added] of groupBy(this.#rows.values(), (row) => row.vhost)) {
      const declared = new Set(bindings.get(vhost)?.map(({ source }) => source))
      effects.push(...(await policyEffects(this.#deps, vhost, { added, declared })))
    }
    return effects
  }

  /**
   * Runs `createTopology` too. Where queues exist, it comes first, so that the dead letters of a new limit find their routes. Elsewhere the
   * policies do, so that they count when a stream is created.
   */
  async apply(createTopology: () => Promise<void>): Promise<void> {
    const { catalog, policies } = this.#deps.topology
    const rows = groupBy(this.#rows.values(), ({ vhost }) => catalog.queues(vhost).size > 0)
    const [before, after] = [rows.get(false), rows.get(true)]
    if (before !== undefined) await policies.putRows(before)
    await createTopology()
    if (after !== undefined) await policies.putRows(after)
  }

  #add(entry: FilePolicy): void {
    const { kind, vhost, name } = entry
    const { policies, operatorPolicies } = this.#deps.topology
    const row = (kind === 'policy' ? policies : operatorPolicies).rowOf({ ...entry, applyTo: entry['apply-to'] }, true)
    const existing = this.#deps.topology.catalog.policiesOf(vhost)?.byName[kind].get(name)
    const inert = Object.keys(entry.definition).filter((key) => !hasEffect(key))
    if (inert.length > 0) this.#report.warn(describePolicy(entry), `no effect here: ${inert.join(', ')}`)
    this.#report.counts.policies[existing === undefined ? 'new' : 'existing']++
    if (existing !== undefined && areSame(existing, new StoredPolicy(row))) return
    if (existing !== undefined) this.#report.warn(describePolicy(entry), 'replaces a different one of the same name')
    this.#rows.set(policyKeyOf(row), row)
  }

  async #warnOfExistingQueues(): Promise<void> {
    const { share, topology } = this.#deps
    const counts = new Map<Policy, number>()
    for (const [vhost, rows] of groupBy(this.#rows.values(), (row) => row.vhost)) {
      const planned = new PolicySet()
      for (const row of rows) planned.add(new StoredPolicy(row))
      await share.each(topology.catalog.queues(vhost).values(), ({ type, name }) => {
        const applied = planned.select(type, name)
        for (const policy of [applied?.policy, applied?.operatorPolicy])
          if (policy !== undefined) counts.set(policy, (counts.get(policy) ?? 0) + 1)
      })
    }
    for (const [policy, count] of counts)
      this.#report.warn(describePolicy(policy), `matches existing queues (${count}), and applies to them at once`)
  }
}

const areSame = (a: Policy, b: Policy): boolean =>
  a.pattern === b.pattern && a.applyTo === b.applyTo && a.priority === b.priority && areTablesEquivalent(a.table, b.table)

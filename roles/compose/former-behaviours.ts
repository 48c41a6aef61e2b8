// SPDX-License-Identifier: Apache-2.0
// Composes the list of former behaviours from the stacks of all tenants.
import { LoopShare } from '#base/async/loop-share'
import type { Config } from '#base/config/schema'
import type { Clock } from '#base/port/clock'
import type { TenantTable } from '#broker'
import { inTenant, type KeptBehaviour } from '#contract/change/kept-behaviour'
import type { MessagingEngine } from '#engine'
import { type BehaviourSurvey, FormerBehaviours, type MetaService } from '#meta'
import type { Stack } from './stack.ts'
import type { ComposedTenants } from './tenants.ts'

interface FormerBehavioursDeps {
  readonly clock: Clock
  readonly meta: MetaService
  readonly engine: MessagingEngine
  readonly tenants: TenantTable
  /** That of `default`. */
  readonly stack: Stack
  readonly others: ComposedTenants
}

export function composeFormerBehaviours(config: Config, { clock, meta, engine, tenants, stack, others }: FormerBehavioursDeps) {
  const { compatibility } = meta
  const survey = async (): Promise<BehaviourSurvey> => {
    await tenants.upToDate()
    const kept: KeptBehaviour[] = [...(await stack.keptBehaviours())]
    if (config.metaAddrs.length > 0 && compatibility.topicHashing === 'name' && engine.lineage.initialCount > 1)
      kept.push({ behaviour: 'unstoredTopicsSpread', objects: ['all topics without order_by'] })
    // A tenant that was never used has no objects, and is not started for this.
    const used = [...tenants.all()].filter(({ isUsed }) => isUsed)
    const share = new LoopShare(clock)
    for (const { name } of used.filter(({ state }) => state === 'active')) {
      await share.enter()
      for (const found of await (await others.instances.open(name)).stack.keptBehaviours()) kept.push(inTenant(name, found))
    }
    return { kept, suspended: used.filter(({ state }) => state === 'suspended').map(({ name }) => name) }
  }
  return new FormerBehaviours(compatibility, meta.versions.adoptions, survey)
}

// SPDX-License-Identifier: Apache-2.0
// What a change of the runtime overrides does to topics.

import type { ConfigChange } from '#contract/change/config-change'
import type { Effect } from '#contract/change/effect'
import { DEFAULT_KEYS, inputsOf, type PolicyInputs, RETENTION_KEYS, type TopicDefaults } from '#contract/topic/policy-inputs'
import { toEffect } from '#contract/topic/topic-effects'
import type { TopicSettings } from './topic-settings.ts'

/** `settings` are those of `default`. Keys without a new override keep the cluster's values, which this node's file may lack. */
export function configEffects(settings: TopicSettings, { after, isSet, paths }: ConfigChange, hasTenants: boolean): readonly Effect[] {
  const { version } = settings
  const proposed = inputsOf(after, [], isSet)
  const inputsFor = (path: string): PolicyInputs => (paths.includes(path) ? proposed : version.file)
  const values = Object.entries(DEFAULT_KEYS).map(([key, path]) => [key, inputsFor(path).defaults[key as keyof TopicDefaults]] as const)
  const file = {
    ...version.file,
    rows: inputsFor('topic').rows,
    defaults: { ...version.file.defaults, ...Object.fromEntries(values) },
    unset: RETENTION_KEYS.filter((key) => inputsFor(DEFAULT_KEYS[key]).unset.includes(key)),
  }
  const inTenants = (hasTenants ? settings.effectsOf(withoutRows(version.file), withoutRows(file)) : [])
    .filter(({ filters }) => filters.includes('#'))
    .map((effect) => ({ ...effect, message: `in every other tenant, unless its own settings decide, ${effect.message}` }))
  return [...settings.effectsOf(version, { ...version, file }), ...inTenants].map(toEffect)
}

const withoutRows = (inputs: PolicyInputs) => ({ file: { ...inputs, rows: [] }, entries: [] })

// SPDX-License-Identifier: Apache-2.0
// The former behaviour that applies to a tenant's schema registry.
import type { KeptBehaviour } from '#contract/change/kept-behaviour'
import { listNames } from '#contract/change/name-list'
import type { SchemaRegistry } from './schema-registry.ts'
import { ALL_SUBJECTS } from './schema-setting.ts'

export function schemaBehaviours({ policy, subjects }: Pick<SchemaRegistry, 'policy' | 'subjects'>): readonly KeptBehaviour[] {
  if (policy.own(ALL_SUBJECTS) !== undefined) return []
  const names = [...subjects.values()]
    .filter(
      ({ name, compatibility, versions }) => versions[0]?.type === 'json' && compatibility !== 'none' && policy.own(name) === undefined,
    )
    .map(({ name }) => name)
  const message = `the registry API checks later versions of ${listNames(names)} with the policy STRICT; the registered ones stay`
  return [
    {
      behaviour: 'lenientJsonSchemas',
      objects: names.map((name) => `subject '${name}'`),
      effects: async () => (names.length === 0 ? [] : [{ kind: 'notice', message }]),
    },
  ]
}

// SPDX-License-Identifier: Apache-2.0
// AlterConfigs, which replaces all settings of a topic, and IncrementalAlterConfigs, which changes those that it names.

import { api } from '../../codec/api.ts'
import { bool, int8, int16, int32, list, nullableString, string } from '../../codec/field.ts'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { CHANGES_MAX } from '../../codec/wire-reader.ts'
import { type Caller, type Service, serve } from '../../service.ts'
import { Refusal } from '../refusal.ts'
import type { SettingChange } from '../setting/topic-settings.ts'
import { checkName } from '../topic-changes.ts'
import type { TopicDeps } from '../topic-deps.ts'
import { authorizeManage, eachOnce, errorOf } from './outcomes.ts'
import { brokerSettings, keyOfResource, RESOURCE, type Resource, unknownResource } from './resource.ts'

const RESPONSE = { throttleMs: int32.or(0), resources: list({ error: int16, message: nullableString, type: int8, name: string }) }

export const ALTER_CONFIGS = api(
  { name: 'AlterConfigs', key: 33, versions: [0, 2], flexibleFrom: 2, elementsMax: CHANGES_MAX },
  { resources: list({ type: int8, name: string, settings: list({ name: string, value: nullableString }) }), validateOnly: bool.or(false) },
  RESPONSE,
)

export const INCREMENTAL_ALTER_CONFIGS = api(
  { name: 'IncrementalAlterConfigs', key: 44, versions: [0, 1], flexibleFrom: 1, elementsMax: CHANGES_MAX },
  {
    resources: list({ type: int8, name: string, settings: list({ name: string, operation: int8, value: nullableString }) }),
    validateOnly: bool.or(false),
  },
  RESPONSE,
)

/** Indexed by wire value. */
const OPERATIONS = ['set', 'delete', 'append', 'subtract'] as const

interface Alteration extends Resource {
  readonly changes: readonly SettingChange[] | Refusal
}

export const alterConfigsService = (deps: TopicDeps): Service =>
  serve(ALTER_CONFIGS, ({ resources, validateOnly }, { caller }) => {
    const alterations = resources.map(({ type, name, settings }) => ({
      type,
      name,
      changes: changesOf(settings.map((setting) => ({ ...setting, operation: OPERATIONS.indexOf('set') }))),
    }))
    return alterAll(deps, caller, alterations, { validateOnly, replacesAll: true })
  })

export const incrementalAlterConfigsService = (deps: TopicDeps): Service =>
  serve(INCREMENTAL_ALTER_CONFIGS, ({ resources, validateOnly }, { caller }) => {
    const alterations = resources.map(({ type, name, settings }) => ({ type, name, changes: changesOf(settings) }))
    return alterAll(deps, caller, alterations, { validateOnly, replacesAll: false })
  })

function changesOf(settings: readonly { name: string; operation: number; value: string | null }[]): readonly SettingChange[] | Refusal {
  const changes: SettingChange[] = []
  for (const { name, operation: code, value } of settings) {
    const operation = OPERATIONS[code]
    if (operation === undefined) return new Refusal(KAFKA_ERROR.invalidRequest, `Unknown config operation ${code}.`)
    if (value === null && operation !== 'delete')
      return new Refusal(KAFKA_ERROR.invalidRequest, `Null value not supported for ${operation}.`)
    changes.push({ name, operation, value })
  }
  return changes
}

async function alterAll(
  deps: TopicDeps,
  caller: Caller,
  alterations: readonly Alteration[],
  options: { readonly validateOnly: boolean; readonly replacesAll: boolean },
) {
  const alter = async ({ type, name, changes }: Alteration): Promise<unknown> => {
    if (changes instanceof Refusal) return changes
    if (type === RESOURCE.broker) return rejectBrokerChanges(deps, caller, name, changes)
    if (type === RESOURCE.group)
      return caller.permissions.may('alterConfigs', 'group', name)
        ? await deps.groupSettings.alter(name, changes, options)
        : new Refusal(KAFKA_ERROR.groupAuthorizationFailed, 'Authorization failed.')
    if (type !== RESOURCE.topic) return unknownResource(type)
    if (name === '') return new Refusal(KAFKA_ERROR.invalidRequest, 'The name of a topic must not be empty.')
    return (
      checkName(name) ??
      authorizeManage(caller.permissions, 'alterConfigs', deps.topics, name) ??
      (await deps.topics.changes.alter(name, changes, options))
    )
  }
  const outcomes = await eachOnce(alterations, keyOfResource, alter, 'Each resource must appear at most once.')
  return { resources: outcomes.map(([{ type, name }, outcome]) => ({ ...errorOf(outcome), type, name })) }
}

/** Broker configs are read-only, but no-op changes succeed so that declarative tools work. */
function rejectBrokerChanges(deps: TopicDeps, caller: Caller, broker: string, changes: readonly SettingChange[]): Refusal | undefined {
  const settings = brokerSettings(deps, caller, broker)
  if (settings instanceof Refusal) return settings
  const effective = new Map([...settings, ...deps.settings.ofTopic({}, true)].map(({ name, value }) => [name, value]))
  const holds = ({ name, operation, value }: SettingChange): boolean =>
    operation === 'delete' || (operation === 'set' && effective.get(name) === value)
  if (changes.every(holds)) return undefined
  return new Refusal(
    KAFKA_ERROR.policyViolation,
    'Broker configs are read-only. Set them in the [kafka] and [engine] sections of the RobustMQ configuration.',
  )
}

// SPDX-License-Identifier: Apache-2.0
// Registry routes for the global and per-subject compatibility level and mode.
import { type RegistryRequest, type RegistryResponse, type RegistryRoute, refusal } from '#contract/http/registry-route'
import type { SchemaRegistry } from '../schema/schema-registry.ts'
import { ALL_SUBJECTS, COMPATIBILITIES, MODES, type SchemaSetting } from '../schema/schema-setting.ts'
import { CODES, confluentName, isSet, json, subjectNotFound, subjectOf } from './responses.ts'

interface SettingForm<Value extends string> {
  readonly path: string
  readonly values: readonly Value[]
  /** The field name in PUT requests and responses. Other responses use `shownAs`. */
  readonly sentAs: string
  readonly shownAs: string
  readonly invalidCode: number
  readonly notSetCode: number
  /** The permission needed to change the setting for one subject. */
  readonly action: RegistryRoute['action']
  /** Returns why the setting cannot be changed or removed, if so. May also throw. */
  obstacleOf(request: RegistryRequest, value?: Value): string | undefined
}

export function settingRoutes(registry: SchemaRegistry): readonly RegistryRoute[] {
  return [
    ...routesOf(registry.compatibility, {
      ...{ path: '/config', values: COMPATIBILITIES, sentAs: 'compatibility', shownAs: 'compatibilityLevel' },
      ...{ invalidCode: CODES.invalidCompatibility, notSetCode: CODES.compatibilityNotSet },
      // Some clients set it whenever they register the first version.
      action: 'register',
      obstacleOf: (request) => void registry.demandWritable(subjectOf(request)),
    }),
    ...routesOf(registry.mode, {
      ...{ path: '/mode', values: MODES, sentAs: 'mode', shownAs: 'mode' },
      ...{ invalidCode: CODES.invalidMode, notSetCode: CODES.modeNotSet },
      action: 'administer',
      obstacleOf: (request, mode) => {
        const subject = subjectOf(request)
        const hasVersions = subject === ALL_SUBJECTS ? registry.subjects.size > 0 : registry.subjects.has(subject)
        const beginsImport = mode === 'import' && registry.mode.of(subject) !== 'import'
        return beginsImport && hasVersions && !isSet(request, 'force') ? 'there are versions already: import with force=true' : undefined
      },
    }),
  ]
}

function routesOf<Value extends string>(setting: SchemaSetting<Value>, form: SettingForm<Value>): readonly RegistryRoute[] {
  const { values, sentAs, shownAs } = form
  const show = async (request: RegistryRequest): Promise<RegistryResponse> => {
    const subject = subjectOf(request)
    const value = subject === ALL_SUBJECTS || isSet(request, 'defaultToGlobal') ? setting.of(subject) : setting.own(subject)
    if (value === undefined) return refusal(form.notSetCode, `Subject '${subject}' has no ${sentAs} of its own`)
    return json({ [shownAs]: confluentName(value) })
  }
  const set = async (request: RegistryRequest): Promise<RegistryResponse> => {
    const sent = (request.body as Readonly<Record<string, unknown>> | null | undefined)?.[sentAs]
    const value = values.find((one) => typeof sent === 'string' && confluentName(one) === sent.toUpperCase())
    if (value === undefined) return refusal(form.invalidCode, `Invalid ${sentAs}: expected one of ${values.map(confluentName).join(', ')}`)
    const obstacle = form.obstacleOf(request, value)
    if (obstacle !== undefined) return refusal(CODES.notPermitted, obstacle)
    await setting.set(subjectOf(request), value)
    return json({ [sentAs]: confluentName(value) })
  }
  const remove = async (request: RegistryRequest): Promise<RegistryResponse> => {
    const subject = subjectOf(request)
    if (subject !== ALL_SUBJECTS && setting.own(subject) === undefined) return subjectNotFound(subject)
    const obstacle = form.obstacleOf(request)
    if (obstacle !== undefined) return refusal(CODES.notPermitted, obstacle)
    const before = setting.of(subject)
    await setting.remove(subject)
    return json({ [shownAs]: confluentName(before) })
  }
  return [form.path, `${form.path}/:subject`].flatMap((path): readonly RegistryRoute[] => [
    { method: 'get', path, action: 'read', handle: show },
    { method: 'put', path, action: path === form.path ? 'administer' : form.action, handle: set },
    { method: 'delete', path, action: 'administer', handle: remove },
  ])
}

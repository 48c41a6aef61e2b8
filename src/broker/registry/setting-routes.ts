// SPDX-License-Identifier: Apache-2.0
// Registry routes for the global and per-subject configuration and mode.

import { type RegistryRequest, type RegistryResponse, type RegistryRoute, refusal } from '#contract/http/registry-route'
import { unsupportedProtection } from '#contract/http/unsupported-protection'
import type { SchemaRegistry } from '../schema/schema-registry.ts'
import { ALL_SUBJECTS, type SchemaSetting, type SchemaSettings, type SubjectSettings, settingsOf } from '../schema/schema-setting.ts'
import { CODES, confluentName, isSet, json, subjectNotFound, subjectOf } from './responses.ts'

interface SettingField {
  readonly setting: SchemaSetting<string>
  /** The field name in PUT requests and responses. Other responses use `shownAs`, if it is set. */
  readonly name: keyof SubjectSettings
  readonly shownAs?: string
}

interface SettingForm {
  readonly path: string
  /** The first is always shown, and the others once they are set. */
  readonly fields: readonly [SettingField, ...SettingField[]]
  readonly invalidCode: number
  readonly notSetCode: number
  /** The permission needed to change the setting for one subject. */
  readonly action: RegistryRoute['action']
  /** Returns why the setting cannot be changed or removed, if so. May also throw. */
  obstacleOf(request: RegistryRequest, value?: string): string | undefined
}

export function settingRoutes(registry: SchemaRegistry): readonly RegistryRoute[] {
  return [
    ...routesOf(registry.settings, {
      path: '/config',
      fields: [
        { setting: registry.settings.compatibility, name: 'compatibility', shownAs: 'compatibilityLevel' },
        { setting: registry.settings.policy, name: 'compatibilityPolicy' },
        { setting: registry.settings.normalize, name: 'normalize' },
      ],
      ...{ invalidCode: CODES.invalidCompatibility, notSetCode: CODES.compatibilityNotSet },
      // Some clients set it whenever they register the first version.
      action: 'register',
      obstacleOf: (request, value) => {
        const subject = subjectOf(request)
        registry.demandWritable(subject)
        const scope = subject === ALL_SUBJECTS ? 'all subjects' : `subject '${subject}'`
        const [member] = value === undefined ? [] : protectionsIn(request.body)
        if (member !== undefined) throw unsupportedProtection(`${member} for ${scope}`)
        return undefined
      },
    }),
    ...routesOf(registry.settings, {
      path: '/mode',
      fields: [{ setting: registry.settings.mode, name: 'mode' }],
      ...{ invalidCode: CODES.invalidMode, notSetCode: CODES.modeNotSet },
      action: 'administer',
      obstacleOf: (request, mode) => {
        const subject = subjectOf(request)
        const hasVersions = subject === ALL_SUBJECTS ? registry.subjects.size > 0 : registry.subjects.has(subject)
        const beginsImport = mode === 'import' && registry.settings.mode.of(subject) !== 'import'
        return beginsImport && hasVersions && !isSet(request, 'force') ? 'there are versions already: import with force=true' : undefined
      },
    }),
  ]
}

/** The members of a configuration that make clients encrypt or validate fields, or that reserve fields. */
function protectionsIn(body: unknown): readonly string[] {
  const { defaultRuleSet, overrideRuleSet, validateFields } = (body ?? {}) as Readonly<Record<string, unknown>>
  const hasRules = (ruleSet: unknown): boolean => Object.values(ruleSet ?? {}).some((rules) => Array.isArray(rules) && rules.length > 0)
  const given = {
    defaultRuleSet: hasRules(defaultRuleSet),
    overrideRuleSet: hasRules(overrideRuleSet),
    validateFields: validateFields === true,
  }
  return Object.entries(given).flatMap(([member, isGiven]) => (isGiven ? member : []))
}

const shownValue = (value: string): string | boolean => (value === 'true' || value === 'false' ? value === 'true' : confluentName(value))

/** Sets the given fields, and removes those without a value. Confluent's API has no conditional requests. */
async function update(settings: SchemaSettings, subject: string, fields: readonly { name: string; value?: string }[]): Promise<void> {
  const before = await settings.read(subject)
  const values = new Map<string, unknown>(Object.entries(before))
  for (const { name, value } of fields) values.set(name, value)
  await settings.plan(subject, settingsOf([...values]), before).commit(() => {})
}

async function change(settings: SchemaSettings, form: SettingForm, request: RegistryRequest): Promise<RegistryResponse> {
  const subject = subjectOf(request)
  const body = (request.body ?? {}) as Readonly<Record<string, unknown>>
  const sent = form.fields.filter(({ name }) => (body[name] ?? '') !== '')
  const changes: (SettingField & { readonly value: string })[] = []
  for (const { setting, name } of sent.length > 0 ? sent : [form.fields[0]]) {
    const given = body[name]
    const value = setting.values.find((one) => typeof given !== 'object' && confluentName(one) === String(given).toUpperCase())
    if (value === undefined)
      return refusal(form.invalidCode, `Invalid ${name}: expected one of ${setting.values.map(shownValue).join(', ')}`)
    const obstacle = form.obstacleOf(request, value)
    if (obstacle !== undefined) return refusal(CODES.notPermitted, obstacle)
    // A producer may confirm the level in force, as some clients do, but not switch off the check of its own schemas.
    if (request.isRestricted && (setting !== form.fields[0].setting || value !== setting.of(subject)))
      return refusal(CODES.forbidden, `changing ${name} requires the role admin`)
    changes.push({ setting, name, value })
  }
  // Storing a confirmation would exempt the subject from later changes of the global level.
  if (!request.isRestricted) await update(settings, subject, changes)
  return json(Object.fromEntries(changes.map(({ name, value }) => [name, shownValue(value)])))
}

function routesOf(settings: SchemaSettings, form: SettingForm): readonly RegistryRoute[] {
  const { fields } = form
  const isUnset = (subject: string): boolean =>
    subject !== ALL_SUBJECTS && fields.every(({ setting }) => setting.own(subject) === undefined)
  const current = (subject: string): RegistryResponse => {
    const shown = fields.filter(({ setting }, at) => at === 0 || setting.explicit(subject) !== undefined)
    return json(Object.fromEntries(shown.map(({ setting, name, shownAs = name }) => [shownAs, shownValue(setting.of(subject))])))
  }
  const show = async (request: RegistryRequest): Promise<RegistryResponse> => {
    const subject = subjectOf(request)
    if (isUnset(subject) && !isSet(request, 'defaultToGlobal'))
      return refusal(form.notSetCode, `Subject '${subject}' has no ${fields[0].name} of its own`)
    return current(subject)
  }
  const remove = async (request: RegistryRequest): Promise<RegistryResponse> => {
    const subject = subjectOf(request)
    if (isUnset(subject)) return subjectNotFound(subject)
    const obstacle = form.obstacleOf(request)
    if (obstacle !== undefined) return refusal(CODES.notPermitted, obstacle)
    const before = current(subject)
    await update(settings, subject, fields)
    return before
  }
  return [form.path, `${form.path}/:subject`].flatMap((path): readonly RegistryRoute[] => [
    { method: 'get', path, action: 'read', handle: show },
    { method: 'put', path, action: path === form.path ? 'administer' : form.action, handle: (request) => change(settings, form, request) },
    { method: 'delete', path, action: 'administer', handle: remove },
  ])
}

// SPDX-License-Identifier: Apache-2.0
// Admin routes that show a node's effective configuration and manage cluster-wide runtime overrides.

import * as z from 'zod'
import type { Compatibility } from '#base/compatibility/compatibility'
import { validateRuntimeValues } from '#base/config/load'
import { removalOf } from '#base/config/removed-keys'
import { findRuntimeKey, maskOverride, needsRestart, pathOfKey, type RuntimeValues } from '#base/config/runtime-keys'
import { keysOf, SCHEMA, snakeCase, tablesOf } from '#base/config/schema'
import { SUGGESTIONS_MAX } from '#base/config/text/nearest'
import type { EffectiveSetting } from '#base/config/text/render'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isUrl, MASK } from '#base/secret/mask'
import { isJsonObject } from '#base/text/json'
import { formatRfc3339 } from '#base/text/rfc3339'
import { KV_LIMITS } from '#contract/client/kv-client'
import type { PreviewContext } from '#contract/http/preview'
import {
  type ApiRoute,
  type Caller,
  type FieldProblem,
  invalidField,
  JSON_VALUE,
  plannedRoute,
  RequestProblem,
  route,
  TIME,
} from '#contract/http/route'
import type { Binding, Precondition } from '#contract/resource/binding'
import { planChange, resourceRoutes } from '#contract/resource/resource-routes'
import { RUNTIME_SETTINGS } from '#contract/resource/runtime-settings'
import type { ConfigEffects } from '../config/config-effects.ts'
import { type ConfigVersion, overriding, type RuntimeConfig, type ValuesEdit } from '../config/runtime-config.ts'

const ORIGIN = z
  .enum(['default', 'file', 'runtime', 'environment', 'argument', 'cluster'])
  .describe('Listed in increasing order of precedence. "runtime" was set by `PATCH /config`; "cluster" is derived from stored data.')

const SETTING = z
  .object({
    path: z.string().describe('"mqtt.max_packet_size"; "topic[0].filter" in a list.'),
    value: z.string().describe('As in the configuration file; secrets are hidden. Lists are truncated to 1,000 tables.'),
    source: z.string().describe('Human-readable source of the value.'),
    origin: ORIGIN,
    description: z.string().optional().describe('What the key does, as in the key reference.'),
    next: z.string().optional().describe('The value after the next restart, if different.'),
    isChangeable: z.boolean().describe('Whether `PATCH /config` can set the key, or the list that it is in.'),
  })
  .meta({ id: 'Setting' })

const CHANGE = z.object({
  path: z.string(),
  before: z.string().nullable().describe('Null if there was no override.'),
  after: z.string().nullable(),
})
const CHANGED = z.object({ version: z.number().int(), changes: z.array(CHANGE).describe('Empty if nothing changed.') })
const OUTCOME = CHANGED.extend({
  afterRestart: z.array(z.string()).describe('Changed keys that take effect only after a restart.'),
})
const VERSION = CHANGED.extend({
  values: z.record(z.string(), z.string()).describe('All runtime overrides in this version, by key.'),
  changedAt: TIME,
  changedBy: z.string(),
  address: z.string().describe('Address of the caller.'),
}).meta({
  id: 'ConfigVersion',
})

const COMMON = { tag: 'Configuration', role: 'admin' } as const

const AUDITED_KEYS_MAX = 100

const VALUES = z.record(z.string(), JSON_VALUE.nullable())
const VALUES_TEXT = 'By key: a value as in the configuration file, or null to remove the override. The change is atomic.'

export interface ConfigAdminDeps {
  /** This node's effective settings. */
  readonly settings: () => readonly EffectiveSetting[]
  /** The keys that stored data decides, in place of their configured value. */
  readonly overruled: () => readonly Pick<EffectiveSetting, 'path' | 'value' | 'source'>[]
  /** Says why stored data would overrule the override. */
  readonly obstacleTo: (path: string, text: string) => Promise<string | undefined>
  readonly config: RuntimeConfig
  readonly effects: ConfigEffects
  readonly compatibility: Compatibility
  readonly passBarrier: () => Promise<void>
}

type Texts = RuntimeValues['values']

/** The one plan of all changes. `commit` resolves with the new version. */
async function planEdit({ config, effects }: ConfigAdminDeps, edit: ValuesEdit, caller: Caller) {
  const proposed = config.propose(edit)
  if (proposed.paths.length > 0) await config.validate(proposed.values)
  return {
    effects: ({ estimate }: PreviewContext) => effects.of(proposed, estimate),
    commit: (precondition?: Precondition<Texts>) =>
      config.commit((values) => {
        precondition?.(values)
        return edit(values)
      }, caller),
  }
}

/** An item has the credentials of its URLs masked. A masked value stands for the stored one. */
function bindingOf(deps: ConfigAdminDeps): Binding<typeof RUNTIME_SETTINGS, Texts> {
  const { config, settings, compatibility } = deps
  const sorted = (entries: readonly (readonly [string, string])[]) => Object.fromEntries(entries.toSorted(([a], [b]) => (a < b ? -1 : 1)))
  const isStored = (stored: Texts, path: string, value: unknown): boolean =>
    Object.hasOwn(stored, path) && [stored[path], maskOverride(path, stored[path] ?? '')].includes(value as string)
  const itemOf = (stored: Texts, changed: Texts = {}) => ({
    values: sorted([
      ...Object.entries(stored).map(([path, text]) => [path, maskOverride(path, text)] as const),
      ...Object.entries(changed),
    ]),
  })
  return {
    all: () => config.versions.slice(0, 1).flatMap(({ values }) => (Object.keys(values).length === 0 ? [] : [values])),
    find: async () => (await config.read()).values,
    itemOf: (stored) => itemOf(stored),
    list: () => ({ data: [], meta: {} }),
    merge: async ({ values = {} }, current = {}) => {
      const texts = textsOf(values, settings(), compatibility)
      for (const [path, text] of texts) {
        const obstacle = text === null ? undefined : await deps.obstacleTo(path, text)
        if (obstacle !== undefined) throw new PlatformError(ERROR_CODES.conflict, `${path}: ${obstacle}`)
      }
      return { values: overriding(texts)(current) }
    },
    check: ({ values }, { current = {} }) => {
      const given = Object.entries(values).filter(([path, value]) => !isStored(current, path, value))
      const texts = [...textsOf(Object.fromEntries(given), settings(), compatibility)]
      const changed = texts.flatMap(([path, text]) => (text === null || isStored(current, path, text) ? [] : [[path, text] as const]))
      for (const [path, text] of changed)
        if (isUrl(text) && text.includes(MASK))
          throw invalidField(`body.values.${path}`, `'${MASK}' stands for the stored credentials, and none are stored for this URL`)
      const named = new Set([...Object.keys(values), ...texts.flatMap(([path, text]) => (text === null ? [] : path))])
      return itemOf(
        Object.fromEntries(Object.entries(current).filter(([path]) => named.has(path) && values[path] !== null)),
        Object.fromEntries(changed),
      )
    },
    plan: ({ values }, _, { caller }) => {
      const edit: ValuesEdit = (stored) =>
        Object.fromEntries(Object.entries(values).map(([path, text]) => [path, String(isStored(stored, path, text) ? stored[path] : text)]))
      return planEdit(deps, edit, caller)
    },
    planDeletion: (_, { caller }) => planEdit(deps, () => ({}), caller),
    afterWrite: deps.passBarrier,
  }
}

const keysIn = (body: unknown): readonly string[] =>
  Object.keys(isJsonObject(body) && isJsonObject(body['values']) ? body['values'] : {})
    .slice(0, AUDITED_KEYS_MAX)
    .map((name) => pathOfKey(name) ?? name)

export function configRoutes(deps: ConfigAdminDeps): readonly ApiRoute[] {
  const { config } = deps
  const binding = bindingOf(deps)
  const change = { ...COMMON, reply: OUTCOME, risk: 'both', audit: 'repair' } as const
  return [
    effectiveRoute(deps),
    ...resourceRoutes(RUNTIME_SETTINGS, binding),
    plannedRoute(
      {
        ...change,
        method: 'patch',
        path: '/config',
        summary: 'Set configuration keys on all nodes',
        body: z.object({ values: VALUES.describe(VALUES_TEXT) }).strict(),
        failures: [ERROR_CODES.notReady, ERROR_CODES.conflict, ERROR_CODES.preconditionFailed],
        auditDetails: {
          target: ({ body }) => `/config/${keysIn(body).join(',')}`,
          before: async (_, { body }) => {
            const keys = keysIn(body)
            const changed = settingsInEffect(deps).filter(({ path }) => keys.includes(path))
            return { values: Object.fromEntries(changed.map(({ path, value }) => [path, value.replace(/^"(.*)"$/s, '$1')])) }
          },
        },
      },
      async ({ body: fields, caller, condition }) => {
        const { effects, commit } = await planChange(RUNTIME_SETTINGS, binding, { operation: 'update', fields, caller, condition })
        return { effects, commit: async () => outcomeOf((await commit()) as ConfigVersion) }
      },
    ),
    route(
      {
        ...COMMON,
        method: 'get',
        path: '/config/history',
        summary: 'List the last 100 runtime changes, newest first',
        reply: z.object({ data: z.array(VERSION) }),
      },
      async () => ({
        data: config.versions.map((version) => ({
          ...changedBy(version),
          values: { ...version.values },
          changedAt: formatRfc3339(version.changedMs),
          changedBy: version.changedBy,
          address: version.address,
        })),
      }),
    ),
    plannedRoute(
      {
        ...change,
        method: 'post',
        path: '/config/rollback',
        summary: 'Roll back to a version; version 0 has no runtime overrides',
        body: z.object({ version: z.number().int().min(0) }).strict(),
        failures: [ERROR_CODES.notFound, ERROR_CODES.notReady],
      },
      async ({ body: { version }, caller }) => {
        const { effects, commit } = await planEdit(deps, config.rollingBack(version), caller)
        const commitEverywhere = async () => {
          const changed = await commit()
          await deps.passBarrier()
          return outcomeOf(changed)
        }
        return { effects, commit: commitEverywhere }
      },
    ),
  ]
}

function settingsInEffect({ settings, overruled }: ConfigAdminDeps): readonly EffectiveSetting[] {
  const stored = new Map(overruled().map((setting) => [setting.path, setting]))
  return settings().map((setting) => (stored.has(setting.path) ? { ...setting, ...stored.get(setting.path), origin: 'cluster' } : setting))
}

const effectiveRoute = (deps: ConfigAdminDeps): ApiRoute =>
  route(
    {
      ...COMMON,
      method: 'get',
      path: '/config',
      summary: 'Show the configuration in effect, and where each value comes from',
      isNodeScoped: true,
      query: z.object({ key: z.string().max(200).optional().describe('Only this key or section.') }),
      reply: z.object({ data: z.array(SETTING) }),
    },
    async ({ query: { key } }) => {
      const pendingRestart = deps.config.afterRestart
      const descriptions = describeKeys()
      const shown = settingsInEffect(deps).filter(({ path }) => key === undefined || isWithin(path, key))
      return {
        data: shown.map((setting) => ({
          ...setting,
          description: descriptions.get(setting.path.replace(/\[\d+\]/, '')),
          ...(pendingRestart.has(setting.path) && { next: pendingRestart.get(setting.path) ?? AS_IN_FILE }),
        })),
      }
    },
  )

/** By path, without the index of a table in its list. */
const describeKeys = (): ReadonlyMap<string, string> =>
  new Map([
    ...keysOf(SCHEMA).map(({ path, key }) => [path, key.text] as const),
    ...tablesOf(SCHEMA).flatMap(({ path, tables }) =>
      Object.entries(tables.columns).map(([name, { text }]) => [`${path}.${snakeCase(name)}`, text] as const),
    ),
  ])

const AS_IN_FILE = 'as the files say'

const isWithin = (path: string, key: string): boolean => path === key || path.startsWith(`${key}.`) || path.startsWith(`${key}[`)

const changedBy = ({ version, changes }: ConfigVersion) => ({ version, changes: [...changes] })

const outcomeOf = (changed: ConfigVersion) => ({
  ...changedBy(changed),
  afterRestart: changed.changes.map(({ path }) => path).filter(needsRestart),
})

/** A version is stored as one metadata value. Strings that cannot fit are refused before the costly parsing of the tables in them. */
function requireStorable(values: Readonly<Record<string, unknown>>): void {
  const bytes = Object.values(values).reduce<number>((sum, value) => sum + (typeof value === 'string' ? Buffer.byteLength(value) : 0), 0)
  if (bytes <= KV_LIMITS.valueBytesMax) return
  throw new PlatformError(
    ERROR_CODES.tooLarge,
    `runtime overrides are limited to ${KV_LIMITS.valueBytesMax} bytes: put long lists in the configuration file`,
  )
}

/** Validates the values and converts them to strings, by path. Throws a RequestProblem that lists the invalid ones. */
function textsOf(
  values: Readonly<Record<string, unknown>>,
  settings: readonly EffectiveSetting[],
  compatibility: Compatibility,
): ReadonlyMap<string, string | null> {
  requireStorable(values)
  const texts = new Map<string, string | null>()
  const problems: FieldProblem[] = []
  for (const [name, value] of Object.entries(values)) {
    if (problems.length >= SUGGESTIONS_MAX) break
    const refuse = (message: string): void => void problems.push({ field: `body.values.${name}`, message })
    const found = findRuntimeKey(name)
    if ('problem' in found) refuse(found.problem)
    else {
      const { path } = found
      const override = settings.find((setting) => isWithin(setting.path, path) && ['environment', 'argument'].includes(setting.origin))
      if (override !== undefined && value !== null)
        refuse(`${override.source} sets it on this node and takes precedence: remove it there first`)
      else {
        const text = value === null ? null : typeof value === 'string' ? value : JSON.stringify(value)
        const errors = text === null ? [] : validateRuntimeValues({ version: 0, values: { [path]: text } }, compatibility)
        for (const error of errors.slice(0, SUGGESTIONS_MAX))
          refuse(`${error.value ?? error.path}: ${removalOf(error.path) ?? `expected ${error.expected ?? 'a known key'}`}`)
        texts.set(path, text)
      }
    }
  }
  if (problems.length > 0) throw new RequestProblem(problems)
  return texts
}

// SPDX-License-Identifier: Apache-2.0
// Admin routes that show a node's effective configuration and manage cluster-wide runtime overrides.

import * as z from 'zod'
import type { Compatibility } from '#base/compatibility/compatibility'
import { validateRuntimeValues } from '#base/config/load'
import { removalOf } from '#base/config/removed-keys'
import { findRuntimeKey, needsRestart } from '#base/config/runtime-keys'
import { keysOf, SCHEMA, snakeCase, tablesOf } from '#base/config/schema'
import { SUGGESTIONS_MAX } from '#base/config/text/nearest'
import type { EffectiveSetting } from '#base/config/text/render'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { KV_LIMITS } from '#contract/client/kv-client'
import type { PreviewContext } from '#contract/http/preview'
import { type ApiRoute, type FieldProblem, JSON_VALUE, RequestProblem, route, TIME } from '#contract/http/route'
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

const VALUES = z.record(z.string(), JSON_VALUE.nullable())
const VALUES_TEXT = 'By key: a value as in the configuration file, or null to remove the override. The change is atomic.'

/** `settings` returns this node's effective settings. */
export function configRoutes(
  settings: () => readonly EffectiveSetting[],
  config: RuntimeConfig,
  effects: ConfigEffects,
  compatibility: Compatibility,
): readonly ApiRoute[] {
  const preview = async (edit: ValuesEdit, { isDryRun, estimate }: PreviewContext) => {
    const proposed = config.propose(edit)
    if (isDryRun) await config.validate(proposed.values)
    return await effects.of(proposed, estimate)
  }
  return [
    effectiveRoute(settings, config),
    route(
      {
        ...COMMON,
        method: 'patch',
        path: '/config',
        summary: 'Set configuration keys on all nodes',
        body: z.object({ values: VALUES.describe(VALUES_TEXT) }).strict(),
        reply: OUTCOME,
        failures: [ERROR_CODES.notReady],
        risk: 'both',
        preview: async (request) => await preview(overriding(textsOf(request.body.values, settings(), compatibility)), request),
      },
      async ({ body: { values }, caller }) =>
        outcomeOf(await config.commit(overriding(textsOf(values, settings(), compatibility)), caller)),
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
    route(
      {
        ...COMMON,
        method: 'post',
        path: '/config/rollback',
        summary: 'Roll back to a version; version 0 has no runtime overrides',
        body: z.object({ version: z.number().int().min(0) }).strict(),
        reply: OUTCOME,
        failures: [ERROR_CODES.notFound, ERROR_CODES.notReady],
        risk: 'both',
        preview: async (request) => await preview(config.rollingBack(request.body.version), request),
      },
      async ({ body: { version }, caller }) => outcomeOf(await config.commit(config.rollingBack(version), caller)),
    ),
  ]
}

const effectiveRoute = (settings: () => readonly EffectiveSetting[], config: RuntimeConfig): ApiRoute =>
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
      const pendingRestart = config.afterRestart
      const descriptions = describeKeys()
      const shown = settings().filter(({ path }) => key === undefined || isWithin(path, key))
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

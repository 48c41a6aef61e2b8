// SPDX-License-Identifier: Apache-2.0
// Routes for the configuration: what is in effect on a node, and what is set at run time for all of them.

import { z } from 'zod'
import { problemsOf } from '#base/config/load'
import { findRuntimeKey, needsRestart } from '#base/config/runtime-keys'
import { SUGGESTIONS_MAX } from '#base/config/text/nearest'
import type { EffectiveSetting } from '#base/config/text/render'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { type ApiRoute, type FieldProblem, JSON_VALUE, RequestProblem, route, TIME } from '#contract/http/route'
import type { ConfigVersion, RuntimeConfig } from '../config/runtime-config.ts'

const ORIGIN = z
  .enum(['default', 'file', 'runtime', 'environment', 'argument', 'cluster'])
  .describe(
    'Of several, the later one in this list wins. "runtime" was set by `PATCH /config`; "cluster" follows from the data of the node.',
  )

const SETTING = z
  .object({
    path: z.string().describe('"mqtt.max_packet_size"; "topic[0].filter" in a list.'),
    value: z.string().describe('As in the configuration file; secrets are hidden. Of long lists only the first thousand tables are shown.'),
    source: z.string().describe('Where it comes from, in words.'),
    origin: ORIGIN,
    next: z.string().optional().describe('From the next start of the node on, when that is another value.'),
    isChangeable: z.boolean().describe('Whether `PATCH /config` can set the key, or the list that it is in.'),
  })
  .meta({ id: 'Setting' })

const CHANGE = z.object({
  path: z.string(),
  before: z.string().nullable().describe('Null: what the files of the nodes say.'),
  after: z.string().nullable(),
})
const CHANGED = z.object({ version: z.number().int(), changes: z.array(CHANGE).describe('Empty when all was so already.') })
const OUTCOME = CHANGED.extend({
  afterRestart: z.array(z.string()).describe('Those of the changed keys that take effect with the next start of each node.'),
})
const VERSION = CHANGED.extend({
  values: z.record(z.string(), z.string()).describe('All that was set at run time then, by key.'),
  changedAt: TIME,
  changedBy: z.string(),
  address: z.string().describe('Where the call came from.'),
}).meta({
  id: 'ConfigVersion',
})

const VALUES = z.record(z.string(), JSON_VALUE.nullable())
const VALUES_TEXT =
  'By key: a value as in the configuration file, or null for what the files of the nodes say. All of them are changed, or none.'

/** `settings`: those in effect on this node. */
export function configRoutes(settings: () => readonly EffectiveSetting[], config: RuntimeConfig): readonly ApiRoute[] {
  const common = { tag: 'Configuration', role: 'admin' } as const
  return [
    route(
      {
        ...common,
        method: 'get',
        path: '/config',
        summary: 'Show the configuration in effect, and where each value comes from',
        isOfOneNode: true,
        query: z.object({ key: z.string().max(200).optional().describe('Only this key, or those of this section.') }),
        reply: z.object({ data: z.array(SETTING) }),
      },
      async ({ query: { key } }) => {
        const waiting = config.afterRestart
        const shown = settings().filter(({ path }) => key === undefined || isWithin(path, key))
        return {
          data: shown.map((setting) => ({
            ...setting,
            ...(waiting.has(setting.path) && { next: waiting.get(setting.path) ?? AS_IN_FILE }),
          })),
        }
      },
    ),
    route(
      {
        ...common,
        method: 'patch',
        path: '/config',
        summary: 'Set keys of the configuration for all nodes',
        body: z.object({ values: VALUES.describe(VALUES_TEXT) }).strict(),
        reply: OUTCOME,
        failures: [ERROR_CODES.notReady],
      },
      async ({ body: { values }, caller }) => outcomeOf(await config.change(textsOf(values, settings()), caller)),
    ),
    route(
      {
        ...common,
        method: 'get',
        path: '/config/history',
        summary: 'List the last 100 changes that were made at run time, the newest first',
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
        ...common,
        method: 'post',
        path: '/config/rollback',
        summary: 'Set everything as it was in a version; in version 0 nothing was set at run time',
        body: z.object({ version: z.number().int().min(0) }).strict(),
        reply: OUTCOME,
        failures: [ERROR_CODES.notFound, ERROR_CODES.notReady],
      },
      async ({ body: { version }, caller }) => outcomeOf(await config.rollBack(version, caller)),
    ),
  ]
}

const AS_IN_FILE = 'as the files say'

const isWithin = (path: string, key: string): boolean => path === key || path.startsWith(`${key}.`) || path.startsWith(`${key}[`)

const changedBy = ({ version, changes }: ConfigVersion) => ({ version, changes: [...changes] })

const outcomeOf = (changed: ConfigVersion) => ({
  ...changedBy(changed),
  afterRestart: changed.changes.map(({ path }) => path).filter(needsRestart),
})

/** The values as texts, by path. Throws RequestProblem with all that can't be set. */
function textsOf(values: Readonly<Record<string, unknown>>, settings: readonly EffectiveSetting[]): ReadonlyMap<string, string | null> {
  const texts = new Map<string, string | null>()
  const problems: FieldProblem[] = []
  for (const [name, value] of Object.entries(values)) {
    if (problems.length >= SUGGESTIONS_MAX) break
    const refuse = (message: string): void => void problems.push({ field: `body.values.${name}`, message })
    const found = findRuntimeKey(name)
    if ('problem' in found) refuse(found.problem)
    else {
      const { path } = found
      const winner = settings.find((setting) => isWithin(setting.path, path) && ['environment', 'argument'].includes(setting.origin))
      if (winner !== undefined && value !== null) refuse(`${winner.source} sets it on this node, and wins: take it away there first`)
      else {
        const text = value === null ? null : typeof value === 'string' ? value : JSON.stringify(value)
        const mistakes = text === null ? [] : problemsOf({ version: 0, values: { [path]: text } })
        for (const mistake of mistakes) refuse(`${mistake.value ?? mistake.path}: expected ${mistake.expected ?? 'a key that there is'}`)
        texts.set(path, text)
      }
    }
  }
  if (problems.length > 0) throw new RequestProblem(problems)
  return texts
}

// SPDX-License-Identifier: Apache-2.0
// Admin routes for topic settings that can be changed at run time.

import * as z from 'zod'
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '#contract/change/effect'
import type { TopicEntry } from '#contract/client/topic-settings-client'
import { EFFECTS } from '#contract/http/preview'
import { type ApiRoute, FLAG_PARAM, JSON_VALUE, tenantRoute, withField } from '#contract/http/route'
import type { LossEstimator } from './loss-estimator.ts'
import type { Edit, TopicEditor } from './topic-editor.ts'

const NAME = z
  .string()
  .regex(/^[\w.-]{1,128}$/, 'expected 1 to 128 letters, digits, ".", "_" or "-"')
  .describe('A unique name for this entry.')

const BODY = z.strictObject({
  order: z.number().int().default(0).describe('If several entries match a topic, the one with the lowest order applies.'),
  settings: z
    .record(z.string(), JSON_VALUE)
    .describe('Keys and values of a [[topic]] table: {"filter": "sensors/#", "max_age": "1h", "max_bytes": "16MiB"}.')
    .meta({ examples: [{ filter: 'plant/#', max_age: '1h' }] }),
})

const ENTRY = BODY.extend({ name: NAME }).meta({ id: 'TopicSettings' })

const UPDATE = z.strictObject({
  order: z.number().int().optional().describe('By default unchanged. A new entry comes before those that cover its filter.'),
  settings: z
    .record(z.string(), JSON_VALUE)
    .default({})
    .describe('The keys to change; null removes one. A new entry needs `filter`, and inherits the keys that it omits.')
    .meta({ examples: [{ filter: 'plant/#', max_age: '1h' }] }),
})

const CHANGED = ENTRY.extend({ effects: EFFECTS })

const QUERY = z.object({
  force: FLAG_PARAM.optional().describe(
    'Gives up the order of topics that change their storage, so that nothing waits for the previous one.',
  ),
})

const TAG = 'Topic settings'
const CHANGE = { tag: TAG, path: '/topic-settings/{name}', params: z.object({ name: NAME }), query: QUERY, role: 'operator' } as const

interface Change {
  readonly params: { readonly name: string }
  readonly query: z.output<typeof QUERY>
}

/** A meta-only node has neither effects nor an estimator. */
export function topicSettingsRoutes(editor: TopicEditor, estimator?: LossEstimator): readonly ApiRoute[] {
  const preview = async ({ params: { name }, query: { force } }: Change, edit: (name: string) => Edit) => {
    const { effects } = await withField('body.settings', () => editor.preview(name, edit(name), force))
    return (await estimator?.describe(effects, true)) ?? []
  }
  const store = async ({ params: { name }, query: { force } }: Change, edit: (name: string) => Edit): Promise<z.input<typeof CHANGED>> => {
    const describe = async (found: readonly Effect[]) => (await estimator?.describe(found, false)) ?? []
    const { entry, effects } = await withField('body.settings', () => editor.apply(name, edit(name), describe, force))
    return { ...toResponse(must(entry, 'only a deletion leaves no entry')), effects }
  }
  return [
    tenantRoute(
      {
        method: 'get',
        path: '/topic-settings',
        tag: TAG,
        summary: 'List topic settings, which take precedence over the configuration file',
        role: 'viewer',
        reply: z.object({ data: z.array(ENTRY) }),
      },
      async () => ({ data: (await editor.list()).map(toResponse) }),
    ),
    tenantRoute(
      {
        ...CHANGE,
        method: 'put',
        summary: 'Create or replace topic settings',
        body: BODY,
        reply: CHANGED,
        risk: 'data-loss',
        preview: (request) => preview(request, (name) => replacing(name, request.body)),
      },
      (request) => store(request, (name) => replacing(name, request.body)),
    ),
    tenantRoute(
      {
        ...CHANGE,
        method: 'patch',
        summary: 'Change some topic settings, and keep the others',
        body: UPDATE,
        reply: CHANGED,
        risk: 'data-loss',
        preview: async (request) => await preview(request, (name) => editor.merging({ name, ...request.body })),
      },
      async (request) => await store(request, (name) => editor.merging({ name, ...request.body })),
    ),
    tenantRoute(
      {
        ...CHANGE,
        method: 'delete',
        summary: 'Delete topic settings',
        failures: [ERROR_CODES.notFound],
        risk: 'data-loss',
        preview: (request) => preview(request, deleting),
      },
      async ({ params: { name }, query: { force } }) => void (await editor.apply(name, deleting(name), undefined, force)),
    ),
  ]
}

const replacing =
  (name: string, { order, settings }: z.output<typeof BODY>): Edit =>
  () => ({ name, order, table: settings })

const deleting =
  (name: string): Edit =>
  (entries) => {
    if (entries.some((entry) => entry.name === name)) return undefined
    throw new PlatformError(ERROR_CODES.notFound, `there are no topic settings '${name}'`)
  }

const toResponse = ({ name, order, table }: TopicEntry) => ({ name, order, settings: table as z.infer<typeof BODY>['settings'] })

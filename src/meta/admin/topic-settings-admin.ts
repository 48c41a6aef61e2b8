// SPDX-License-Identifier: Apache-2.0
// Admin routes for topic settings that can be changed at run time.
import { z } from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { TopicEntry, TopicSettingsClient } from '#contract/client/topic-settings-client'
import { type ApiRoute, JSON_VALUE, tenantRoute, withField } from '#contract/http/route'

const NAME = z
  .string()
  .regex(/^[\w.-]{1,128}$/, 'expected 1 to 128 letters, digits, ".", "_" or "-"')
  .describe('A unique name for this entry.')

const BODY = z.strictObject({
  order: z.number().int().default(0).describe('If several entries match a topic, only the one with the lowest order applies.'),
  settings: z
    .record(z.string(), JSON_VALUE)
    .describe('Keys and values of a [[topic]] table: {"filter": "sensors/#", "max_age": "1h", "max_bytes": "16MiB"}.')
    .meta({ examples: [{ filter: 'plant/#', max_age: '1h' }] }),
})

const ENTRY = BODY.extend({ name: NAME }).meta({ id: 'TopicSettings' })

export function topicSettingsRoutes(topicSettings: TopicSettingsClient): readonly ApiRoute[] {
  const common = { tag: 'Topic settings', params: z.object({ name: NAME }) } as const
  return [
    tenantRoute(
      {
        method: 'get',
        path: '/topic-settings',
        tag: 'Topic settings',
        summary: 'List topic settings, which take precedence over the configuration file',
        role: 'viewer',
        reply: z.object({ data: z.array(ENTRY) }),
      },
      async () => ({ data: (await topicSettings.list()).map(toResponse) }),
    ),
    tenantRoute(
      {
        ...common,
        method: 'put',
        path: '/topic-settings/{name}',
        summary: 'Create or update topic settings',
        role: 'operator',
        body: BODY,
        reply: ENTRY,
      },
      async ({ params: { name }, body: { order, settings } }) => {
        await withField('body.settings', () => topicSettings.set({ name, order, table: settings }))
        return { name, order, settings }
      },
    ),
    tenantRoute(
      {
        ...common,
        method: 'delete',
        path: '/topic-settings/{name}',
        summary: 'Delete topic settings',
        role: 'operator',
        failures: [ERROR_CODES.notFound],
      },
      async ({ params: { name } }) => {
        if (!(await topicSettings.remove(name))) throw new PlatformError(ERROR_CODES.notFound, `there are no topic settings '${name}'`)
      },
    ),
  ]
}

const toResponse = ({ name, order, table }: TopicEntry) => ({ name, order, settings: table as z.infer<typeof BODY>['settings'] })

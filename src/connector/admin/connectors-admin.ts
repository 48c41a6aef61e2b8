// SPDX-License-Identifier: Apache-2.0
// Serves connectors, with their actions and the preview of their outputs.
import * as z from 'zod'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { type ApiRoute, firstOf, JSON_VALUE, missingIn, plannedRoute, route, TIME, tenantRoute, withField } from '#contract/http/route'
import { CONNECTORS } from '#contract/resource/connectors'
import { notFound, resourceRoutes, shownSchemaOf } from '#contract/resource/resource-routes'
import { type ConnectorEditor, itemOf, type NamedConnector, withChanges } from './connector-editor.ts'
import type { ConnectorService, ConnectorState } from './connector-service.ts'
import { deadLetterRoutes } from './dead-letters-admin.ts'
import type { PreviewedMessage } from './preview.ts'

const PREVIEW = z.strictObject({
  settings: CONNECTORS.settings.settings,
  name: z
    .string()
    .min(1)
    .max(64)
    .optional()
    .describe('Preview as an edit of this connector. `hints` then name what the edit would change besides the outputs.'),
  topic: z.string().min(1).default('test').describe('Topic of the message.'),
  payload: z.string().max(65_536).default('').describe('Payload of the message.'),
  clientId: z.string().max(1024).default('sample-client').describe('Client id of the publisher.'),
  userName: z.string().max(1024).default('sample-user').describe('User name of the publisher.'),
  last: z.number().int().min(1).max(1000).optional().describe('Run on this many of the newest stored messages instead.'),
})

const PREVIEWED_MESSAGE = z.object({
  topic: z.string(),
  storedAt: TIME,
  input: z.string().describe('The beginning of the payload, after `decode`.'),
  outcome: z.enum(['matched', 'filtered', 'failed']),
  outputCount: z.number().int(),
  outputs: z.array(JSON_VALUE).describe('The first outputs, as the sink would be sent them.'),
  reason: z.string().optional().describe('Why the message would become a dead letter.'),
})

const ACTION = {
  tag: CONNECTORS.tag,
  tenancy: 'per-tenant',
  role: 'operator',
  params: z.object(CONNECTORS.key),
  failures: [ERROR_CODES.notFound],
} as const

const inSettings = <T>(part: () => Promise<T>): Promise<T> => withField('body.settings', part)

export function connectorRoutes(service: ConnectorService, editor: ConnectorEditor): readonly ApiRoute[] {
  const existing = async (name: string): Promise<NamedConnector> => {
    const connector = await editor.find(name)
    if (connector === undefined) throw notFound(CONNECTORS, { name })
    return connector
  }
  const show = async (connector: NamedConnector) =>
    toResponse((await service.list([[connector.name, connector]])).connectors[0] as ConnectorState)
  const pausing = (verb: 'pause' | 'resume', summary: string): ApiRoute =>
    route(
      {
        ...ACTION,
        method: 'post',
        path: `/connectors/{name}/${verb}`,
        summary,
        risk: 'none',
        audit: 'repair',
        reply: shownSchemaOf(CONNECTORS),
      },
      async ({ params: { name } }) => {
        await service.setPaused(await existing(name), verb === 'pause')
        return await show(await existing(name))
      },
    )
  return [
    ...resourceRoutes<typeof CONNECTORS, NamedConnector>(CONNECTORS, {
      all: () => editor.all(),
      find: ({ name }) => editor.find(name),
      cached: ({ name }) => editor.cached(name),
      itemOf,
      show,
      list: async ({ limit }) => {
        const { connectors, missing } = await service.list()
        const { data, meta } = firstOf(connectors, limit, toResponse)
        return { data, meta: { ...meta, ...missingIn(missing) } }
      },
      check: (item, { current, tenant }) => inSettings(() => editor.check(item, current, tenant)),
      merge: ({ name, settings = {} }, current) => ({
        name,
        isPaused: current?.isPaused ?? false,
        settings: withChanges(current?.table ?? {}, settings),
      }),
      plan: async (item, current) => {
        const { effects, commit } = await inSettings(() => editor.plan(item, current))
        return {
          effects: (context) => inSettings(async () => await effects(context)),
          commit: (precondition) => inSettings(() => commit(precondition)),
        }
      },
      planDeletion: (current) => editor.planDeletion(current),
    }),
    pausing('pause', 'Pause a connector; messages wait for it in the logs'),
    pausing('resume', 'Resume a connector, or retry immediately'),
    plannedRoute(
      {
        ...ACTION,
        method: 'delete',
        path: '/connectors/{name}/backlog',
        summary: 'Discard the messages that a connector has not forwarded',
        risk: 'data-loss',
      },
      async ({ params: { name } }) => service.planPurge(await existing(name)),
    ),
    previewRoute(service),
    ...deadLetterRoutes(service),
  ]
}

const previewRoute = (service: ConnectorService): ApiRoute =>
  tenantRoute(
    {
      method: 'post',
      path: '/connector-preview',
      returnsMessages: true,
      tag: 'Connectors',
      summary: 'Preview the output for a sample or for stored messages, without sending it',
      role: 'admin',
      body: PREVIEW,
      risk: 'none',
      audit: 'event',
      reply: z.object({
        isCarried: z.boolean().describe('Whether the connector would forward the message.'),
        result: JSON_VALUE.optional().describe('What the sink would be sent; with `each`, for the first output.'),
        outputs: z.array(JSON_VALUE).optional().describe('With `each`: the first outputs.'),
        messages: z.array(PREVIEWED_MESSAGE).optional().describe('With `last`: the newest first.'),
        counts: z.object({ matched: z.number().int(), filtered: z.number().int(), failed: z.number().int() }).optional(),
        hints: z.array(z.string()).readonly().optional().describe('Why the outputs may not be as intended, or not reach their consumers.'),
      }),
    },
    async ({ body: { settings, topic, payload, last, ...options } }) => {
      if (last !== undefined) {
        const { results, hints } = await inSettings(() => service.previewStored(settings, last, options))
        return { ...storedPreviewOf(results), ...(hints.length > 0 && { hints }) }
      }
      const { results, hints } = await inSettings(() => service.preview(settings, topic, Buffer.from(payload), options))
      const outputs = results.filter((result) => result !== undefined) as z.input<typeof JSON_VALUE>[]
      return {
        isCarried: results.length > 0,
        ...(outputs.length > 0 && { result: outputs[0] }),
        ...('each' in settings && { outputs }),
        ...(hints.length > 0 && { hints }),
      }
    },
  )

function storedPreviewOf(previewed: readonly PreviewedMessage[]) {
  const counts = { matched: 0, filtered: 0, failed: 0 }
  for (const { outcome } of previewed) counts[outcome]++
  const messages = previewed.map(({ timeMs, outputs, ...message }) => ({
    ...message,
    storedAt: formatRfc3339(timeMs),
    outputs: outputs as z.input<typeof JSON_VALUE>[],
  }))
  return { isCarried: counts.matched > 0, counts, messages }
}

const toResponse = ({ lastError, ...state }: ConnectorState) => ({
  ...state,
  ...(lastError && { lastError: { message: lastError.message, ...(lastError.atMs > 0 && { at: formatRfc3339(lastError.atMs) }) } }),
})

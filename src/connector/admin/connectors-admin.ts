// SPDX-License-Identifier: Apache-2.0
// Connector routes. Creating a connector needs the admin role, because it can read any topic and reach any host that the node can.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { type ApiRoute, JSON_VALUE, MISSING_NODES, missingIn, TIME, tenantRoute, withField } from '#contract/http/route'
import type { ConnectorTable } from '../definition/definition.ts'
import { NAME } from './connector-name.ts'
import type { ConnectorService, ConnectorState } from './connector-service.ts'
import { deadLetterRoutes } from './dead-letters-admin.ts'
import type { PreviewedMessage } from './preview.ts'

const SETTINGS = z
  .record(z.string(), JSON_VALUE)
  .describe('Keys and values of a [[connector]] table: {"type": "http", "filter": "plant/#", "url": "https://example.org/in"}.')
  .meta({ examples: [{ type: 'file', filter: 'plant/#', file: 'plant.jsonl' }] })

const CONNECTOR = z
  .object({
    name: NAME,
    type: z.string(),
    state: z
      .enum(['running', 'retrying', 'blocked', 'paused', 'starting'])
      .describe('retrying: the remote system is unavailable. blocked: the configuration must be fixed. Nothing is lost meanwhile.'),
    node: z.number().int().optional().describe('Where it runs.'),
    lastError: z.object({ message: z.string(), at: TIME.optional() }).optional(),
    lag: z
      .object({
        records: z
          .number()
          .int()
          .describe('Backlog in messages, including other topics in the same logs and records behind an open Kafka transaction.'),
        seconds: z.number().describe('Age of the oldest buffered message, or time spent waiting for an open Kafka transaction.'),
      })
      .optional(),
    rate: z.number().optional().describe('Messages forwarded in the last second.'),
    written: z.number().int().describe('Messages forwarded so far.'),
    deadLetters: z.number().int().describe('Messages that the sink has refused so far, including replayed ones.'),
    waitingDeadLetters: z.number().int().optional().describe('Dead letters that can be replayed, up to 100,000. Absent while unknown.'),
    lost: z
      .number()
      .int()
      .describe(
        'Messages that retention removed before they could be forwarded, that were given up with their filter, or that a source could not store.',
      ),
    inputs: z
      .object({
        forwarded: z.number().int().describe('All outputs were written.'),
        filtered: z.number().int().describe('`where` or `each` left no output, or the message had expired or would have looped.'),
        deadLettered: z.number().int().describe('The input or one of its outputs became a dead letter.'),
      })
      .optional()
      .describe('The finished inputs by outcome, without replays. Absent for bridges and links.'),
    whereErrors: z.number().int().optional().describe('Failed evaluations of `where`. See `lastError`.'),
    settings: SETTINGS.describe('As it was created. Secrets are left out.'),
  })
  .meta({ id: 'Connector' })

const PREVIEW = z.strictObject({
  settings: SETTINGS,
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

const BY_NAME = { tag: 'Connectors', params: z.object({ name: NAME }), failures: [ERROR_CODES.notFound] } as const

export function connectorRoutes(service: ConnectorService): readonly ApiRoute[] {
  const found = async (name: string): Promise<z.input<typeof CONNECTOR>> => {
    const { connectors } = await service.list()
    const connector = connectors.find((one) => one.name === name)
    if (connector === undefined) throw unknown(name)
    return toResponse(connector)
  }
  const change = (verb: 'pause' | 'resume', summary: string): ApiRoute =>
    tenantRoute(
      { ...BY_NAME, method: 'post', path: `/connectors/{name}/${verb}`, summary, role: 'operator', risk: 'none', reply: CONNECTOR },
      async ({ params: { name } }) => {
        if (!(await service.setPaused(name, verb === 'pause'))) throw unknown(name)
        return await found(name)
      },
    )
  return [
    tenantRoute(
      {
        method: 'get',
        path: '/connectors',
        tag: 'Connectors',
        summary: 'List connectors with their state and progress',
        role: 'viewer',
        reply: z.object({ data: z.array(CONNECTOR), meta: z.object(MISSING_NODES) }),
      },
      async () => {
        const { connectors, missing } = await service.list()
        return { data: connectors.map(toResponse), meta: missingIn(missing) }
      },
    ),
    tenantRoute(
      { ...BY_NAME, method: 'get', path: '/connectors/{name}', summary: 'Show a connector', role: 'viewer', reply: CONNECTOR },
      ({ params: { name } }) => found(name),
    ),
    tenantRoute(
      {
        method: 'put',
        path: '/connectors/{name}',
        tag: 'Connectors',
        params: z.object({ name: NAME }),
        summary: 'Create or change a connector; it keeps its offsets',
        role: 'admin',
        body: z.strictObject({ settings: SETTINGS }),
        failures: [ERROR_CODES.conflict],
        risk: 'data-loss',
        preview: ({ params: { name }, body: { settings }, isDryRun }) =>
          withField('body.settings', () => service.effectsOfSet(name, settings, isDryRun)),
        reply: CONNECTOR,
      },
      async ({ params: { name }, body: { settings } }) => {
        await withField('body.settings', () => service.set(name, settings))
        return await found(name)
      },
    ),
    updateRoute(service, found),
    change('pause', 'Pause a connector; messages wait for it in the logs'),
    change('resume', 'Resume a connector, or retry immediately'),
    deleteRoute(service),
    purgeRoute(service),
    previewRoute(service),
    ...deadLetterRoutes(service),
  ]
}

const purgeRoute = (service: ConnectorService): ApiRoute =>
  tenantRoute(
    {
      ...BY_NAME,
      method: 'delete',
      path: '/connectors/{name}/backlog',
      summary: 'Discard the messages that a connector has not forwarded',
      role: 'operator',
      risk: 'data-loss',
      preview: async ({ params: { name } }) => {
        const effects = await service.effectsOfPurge(name)
        if (effects === undefined) throw unknown(name)
        return effects
      },
    },
    async ({ params: { name } }) => {
      if (!(await service.purge(name))) throw unknown(name)
    },
  )

function updateRoute(service: ConnectorService, found: (name: string) => Promise<z.input<typeof CONNECTOR>>): ApiRoute {
  const changed = (name: string, changes: ConnectorTable): ConnectorTable => {
    const table = service.withChanges(name, changes)
    if (table === undefined) throw unknown(name)
    return table
  }
  return tenantRoute(
    {
      ...BY_NAME,
      method: 'patch',
      path: '/connectors/{name}',
      summary: 'Change some settings of a connector; null removes one',
      role: 'admin',
      body: z.strictObject({ settings: SETTINGS.meta({ examples: [{ filter: 'plant/+' }] }) }),
      failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
      risk: 'data-loss',
      preview: ({ params: { name }, body, isDryRun }) =>
        withField('body.settings', () => service.effectsOfSet(name, changed(name, body.settings), isDryRun)),
      reply: CONNECTOR,
    },
    async ({ params: { name }, body }) => {
      await withField('body.settings', () => service.set(name, changed(name, body.settings)))
      return await found(name)
    },
  )
}

const deleteRoute = (service: ConnectorService): ApiRoute =>
  tenantRoute(
    {
      ...BY_NAME,
      method: 'delete',
      path: '/connectors/{name}',
      summary: 'Delete a connector',
      role: 'admin',
      risk: 'data-loss',
      preview: async ({ params: { name } }) => {
        const effects = await service.effectsOfRemoval(name)
        if (effects === undefined) throw unknown(name)
        return effects
      },
    },
    async ({ params: { name } }) => {
      if (!(await service.remove(name))) throw unknown(name)
    },
  )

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
        const { results, hints } = await withField('body.settings', () => service.previewStored(settings, last, options))
        return { ...storedPreviewOf(results), ...(hints.length > 0 && { hints }) }
      }
      const { results, hints } = await withField('body.settings', () => service.preview(settings, topic, Buffer.from(payload), options))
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

const unknown = (name: string): PlatformError => new PlatformError(ERROR_CODES.notFound, `there is no connector '${name}'`)

function toResponse({ lastError, settings, ...state }: ConnectorState): z.input<typeof CONNECTOR> {
  return {
    ...state,
    ...(lastError && { lastError: { message: lastError.message, ...(lastError.atMs > 0 && { at: formatRfc3339(lastError.atMs) }) } }),
    settings: settings as z.input<typeof SETTINGS>,
  }
}

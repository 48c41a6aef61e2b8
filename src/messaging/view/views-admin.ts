// SPDX-License-Identifier: Apache-2.0
// Admin API routes that list, create and delete the views of one protocol.
import * as z from 'zod'
import { ignoreFailure } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isInternalTopic, isValidFilter, isValidTopic } from '#base/topic-filter'
import type { Effect } from '#contract/change/effect'
import { type ApiRoute, type RouteSource, tenantRoute } from '#contract/http/route'
import { isShared } from '../share/share-filter.ts'
import { describeView, VIEW_NOUNS, type View, type ViewProtocol, type ViewRegistry } from './view-registry.ts'

/** What a protocol adds to the administration of its views. */
export interface ViewRules {
  readonly protocol: ViewProtocol
  readonly path: string
  readonly tag: string
  readonly name: z.ZodString
  /** Rejects if one of the protocol's own topics has the name. */
  requireFreeName(view: View): Promise<void>
  creationEffects(view: View): readonly Effect[]
  /** Resolves when clients can read the new view. */
  created?(): Promise<void>
  /** What becomes of the progress of groups when a view is deleted, as a clause. */
  progressAfterDeletion(view: View): string
}

const FILTER_LENGTH_MAX = 1024

const FILTER = z
  .string()
  .max(FILTER_LENGTH_MAX)
  .refine(isValidFilter, { error: 'expected a topic filter: "+" and "#" alone in their level, "#" in the last', abort: true })
  .refine((filter) => isValidTopic(filter.replaceAll(/[+#]/g, 'x'), Number.POSITIVE_INFINITY), 'expected Unicode text without NUL')
  .refine((filter) => !isShared(filter), 'expected a filter without "$share/": the consumers of a group share its messages anyway')
  .refine((filter) => !isInternalTopic(filter), 'internal topics are closed to clients')
  .describe('MQTT topic filter. Matching messages are stored at every QoS.')

const VIEW = z
  .object({
    name: z.string(),
    filter: z.string(),
    source: z.enum(['file', 'api']).describe("'file': from the configuration of the answering node, and changed only there."),
  })
  .meta({ id: 'View' })

const replyOf = (views: ViewRegistry, view: View): z.input<typeof VIEW> => ({
  name: view.name,
  filter: view.filter,
  source: views.isStored(view) ? 'api' : 'file',
})

export const viewRoutes = (views: ViewRegistry, rules: ViewRules): readonly RouteSource[] => [
  () => [listRoute(views, rules), createRoute(views, rules), deleteRoute(views, rules)],
]

const listRoute = (views: ViewRegistry, { protocol, path, tag }: ViewRules): ApiRoute =>
  tenantRoute(
    {
      method: 'get',
      path,
      tag,
      summary: `List the ${VIEW_NOUNS[protocol]}s of MQTT filters`,
      role: 'viewer',
      reply: z.object({ data: z.array(VIEW) }),
    },
    async () => {
      await views.upToDate().catch(ignoreFailure)
      return { data: views.all(protocol).map((view) => replyOf(views, view)) }
    },
  )

function createRoute(views: ViewRegistry, rules: ViewRules): ApiRoute {
  const { protocol, path, tag } = rules
  /** Resolves with false if an equal view exists. */
  const validate = async (view: View): Promise<boolean> => {
    await views.upToDate()
    views.checkCreation(view)
    await rules.requireFreeName(view)
    return views.find(protocol, view.name) === undefined
  }
  return tenantRoute(
    {
      method: 'post',
      path,
      tag,
      summary: `Create a ${VIEW_NOUNS[protocol]} of an MQTT filter`,
      role: 'admin',
      body: z.strictObject({ name: rules.name, filter: FILTER }).meta({ examples: [{ name: 'telemetry', filter: 'sensors/#' }] }),
      reply: VIEW,
      failures: [ERROR_CODES.conflict, ERROR_CODES.quotaExceeded],
      risk: 'both',
      preview: async ({ body }) => ((await validate({ ...body, protocol })) ? rules.creationEffects({ ...body, protocol }) : []),
    },
    async ({ body }) => {
      const view = { ...body, protocol }
      await validate(view)
      await views.create(view)
      await rules.created?.()
      return replyOf(views, view)
    },
  )
}

function deleteRoute(views: ViewRegistry, rules: ViewRules): ApiRoute {
  const { protocol, path, tag } = rules
  return tenantRoute(
    {
      method: 'delete',
      path: `${path}/{name}`,
      tag,
      summary: `Delete a ${VIEW_NOUNS[protocol]} of an MQTT filter, and keep the messages`,
      role: 'admin',
      params: z.object({ name: z.string() }),
      failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
      risk: 'data-loss',
      preview: async ({ params: { name } }) => {
        await views.upToDate()
        return deletionEffects(views, rules, views.requireStored({ protocol, name }))
      },
    },
    ({ params: { name } }) => views.remove({ protocol, name }),
  )
}

function deletionEffects(views: ViewRegistry, rules: ViewRules, view: View): readonly Effect[] {
  const inFile = views.inFile(view)
  const loss: Effect = { kind: 'backlog-loss', message: `${describeView(view)} ends, and ${rules.progressAfterDeletion(view)}` }
  if (inFile === undefined)
    return [
      loss,
      { kind: 'data-loss', message: `new QoS 0 messages of '${view.filter}' are stored only if a setting or another reader needs them` },
    ]
  const successor: Effect = {
    kind: 'notice',
    message: `the [[${view.protocol}.topic]] table of that name applies again, with the filter '${inFile.filter}'`,
  }
  return inFile.filter === view.filter && view.uid === undefined ? [successor] : [loss, successor]
}

// SPDX-License-Identifier: Apache-2.0
// Admin API routes for the RocketMQ names of MQTT filters. Any other RocketMQ topic exists without being created.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasWildcard } from '#base/topic-filter'
import { requireKnown } from '#contract/client/confirmation'
import type { ApiRoute } from '#contract/http/route'
import { type View, viewRoutes } from '#messaging'
import type { RocketmqContext } from '../context.ts'
import { resolveTopic } from '../topic.ts'

export const rocketmqTopicRoutes = (context: RocketmqContext): readonly ApiRoute[] =>
  viewRoutes(context.shared.messaging.views, {
    protocol: 'rocketmq',
    requireFreeName: (view) => requireNoMessages(context, view),
    creationEffects: ({ name, filter }) =>
      hasWildcard(filter) ? [{ kind: 'notice', message: `producers cannot send to '${name}', because its filter has wildcards` }] : [],
    progressAfterDeletion: ({ name }) =>
      `its clients use the MQTT topic '${name}' instead; groups keep their progress until they are deleted`,
  })

/** The view would hide the stored topic of its name from RocketMQ clients. */
async function requireNoMessages(context: RocketmqContext, { name, filter }: View): Promise<void> {
  if (resolveTopic(context, name).filter === filter) return
  const { engine } = context
  await engine.partitions.catchUp([])
  const logs = engine.rangeQueues.logsOf(name)
  await requireKnown(engine, logs)
  for (const log of logs)
    if ((await engine.partitions.endOfMatching(log, name)) !== undefined)
      throw new PlatformError(
        ERROR_CODES.conflict,
        `the topic '${name}' has messages, which RocketMQ clients could no longer read; choose another name`,
      )
}

// SPDX-License-Identifier: Apache-2.0
// Admin API routes for Kafka views.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { quoted } from '#broker'
import type { Effect } from '#contract/change/effect'
import { bestEffort, widening } from '#contract/http/preview'
import type { ApiRoute } from '#contract/http/route'
import { type View, viewRoutes } from '#messaging'
import type { KafkaContext } from '../context.ts'
import type { TopicDeps } from '../topic/topic-deps.ts'

/** How long a creation waits for the search of earlier messages, which then continues in the background. */
const SEARCH_MS_MAX = 2000

export const kafkaViewRoutes = ({ context, topics }: TopicDeps): readonly ApiRoute[] =>
  viewRoutes(context.shared.messaging.views, {
    protocol: 'kafka',
    async requireFreeName({ name }) {
      await topics.upToDate()
      const topic = topics.stored(name)
      if (topic !== undefined)
        throw new PlatformError(
          ERROR_CODES.conflict,
          `there is a Kafka topic '${name}', which a client may have created by asking for it; delete the topic or choose another name`,
        )
    },
    creationEffects: (view) => [
      ...accessEffects(context, view),
      ...topics.views.noticesOf(view).map((message): Effect => ({ kind: 'notice', message })),
    ],
    afterWrite: () => bestEffort(context.ports.clock, SEARCH_MS_MAX, topics.views.complete()),
    progressAfterDeletion: () => 'its groups lose their offsets',
  })

/** A Kafka ACL that allows the name opens the filter, unless a rule decides. */
function accessEffects({ managedSecurity }: KafkaContext, view: View): readonly Effect[] {
  const users = [...managedSecurity.bindings.entries.values()]
    .filter(
      ({ resourceType, permission, operation }) =>
        resourceType === 'topic' && permission === 'allow' && ['read', 'all'].includes(operation),
    )
    .filter(({ patternType, name }) => (patternType === 'prefixed' ? view.name.startsWith(name) : name === '*' || name === view.name))
    .map(({ user }) => user)
  return users.length === 0
    ? []
    : widening(`Kafka ACLs let ${quoted(users)} read '${view.filter}' through the view, unless an ACL rule denies it`)
}

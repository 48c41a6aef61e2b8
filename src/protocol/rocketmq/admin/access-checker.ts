// SPDX-License-Identifier: Apache-2.0
// Decides the requests of a RocketMQ client that is not connected.
import { hasWildcard } from '#base/topic-filter'
import type { AccessChecker } from '#broker'
import { groupAclName } from '../group/group.ts'
import { filterOf, RESOURCE, type TopicContext } from '../topic.ts'

export const rocketmqAccess = (context: TopicContext): AccessChecker => ({
  actions: { publish: undefined, subscribe: undefined, 'use-group': undefined },

  decide(_policy, access, { action, name }) {
    if (action === 'use-group') return RESOURCE.decide(access, 'subscribe', groupAclName(name), undefined)
    const filter = filterOf(context, name)
    if (action === 'subscribe') return RESOURCE.decide(access, action, filter, undefined)
    return !hasWildcard(filter) && RESOURCE.decide(access, 'publish', filter, undefined)
  },

  requestsOn: () => [],
})

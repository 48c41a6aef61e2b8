// SPDX-License-Identifier: Apache-2.0
// Decides the requests of an MQTT client that is not connected.
import { hasWildcard } from '#base/topic-filter'
import type { AccessChecker, AccessRequest } from '#broker'

const DELAYED = /^\$delayed\/[^/]*\/(.+)$/s
const EXCLUSIVE = '$exclusive/'
const REPLAY = '$replay/'
const ALL_QOS = [0, 1, 2]

export const MQTT_ACCESS: AccessChecker = {
  actions: { publish: undefined, retain: undefined, subscribe: undefined, replay: 'security.allow_replay' },

  decide(_policy, access, { action, name, qos = 1 }) {
    if (action === 'publish' || action === 'retain') {
      const delayed = DELAYED.exec(name)?.[1]
      return !hasWildcard(name) && access.mayPublish(delayed ?? name, qos, action === 'retain', delayed && name)
    }
    const isExclusive = name.startsWith(EXCLUSIVE)
    const filter = isExclusive ? name.slice(EXCLUSIVE.length) : name
    // A subscription to one topic that is admitted, and then gets nothing, is no access.
    const isOfUse = hasWildcard(filter) || access.maySubscribe(filter, qos, isExclusive)
    return isOfUse && access.admitSubscription(filter, qos, isExclusive, action === 'replay')
  },

  requestsOn(name) {
    const requestsOf = (actions: readonly string[], topic = name): readonly AccessRequest[] =>
      actions.flatMap((action) => ALL_QOS.map((qos) => ({ action, name: topic, qos })))
    if (name.startsWith(REPLAY)) return requestsOf(['replay'], name.slice(REPLAY.length))
    if (DELAYED.test(name)) return requestsOf(['publish', 'retain'])
    if (/^\$(amqp|kafka)\//.test(name)) return []
    const isSubscription = hasWildcard(name) || /^\$(share|exclusive|rocketmq)\//.test(name)
    return requestsOf(isSubscription ? ['subscribe'] : ['publish', 'retain', 'subscribe'])
  },
}

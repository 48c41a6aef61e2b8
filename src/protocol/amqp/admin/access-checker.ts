// SPDX-License-Identifier: Apache-2.0
// Decides the requests of an AMQP client that is not connected. Publishing names an exchange, and subscribing a queue.
import type { AccessChecker } from '#broker'
import { isPermitted, mayOpen, type Permission, type ResourceType } from '../permissions.ts'
import { TOPIC_EXCHANGE, TOPIC_VHOST } from '../topic/names.ts'
import { mayPublishKey } from '../topic/topic-permissions.ts'
import { DEFAULT_VHOST } from '../topology/model.ts'

/** A binding needs both 'bind' on its exchange and 'bind-queue' on its queue. */
const ACTIONS: Readonly<Record<string, readonly [Permission, ResourceType]>> = {
  publish: ['write', 'exchange'],
  subscribe: ['read', 'queue'],
  bind: ['read', 'exchange'],
  'bind-queue': ['write', 'queue'],
  'configure-queue': ['configure', 'queue'],
  'configure-exchange': ['configure', 'exchange'],
}

const ACL_NAME = /^\$amqp\/([^/]*)\/(configure-)?(queue|exchange)\/([^+#]+)$/s

/** The inverse of `escapeLevel`. */
const unescaped = (level: string): string => level.replace(/%(2F|2B|23|25)/g, decodeURIComponent)

export const AMQP_ACCESS: AccessChecker = {
  actions: Object.fromEntries(Object.keys(ACTIONS).map((action) => [action, undefined])),

  decide(_policy, access, { action, name, vhost = DEFAULT_VHOST, routingKey }) {
    const [permission, type] = ACTIONS[action] as (typeof ACTIONS)[string]
    if (!mayOpen(access, vhost) || !isPermitted(access, permission, type, vhost, name)) return false
    if (action !== 'publish' || routingKey === undefined) return true
    if (name === TOPIC_EXCHANGE && vhost === TOPIC_VHOST) return mayPublishKey({ access }, routingKey)
    return access.grants?.allowsKey('write', vhost, name, routingKey) !== false
  },

  requestsOn(aclName) {
    const [, vhost, configure, type, levels] = ACL_NAME.exec(aclName) ?? []
    if (vhost === undefined || levels === undefined) return []
    const resource = { vhost: unescaped(vhost), name: unescaped(levels.replaceAll('/', '.')) }
    return Object.entries(ACTIONS)
      .filter(([, [permission, own]]) => own === type && (permission === 'configure') === (configure !== undefined))
      .map(([action]) => ({ action, ...resource }))
  },
}

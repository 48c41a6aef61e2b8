// SPDX-License-Identifier: Apache-2.0
// RabbitMQ's three permissions, decided by the user's patterns, if it has any, and by ACL rules. To the rules, the queue 'orders.new' is
// '$amqp/VHOST/queue/orders/new', so that a filter can cover a prefix. Reading is `subscribe` and writing is `publish`. Configuring is
// `publish` on '$amqp/VHOST/configure-queue/orders/new'.
import { type Access, escapeLevel, IMPLIED_QOS, type Permission } from '#broker'

export type { Permission }
export type ResourceType = 'queue' | 'exchange'

const DEFAULT_EXCHANGE = 'amq.default'

const vhostAclName = (vhost: string): string => `$amqp/${escapeLevel(vhost)}`

/** Rules cannot foresee generated queue names, so all of them are 'amq.gen'. */
function aclName(permission: Permission, type: ResourceType, vhost: string, name: string): string {
  const levels = escapeLevel(name.startsWith('amq.gen-') ? 'amq.gen' : name || DEFAULT_EXCHANGE).replaceAll('.', '/')
  return `${vhostAclName(vhost)}/${permission === 'configure' ? 'configure-' : ''}${type}/${levels}`
}

/** Among ACL rules, only a denial that spells out the virtual host refuses a connection. */
export function mayOpen(access: Access, vhost: string): boolean {
  const name = vhostAclName(vhost)
  if (access.deniesByName(name, IMPLIED_QOS)) return false
  return access.grants?.hasVhost(vhost) !== false || access.mayPerform('subscribe', name, IMPLIED_QOS, false)
}

export function isPermitted(access: Access, permission: Permission, type: ResourceType, vhost: string, name: string): boolean {
  const may = (wanted: Permission, isGranted: boolean): boolean =>
    access.mayPerform(wanted === 'read' ? 'subscribe' : 'publish', aclName(wanted, type, vhost, name), IMPLIED_QOS, isGranted)
  if (!may(permission, access.grants?.allows(permission, vhost, name || DEFAULT_EXCHANGE) === true)) return false
  // A rule that denies all use of a resource also protects it from deletion.
  return permission !== 'configure' || may('read', true) || may('write', true)
}

/** A passive declaration. RabbitMQ 4.2 asks for no permission, so a restricted user needs only its virtual host and no denial. */
export function mayInspect(access: Access, type: ResourceType, vhost: string, name: string): boolean {
  const isGranted = access.grants?.hasVhost(vhost) === true
  const topic = aclName('read', type, vhost, name)
  return access.mayPerform('subscribe', topic, IMPLIED_QOS, isGranted) || access.mayPerform('publish', topic, IMPLIED_QOS, isGranted)
}

/** Whether the client has any permission on the resource. */
export const mayUse = (access: Access, type: ResourceType, vhost: string, name: string): boolean =>
  isPermitted(access, 'read', type, vhost, name) ||
  isPermitted(access, 'write', type, vhost, name) ||
  (access.grants !== undefined && isPermitted(access, 'configure', type, vhost, name))

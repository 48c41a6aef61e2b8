// SPDX-License-Identifier: Apache-2.0
// What the sender of a request may see and do. A user has its AMQP permissions, and its tags widen what it sees. An operator has a role.

import type { ClientScope } from '#broker'
import type { AuditActor } from '#contract/client/audit'
import { hasRole, type Caller as Operator, type Role } from '#contract/http/route'
import type { ConnectionFilter } from '../admin/brokers.ts'
import { Authorizer } from '../channel/authorizer.ts'
import { isPermitted, mayOpen, mayUse, type ResourceType } from '../permissions.ts'
import type { BindingDeclaration, ConnectionId, Exchange, Queue } from '../topology/model.ts'
import { FOREIGN_OBJECT, notAuthorised, Refusal } from './reply.ts'

/** Each of RabbitMQ's tags, with the tags that grant it. */
const GRANTED_BY = {
  management: ['management', 'policymaker', 'monitoring', 'administrator'],
  policymaker: ['policymaker', 'administrator'],
  monitoring: ['monitoring', 'administrator'],
  administrator: ['administrator'],
} as const

/** The lowest role of an operator, and the tag of a user. Without a tag, every user passes and its permissions decide. */
export interface Requirement {
  readonly role: Role
  readonly tag?: keyof typeof GRANTED_BY
}

export interface Caller {
  readonly kind: 'user' | 'operator'
  readonly name: string
  readonly login: AuditActor['login']
  readonly tags: readonly string[]
  /** What the topology is told about the caller's connection, which decides about exclusive queues. */
  readonly connection: ConnectionId | undefined
  /** The connections that the caller may see; undefined for none. */
  readonly connections: ConnectionFilter | undefined
  meets(requirement: Requirement): boolean
  /** Whether the caller may look into the virtual host. */
  seesInto(vhost: string): boolean
  /** Whether the caller may learn if such an object exists, in a virtual host that it sees into. */
  seesName(type: ResourceType, vhost: string, name: string): boolean
  sees(object: Queue | Exchange): boolean
  seesBinding(binding: BindingDeclaration): boolean
  /** Undefined for an operator, to whom ACL rules do not apply. Throws if a user may not open the virtual host. */
  authorizer(vhost: string): Authorizer | undefined
}

export const vhostRefusal = (vhost: string, userName: string): Refusal =>
  notAuthorised(`access to vhost '${vhost}' refused for user '${userName}'`, 'User not authorised to access virtual host')

const TAG_REASONS = {
  management: 'Not management user',
  policymaker: FOREIGN_OBJECT,
  monitoring: 'Not monitor user',
  administrator: 'Not administrator user',
}

export const requirementRefusal = ({ kind, name }: Caller, { role, tag }: Requirement): Refusal =>
  kind === 'user'
    ? notAuthorised(`this requires the tag ${tag}, which ${name} lacks`, tag && TAG_REASONS[tag])
    : new Refusal(401, 'not_authorised', `this requires the role ${role}, which ${name} lacks`)

export const operatorCaller = ({ name, role, login }: Operator): Caller => ({
  kind: 'operator',
  name,
  login,
  tags: [role === 'admin' ? 'administrator' : 'monitoring'],
  connection: undefined,
  connections: {},
  meets: (requirement) => hasRole(role, requirement.role),
  seesInto: () => true,
  seesName: () => true,
  sees: () => true,
  seesBinding: () => true,
  authorizer: () => undefined,
})

/** Connections are numbered from 1, so this one owns no exclusive queue. */
const OTHER_CONNECTION: ConnectionId = 0

export function userCaller(scope: ClientScope, name: string): Caller {
  const { access } = scope
  const { tags } = access
  const has = (tag: keyof typeof GRANTED_BY): boolean => GRANTED_BY[tag].some((granting) => tags.includes(granting))
  const isTagged = has('management')
  const seesName: Caller['seesName'] = (type, vhost, objectName) => isTagged || mayUse(access, type, vhost, objectName)
  return {
    kind: 'user',
    name,
    login: 'client',
    tags,
    connection: OTHER_CONNECTION,
    connections: has('monitoring') ? {} : isTagged ? { user: name } : undefined,
    meets: ({ tag }) => tag === undefined || has(tag),
    seesInto: (vhost) => has('administrator') || mayOpen(access, vhost),
    seesName,
    // Without a tag: what a passive declaration would find.
    sees: (object) => isTagged || (!(object.kind === 'queue' && object.isExclusive) && seesName(object.kind, object.vhost, object.name)),
    // Without a tag: a queue's implicit binding, and those that the user could make.
    seesBinding: ({ vhost, source, destinationKind, destination }) =>
      isTagged ||
      source === '' ||
      (isPermitted(access, 'read', 'exchange', vhost, source) && isPermitted(access, 'write', destinationKind, vhost, destination)),
    authorizer: (vhost) => {
      if (!mayOpen(access, vhost)) throw vhostRefusal(vhost, name)
      return new Authorizer(scope, name, vhost)
    },
  }
}

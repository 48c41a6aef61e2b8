// SPDX-License-Identifier: Apache-2.0
// Groups the entries of a definitions file by the object that they define. A user is one object with its tags and permissions.
import { groupBy } from '#base/collection/group-by'
import { userNameOf } from '#base/text/saslprep'
import { describeResource } from '../../../codec/amqp-error.ts'
import type { PolicyKind } from '../../../topology/policy-model.ts'
import type { AdminDeps } from '../../common-admin.ts'
import type { Definitions, Entry } from '../file-admin.ts'
import { describePolicy, OPERATOR_POLICY } from '../policy-plan.ts'
import { describeBinding } from '../topology-plan.ts'

export type AnyEntry = Definitions[keyof Definitions][number]

export interface DefinedObject {
  /** Identifies the object in the ledger, so it is part of the stored format. */
  readonly id: readonly unknown[]
  /** The object's name in an `ImportReport`. */
  readonly subject: string
  /** The virtual host that contains the object. */
  readonly vhost?: string
  readonly entries: readonly AnyEntry[]
  /** The object's changeable settings in the cluster, as JSON. Undefined if it does not exist. */
  state?(): unknown
  /** Whether an import would overwrite settings in the cluster. */
  hasSettings?(): boolean
}

export const vhostId = (name: string): DefinedObject['id'] => ['vhost', name]

/** Also lists the virtual hosts that only other entries name, so that their deletion is noticed too. */
export function withImpliedVhosts(file: Definitions): Definitions {
  const { exchanges, queues, bindings, policies, parameters, permissions, topic_permissions } = file
  const operatorPolicies = parameters.filter(({ component }) => component === OPERATOR_POLICY)
  const names = new Set<string>()
  for (const entries of [exchanges, queues, bindings, policies, operatorPolicies, permissions, topic_permissions])
    for (const { vhost } of entries) names.add(vhost)
  for (const { name } of file.vhosts) names.delete(name)
  return { ...file, vhosts: [...file.vhosts, ...Array.from(names, (name) => ({ name, limits: {}, metadata: {} }))] }
}

export function* objectsOf(deps: AdminDeps, file: Definitions): Iterable<DefinedObject> {
  for (const entry of file.vhosts) yield vhostOf(deps, entry)
  for (const entry of file.exchanges) yield declaredOf(deps, 'exchange', entry)
  for (const entry of file.queues) yield declaredOf(deps, 'queue', entry)
  for (const entry of file.bindings) yield { id: ['binding', entry], subject: describeBinding(entry), vhost: entry.vhost, entries: [entry] }
  for (const entry of file.policies) yield policyOf(deps, 'policy', entry)
  for (const entry of file.parameters) if (entry.component === OPERATOR_POLICY) yield policyOf(deps, 'operatorPolicy', entry)
  const byUser = groupBy([...file.users, ...file.permissions, ...file.topic_permissions], (entry) =>
    userNameOf('user' in entry ? entry.user : entry.name),
  )
  for (const [name, entries] of byUser) yield userOf(deps, name, entries)
}

function vhostOf({ topology: { vhosts } }: AdminDeps, entry: Entry<'vhosts'>): DefinedObject {
  const { name } = entry
  const hasSettings = (): boolean => {
    const { description, tags, defaultQueueType } = vhosts.describe(name)
    return description !== '' || tags.length > 0 || defaultQueueType !== undefined
  }
  return { id: vhostId(name), subject: `vhost '${name}'`, entries: [entry], state: () => vhosts.get(name), hasSettings }
}

function declaredOf({ topology }: AdminDeps, kind: 'exchange' | 'queue', entry: Entry<'exchanges'> | Entry<'queues'>): DefinedObject {
  const { vhost, name } = entry
  const state = (): unknown => topology.catalog[kind](vhost, name) && {}
  return { id: [kind, vhost, name], subject: describeResource(kind, vhost, name), vhost, entries: [entry], state }
}

function policyOf({ topology }: AdminDeps, kind: PolicyKind, entry: Entry<'policies'> | Entry<'parameters'>): DefinedObject {
  const { vhost, name } = entry
  const state = (): unknown => {
    const policy = topology.catalog.policiesOf(vhost)?.byName[kind].get(name)
    return policy && [policy.pattern, policy.applyTo, policy.priority, policy.definition]
  }
  const subject = describePolicy({ kind, vhost, name })
  return { id: [kind, vhost, name], subject, vhost, entries: [entry], state, hasSettings: () => state() !== undefined }
}

function userOf({ managedSecurity, permissions }: AdminDeps, name: string, entries: readonly AnyEntry[]): DefinedObject {
  const listed = entries.find((entry): entry is Entry<'users'> => !('user' in entry))
  const stored = () => ({ user: managedSecurity.users.entries.get(name), record: permissions.recordOf(name) })
  return {
    id: ['user', name],
    subject: `user '${name}'`,
    entries,
    state: () => (Object.values(stored()).some(Boolean) ? stored() : undefined),
    hasSettings: () => {
      const { user, record } = stored()
      if (listed !== undefined && user !== undefined) return true
      // Permissions are stored before their user, so an interrupted load can leave them behind.
      return record !== undefined && !listed?.password && !listed?.password_hash
    },
  }
}

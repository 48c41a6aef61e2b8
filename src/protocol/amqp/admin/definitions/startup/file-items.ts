// SPDX-License-Identifier: Apache-2.0
// The items that this node's amqp.definitions_file lists, which a resource file leaves to it.
import type { LoopShare } from '#base/async/loop-share'
import { userNameOf } from '#base/text/saslprep'
import { BINDINGS } from '#contract/resource/amqp-bindings'
import { EXCHANGES } from '#contract/resource/exchanges'
import { identityOf } from '#contract/resource/item'
import { PERMISSIONS, RESTRICTIONS, TOPIC_PERMISSIONS } from '#contract/resource/permissions'
import { POLICIES } from '#contract/resource/policies'
import { QUEUES } from '#contract/resource/queues'
import type { Fields, Resource } from '#contract/resource/resource'
import { VHOSTS } from '#contract/resource/vhosts'
import { tableFromJson } from '../../../codec/field-json.ts'
import { bindingArgumentsToJson } from '../../../codec/typed-json.ts'
import type { Definitions } from '../file-admin.ts'
import { OPERATOR_POLICY } from '../policy-plan.ts'

export async function addFileItems(identities: Set<string>, file: Definitions, share: LoopShare): Promise<void> {
  const add = <Entry>(resource: Resource, entries: readonly Entry[], keyOf: (entry: Entry) => Fields): Promise<void> =>
    share.each(entries, (entry) => void identities.add(fileItemOf(resource, keyOf(entry))))
  const operatorPolicies = file.parameters.filter(({ component }) => component === OPERATOR_POLICY)
  await add(VHOSTS, file.vhosts, (entry) => entry)
  await add(EXCHANGES, file.exchanges, (entry) => entry)
  await add(QUEUES, file.queues, (entry) => entry)
  await add(POLICIES, file.policies, (entry) => ({ ...entry, operator: false }))
  await add(POLICIES, operatorPolicies, (entry) => ({ ...entry, operator: true }))
  await add(RESTRICTIONS, file.users, ({ name }) => ({ username: userNameOf(name) }))
  await add(PERMISSIONS, file.permissions, (entry) => ({ ...entry, username: userNameOf(entry.user) }))
  await add(TOPIC_PERMISSIONS, file.topic_permissions, (entry) => ({ ...entry, username: userNameOf(entry.user) }))
  await add(BINDINGS, file.bindings, (entry) => ({
    ...entry,
    destinationType: entry.destination_type,
    routingKey: entry.routing_key,
    arguments: bindingArgumentsToJson(tableFromJson(entry.arguments)),
  }))
}

export const fileItemOf = (resource: Resource, key: Fields): string => resource.name + identityOf(resource, key)

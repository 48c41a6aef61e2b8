// SPDX-License-Identifier: Apache-2.0
// Config resources: topics, brokers and consumer groups.
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { type Caller, CLUSTER_NAME } from '../../service.ts'
import { authorizeNodes, excerpt, Refusal } from '../refusal.ts'
import type { DescribedSetting } from '../setting/setting-describer.ts'
import type { TopicDeps } from '../topic-deps.ts'

export const RESOURCE = Object.freeze({ topic: 2, broker: 4, brokerLogger: 8, group: 32 } as const)

export interface Resource {
  readonly type: number
  readonly name: string
}

export const keyOfResource = ({ type, name }: Resource): string => `${type} ${name}`

export const unknownResource = (type: number): Refusal =>
  new Refusal(KAFKA_ERROR.invalidRequest, `Resources of type ${type} have no settings here; topics, brokers and groups have.`)

/** `name`: the id of this broker, or empty for what all brokers share. */
export function brokerSettings(
  { context, brokers, places, settings }: TopicDeps,
  caller: Caller,
  name: string,
): readonly DescribedSetting[] | Refusal {
  const refusal = authorizeNodes(context)
  if (refusal !== undefined) return refusal
  if (!caller.permissions.may('describeConfigs', 'cluster', CLUSTER_NAME))
    return new Refusal(KAFKA_ERROR.clusterAuthorizationFailed, 'Authorization failed.')
  const replicationFactor = places.replicationFactor(undefined)
  if (name === '') return settings.ofBroker({ replicationFactor })
  if (name === String(brokers.self))
    return settings.ofBroker({ replicationFactor, node: { id: brokers.self, localHost: caller.localHost } })
  return new Refusal(
    KAFKA_ERROR.invalidRequest,
    `Unexpected broker id, expected ${brokers.self} or empty string, but received ${excerpt(name)}`,
  )
}

/** Also for groups that do not exist yet. */
export function groupSettings(deps: TopicDeps, { permissions }: Caller, name: string): readonly DescribedSetting[] | Refusal {
  if (name === '') return new Refusal(KAFKA_ERROR.invalidRequest, 'The name of a group must not be empty.')
  return permissions.can('describeConfigs', 'group', name)
    ? deps.groupSettings.describe(name, deps.settings.ofGroup())
    : new Refusal(KAFKA_ERROR.groupAuthorizationFailed, 'Authorization failed.')
}

// SPDX-License-Identifier: Apache-2.0
// FindCoordinator: which node coordinates a group or a transactional id.
import { withLiveBrokers } from '../../cluster/brokers.ts'
import type { ResponseOf } from '../../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { type Caller, type Service, serve } from '../../service.ts'
import { FIND_COORDINATOR } from '../message/member-messages.ts'
import { forEachGroup } from './each-group.ts'
import type { GroupDeps } from './group-deps.ts'

type Found = NonNullable<ResponseOf<typeof FIND_COORDINATOR>['coordinators']>[number]

const KEY_TYPE = Object.freeze({ group: 0, transaction: 1 })

export interface TransactionCoordinators {
  nodeOf(transactionalId: string): Promise<number>
}

export const findCoordinatorService = (deps: GroupDeps, transactions: TransactionCoordinators): Service =>
  serve(FIND_COORDINATOR, async ({ key, keyType, keys }, { caller, version }) =>
    version < 4
      ? await find(deps, transactions, caller, keyType, key)
      : { coordinators: await forEachGroup(deps, keys, (each) => find(deps, transactions, caller, keyType, each)) },
  )

async function find(
  { coordinator, brokers }: GroupDeps,
  transactions: TransactionCoordinators,
  caller: Caller,
  keyType: number,
  key: string,
): Promise<Found> {
  const refusal = (error: KafkaError, message: string): Found => ({ key, nodeId: -1, host: '', port: -1, error, message })
  const isGroup = keyType === KEY_TYPE.group
  if (!isGroup && keyType !== KEY_TYPE.transaction)
    return refusal(KAFKA_ERROR.invalidRequest, `there are no coordinators of type ${keyType}`)
  if (!isGroup && !caller.permissions.may('describe', 'transactionalId', key))
    return refusal(KAFKA_ERROR.transactionalIdAuthorizationFailed, 'the ACL rules do not allow this transactional id')
  // A group's coordinator follows from its name alone, and checks every request. librdkafka looks it up even for a consumer that only
  // assigns itself partitions, which needs no permission on the group.
  const node = coordinator.isAvailable
    ? await withLiveBrokers(
        brokers,
        () => (isGroup ? coordinator : transactions).nodeOf(key),
        (one) => [one],
      )
    : undefined
  const address = brokers.addressesFor(caller).find(({ nodeId }) => nodeId === node)
  if (address !== undefined) return { key, ...address, error: KAFKA_ERROR.none, message: null }
  if (node === undefined || !brokers.live.includes(node))
    return refusal(KAFKA_ERROR.coordinatorNotAvailable, 'this node does not reach the rest of the cluster')
  // Clients retry this error without showing its message.
  caller.refused('the coordinator of a Kafka client lacks its listener', { coordinator: node, listener: caller.listener })
  return refusal(KAFKA_ERROR.coordinatorNotAvailable, `the coordinator, node ${node}, has no listener "${caller.listener}"`)
}

// SPDX-License-Identifier: Apache-2.0
// FindCoordinator: which node coordinates a group.
import { withLiveBrokers } from '../../cluster/brokers.ts'
import type { ResponseOf } from '../../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { type Caller, type Service, serve } from '../../service.ts'
import { FIND_COORDINATOR } from '../message/member-messages.ts'
import { forEachGroup } from './each-group.ts'
import type { GroupDeps } from './group-deps.ts'

type Found = NonNullable<ResponseOf<typeof FIND_COORDINATOR>['coordinators']>[number]

const KEY_TYPE = Object.freeze({ group: 0, transaction: 1 })
const NO_TRANSACTIONS = 'transactions are not supported yet; produce without transactional.id'

export const findCoordinatorService = (deps: GroupDeps): Service =>
  serve(FIND_COORDINATOR, async ({ key, keyType, keys }, { caller, version }) =>
    version < 4
      ? await find(deps, caller, keyType, key)
      : { coordinators: await forEachGroup(deps, keys, (each) => find(deps, caller, keyType, each)) },
  )

async function find({ coordinator, brokers }: GroupDeps, caller: Caller, keyType: number, key: string): Promise<Found> {
  const refusal = (error: KafkaError, message: string): Found => ({ key, nodeId: -1, host: '', port: -1, error, message })
  if (keyType === KEY_TYPE.transaction) {
    caller.refused(`a Kafka producer was refused: ${NO_TRANSACTIONS}`, { transactionalId: key })
    // With any other code librdkafka looks for the coordinator until its timeout.
    return refusal(KAFKA_ERROR.transactionalIdAuthorizationFailed, NO_TRANSACTIONS)
  }
  if (keyType !== KEY_TYPE.group) return refusal(KAFKA_ERROR.invalidRequest, `there are no coordinators of type ${keyType}`)
  if (!caller.permissions.mayUseGroup(key)) return refusal(KAFKA_ERROR.groupAuthorizationFailed, 'the ACL rules do not allow this group')
  const node = coordinator.isAvailable
    ? await withLiveBrokers(
        brokers,
        () => coordinator.nodeOf(key),
        (one) => [one],
      )
    : undefined
  const address = brokers.addressesFor(caller).find(({ nodeId }) => nodeId === node)
  if (address === undefined) return refusal(KAFKA_ERROR.coordinatorNotAvailable, 'this node does not reach the rest of the cluster')
  return { key, ...address, error: KAFKA_ERROR.none, message: null }
}

// SPDX-License-Identifier: Apache-2.0
// TxnOffsetCommit: the group's coordinator gets the transaction's token from the transaction coordinator, and stages the offsets under it.
import type { RequestOf } from '../../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import type { LoadedGroup } from '../../group/loaded-group.ts'
import { refreshTopics } from '../../group/service/named-topics.ts'
import { accessFor, refuseOffsets, refuseWithoutGroup, storeOffsets } from '../../group/service/offset-commit.ts'
import { type Service, serve } from '../../service.ts'
import { TXN_OFFSET_COMMIT } from '../transaction-api.ts'
import { refusalOfGroup } from './producer-services.ts'
import { refusalOfId, report, senderOf, type TransactionDeps } from './transaction-deps.ts'

/** From this version on, the request also adds the group to the transaction (KIP-890). */
const IMPLICIT_ADD_VERSION = 5

export const txnOffsetCommitService = ({ groups, cluster }: TransactionDeps): Service =>
  serve(TXN_OFFSET_COMMIT, async (request, { caller, version }) => {
    const { transactionalId: id, groupId } = request
    const refusal = refusalOfId(caller, id) ?? refusalOfGroup(caller, groupId)
    if (refusal !== undefined) return refuseOffsets(request, refusal)
    if (!(await refreshTopics(groups, request.topics))) return refuseOffsets(request, KAFKA_ERROR.notCoordinator)
    const transaction = await cluster.addGroup(id, senderOf(request), groupId, version < IMPLICIT_ADD_VERSION)
    // Clients do not expect this code from a group coordinator.
    if (transaction === KAFKA_ERROR.concurrentTransactions) return refuseOffsets(request, KAFKA_ERROR.coordinatorLoadInProgress)
    if (typeof transaction === 'number') return refuseOffsets(request, report(caller, id, transaction, { knowsFenced: false }))
    return await groups.coordinator.use(
      groupId,
      accessFor(groups, request, caller),
      (group) =>
        storeOffsets(groups, group, request, caller, {
          check: (nowMs, partitions) => checkMember(group, request, nowMs, partitions),
          transaction,
        }),
      (error) => refuseWithoutGroup(groups, request, caller, error),
    )
  })

/** Fences a consumer that has lost its partitions (KIP-447). Older producers name no member, and rely on their transactional id alone. */
function checkMember(
  { members }: LoadedGroup,
  request: RequestOf<typeof TXN_OFFSET_COMMIT>,
  nowMs: number,
  partitions: Iterable<string>,
): KafkaError {
  const namesNoMember = request.generation < 0 && request.memberId === '' && request.instanceId === null
  if (namesNoMember && members.type !== 'share') return KAFKA_ERROR.none
  const error = members.checkCommit(request, nowMs, partitions)
  // The generation is current then, and the next owner of a partition waits for stable offsets.
  if (error === KAFKA_ERROR.rebalanceInProgress) return KAFKA_ERROR.none
  return error === KAFKA_ERROR.staleMemberEpoch ? KAFKA_ERROR.illegalGeneration : error
}

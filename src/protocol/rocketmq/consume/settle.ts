// SPDX-License-Identifier: Apache-2.0
// The methods that end or change a lease. Each responds after the change is committed.
import type { SettleOutcome } from '#contract/client/range-queue-client'
import {
  AckMessageRequest,
  AckMessageResponse,
  ChangeInvisibleDurationRequest,
  ChangeInvisibleDurationResponse,
  ForwardMessageToDeadLetterQueueRequest,
  type Status,
  StatusResponse,
} from '#contract/proto/generated/rocketmq'
import { retryDelayAfter, type Subscription } from '../group/group.ts'
import { type Caller, type Method, unary } from '../method.ts'
import { CODE, combinedStatus, OK, statusOf } from '../status.ts'
import type { ConsumerDeps } from './consumer-deps.ts'
import { type Handle, leasingQueueOf, leasingSubscriptionOf, parseHandle } from './receipt-handle.ts'
import { invisibleMsOf, subscriptionOf } from './request.ts'

const STATUSES: Readonly<Record<SettleOutcome, Status>> = {
  done: OK,
  notLeased: { code: CODE.INVALID_RECEIPT_HANDLE, message: 'the receipt handle has expired' },
  deleted: { code: CODE.INVALID_RECEIPT_HANDLE, message: 'the receipt handle is not from this group and topic' },
}

export const settleMethods = (deps: ConsumerDeps): readonly Method[] => [
  unary('AckMessage', AckMessageRequest, AckMessageResponse, async (request, caller) => {
    const subscription = subscriptionOf(deps, caller, request)
    const entries = await Promise.all(
      request.entries.map(async (entry) => ({
        ...entry,
        status: await acknowledge(deps, caller, subscription, entry.receiptHandle).catch(statusOf),
      })),
    )
    return { status: combinedStatus(entries), entries }
  }),
  unary('ChangeInvisibleDuration', ChangeInvisibleDurationRequest, ChangeInvisibleDurationResponse, async (request, caller) => {
    const { receiptHandle, invisibleDuration, suspend } = request
    const subscription = subscriptionOf(deps, caller, request)
    const outcome = await withHandle(deps, caller, subscription, receiptHandle, (handle) => {
      if (handle.isPush && !suspend) return retryLater(deps, subscription, handle)
      const { rangeQueues } = deps.engine
      return rangeQueues[suspend ? 'suspend' : 'defer'](leasingQueueOf(subscription, handle), handle, invisibleMsOf(invisibleDuration, 0))
    })
    return { status: STATUSES[outcome], receiptHandle }
  }),
  unary('ForwardMessageToDeadLetterQueue', ForwardMessageToDeadLetterQueueRequest, StatusResponse, async (request, caller) => {
    const subscription = subscriptionOf(deps, caller, request)
    await withHandle(deps, caller, subscription, request.receiptHandle, (handle) => deps.deadLetters.move(subscription, handle))
    // Clients repeat this call forever on any other status. If the lease has ended, the message is settled or will be redelivered.
    return { status: OK }
  }),
]

async function acknowledge(deps: ConsumerDeps, caller: Caller, subscription: Subscription, text: string): Promise<Status> {
  const outcome = await withHandle(deps, caller, subscription, text, (handle) =>
    deps.engine.rangeQueues.accept(leasingQueueOf(subscription, handle), handle),
  )
  if (outcome === 'done') deps.metrics.acknowledged.add(1)
  return STATUSES[outcome]
}

/** A push consumer reports a failure by changing the invisible duration. The group's backoff replaces the client's copy of it (D-1524). */
function retryLater({ store, engine, deadLetters }: ConsumerDeps, subscription: Subscription, handle: Handle): Promise<SettleOutcome> {
  const settings = store.get(subscription.group)
  if (handle.attempt >= settings.attemptsMax) return deadLetters.move(subscription, handle)
  return engine.rangeQueues.defer(leasingQueueOf(subscription, handle), handle, retryDelayAfter(handle.attempt, settings))
}

async function withHandle(
  { engine, members }: ConsumerDeps,
  { clientId }: Caller,
  subscription: Subscription,
  text: string,
  settle: (handle: Handle) => Promise<SettleOutcome>,
): Promise<SettleOutcome> {
  const { rangeQueues, partitions } = engine
  const handle = parseHandle(text)
  const { group, topic } = leasingSubscriptionOf(subscription, handle)
  // The broker that issued the handle may know a newer log.
  if (engine.describe(handle.log) === undefined) await partitions.catchUp([])
  if (!rangeQueues.logsOf(topic.filter).includes(handle.log)) return 'deleted'
  try {
    return await settle(handle)
  } finally {
    members.find(group, clientId)?.lastAttempt.release(handle.log, handle.position)
  }
}

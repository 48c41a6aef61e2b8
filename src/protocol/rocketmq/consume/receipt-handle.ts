// SPDX-License-Identifier: Apache-2.0
// A receipt handle names a lease, so any broker can settle it. The group and topic come from the request, where they are authorized.
import type { LogId } from '#contract/client/engine-client'
import type { RangeQueueId, Receipt } from '#contract/client/range-queue-client'
import { queueOf, type Subscription } from '../group/group.ts'
import { retrySubscriptionOf } from '../group/retry-topic.ts'
import { StatusError } from '../status.ts'

export interface Handle extends Receipt {
  readonly log: LogId
  readonly isPush: boolean
  /** The message is a dead letter that was sent back. */
  readonly isRetry: boolean
}

/** The subscription whose queue has the lease. */
export const leasingSubscriptionOf = (subscription: Subscription, { isRetry }: Handle): Subscription =>
  isRetry ? retrySubscriptionOf(subscription) : subscription

export const leasingQueueOf = (subscription: Subscription, handle: Handle): RangeQueueId =>
  queueOf(leasingSubscriptionOf(subscription, handle), handle.log)

const FORMAT = /^([ps])(r?)\.(\d{1,9})\.(\d{1,15})\.([1-9]\d{0,8})\.([\w-]{0,16})$/

export const formatHandle = ({ isPush, isRetry, log, position, attempt, owner }: Handle): string =>
  `${isPush ? 'p' : 's'}${isRetry ? 'r' : ''}.${log}.${position}.${attempt}.${owner}`

export function parseHandle(text: string): Handle {
  const [, type, retry, log, position, attempt, owner] = FORMAT.exec(text) ?? []
  if (owner === undefined) throw new StatusError('INVALID_RECEIPT_HANDLE', 'the receipt handle is malformed')
  return { isPush: type === 'p', isRetry: retry === 'r', log: Number(log), position: Number(position), attempt: Number(attempt), owner }
}

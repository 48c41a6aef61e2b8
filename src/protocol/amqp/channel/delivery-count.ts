// SPDX-License-Identifier: Apache-2.0
// The header x-delivery-count, which quorum queues add to a message that was delivered before.
import type { QueueMessage } from '#contract/client/queue-client'
import { isDeadLetterRecord, propertiesStart } from '../message.ts'
import { rejectionsOf } from '../routing/death-history.ts'
import type { Catalog } from '../topology/catalog.ts'
import type { Queue } from '../topology/model.ts'

export const DELIVERY_COUNT = 'x-delivery-count'

/**
 * The number of earlier deliveries from `queue`. As in RabbitMQ 4.2, the first delivery of a dead letter from a quorum queue reports
 * how often quorum queues have had it rejected, so the count rises in a retry loop through a dead-letter exchange.
 */
export function deliveryCountOf(catalog: Catalog, queue: Queue, { attempt, headers }: QueueMessage): number {
  if (attempt > 1 || queue.type !== 'quorum' || !isDeadLetterRecord(headers)) return attempt - 1
  return rejectionsOf(headers.subarray(propertiesStart(headers)), (name) => catalog.queue(queue.vhost, name)?.type === 'quorum')
}

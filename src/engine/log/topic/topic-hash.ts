// SPDX-License-Identifier: Apache-2.0
// The hash that assigns topics to stripes. Never change it: stored messages stay where it has put them.

import { crc32c } from '#base/binary/crc32c'
import type { TopicHashing } from '#base/compatibility/table'
import { isSparkplug, type OrderBy, orderKeyOf, SPARKPLUG } from '#contract/topic/order-key'

/** Topics are hashed with their tenant. */
const TENANT_PREFIX = 'default/'
const TOPIC_BYTES_MAX = 0xffff

const scratch = Buffer.concat([Buffer.from(TENANT_PREFIX, 'latin1')], TENANT_PREFIX.length + TOPIC_BYTES_MAX)

export const topicHash = (topic: string): number => crc32c(scratch, 0, 0, TENANT_PREFIX.length + scratch.write(topic, TENANT_PREFIX.length))

/** The hash within a stripe set. With hashing by 'key', Sparkplug has its key in every set (D-2832). */
export function stripeHash(topic: string, orderBy: OrderBy | undefined, hashing: TopicHashing): number {
  const levels = orderBy ?? (hashing === 'key' && isSparkplug(topic) ? SPARKPLUG.orderBy : undefined)
  return topicHash(levels === undefined ? topic : orderKeyOf(topic, levels))
}

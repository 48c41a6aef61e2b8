// SPDX-License-Identifier: Apache-2.0
// What release 0.2.0 would miss after a rollback, because it looks for a topic only in the log that its whole name hashes to (D-3301).
import { type RollbackRisk, riskWithout } from '#base/compatibility/rollback-risk'
import { SPARKPLUG } from '#contract/topic/order-key'
import type { LogTable } from '../catalogue/log-table.ts'
import type { HashingFacts } from '../catalogue/stripe-routes.ts'
import type { Stripe } from '../log/stripe.ts'
import { listLevel, listTopics } from './replica-topics.ts'

/** The topics of one stripe that are examined. If it has more, the installation's hashing decides. */
const SCANNED_MAX = 10_000

const HIDDEN_SPARKPLUG = `stored messages under ${SPARKPLUG.filter} would be reordered, and hidden from subscriptions without a wildcard`
const MISSED_UNSTORED = 'during the rollback, subscribers on the older nodes miss unstored messages, such as QoS 0, from the others'

/** Examines the local replicas of all tenants. */
export async function hashingRisks(table: LogTable, { compatibility, isCluster }: HashingFacts): Promise<readonly RollbackRisk[]> {
  const isByKey = compatibility.topicHashing === 'key'
  const texts = isCluster && isByKey && table.routes.initialCount > 1 ? [MISSED_UNSTORED] : []
  for (const stripe of table.routes.count > 1 ? table.all : []) {
    if (!((await hasMisplacedTopic(table, stripe)) ?? isByKey)) continue
    texts.push(HIDDEN_SPARKPLUG)
    break
  }
  return texts.map((text) => riskWithout('readBothHashings', text))
}

/** Undefined if the stripe has too many topics to tell. */
async function hasMisplacedTopic(table: LogTable, stripe: Stripe): Promise<boolean | undefined> {
  const description = table.describe(stripe.machine.log)
  const address = description?.orderBy === undefined ? description && table.routes.addressOf(description) : undefined
  if (address === undefined || (await listLevel(stripe, SPARKPLUG.filter.slice(0, -1), '', 1)).length === 0) return false
  const { topics, hasMore } = await listTopics(stripe, SPARKPLUG.filter, 0, SCANNED_MAX, SCANNED_MAX)
  if (topics.some(({ topic }) => !table.routes.indexesByName(topic).includes(address.index))) return true
  return hasMore ? undefined : false
}

// SPDX-License-Identifier: Apache-2.0
// Finds the logs of a topic for operators. Unlike a publisher it creates no log, and unlike a listing it answers while a log is down.

import { withTimeout } from '#base/async/deadline'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { hasWildcard } from '#base/topic-filter'
import type { LogLocation } from '#contract/client/cluster/replica-directory'
import { type LogId, PROVISIONAL_LOGS, type StorageModel, type StorageType } from '#contract/client/engine-client'
import { type StripeSet, stripeSetKeyOf } from '#contract/client/stripe-set'
import type { TenantId } from '#contract/record/tenant'
import { qualifiedSet } from '../catalogue/dynamic-stripe.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import { qualified } from '../log/tenant-name.ts'

const LOOKUP_MS = 1_500

export interface TopicLocatorDeps {
  readonly tenant: TenantId
  readonly clock: Clock
  readonly table: LogTable
  readonly stores: (log: LogId, topic: string) => Promise<boolean>
  readonly setOf: (topic: string) => StripeSet
}

/** Where the topic's settings send its messages. */
export interface TopicPlace {
  readonly storage: StorageType
  readonly model: StorageModel
}

/** The current log comes first. A log that does not respond is listed, since it may hold messages. */
export async function locateTopic(deps: TopicLocatorDeps, filter: string, place: TopicPlace): Promise<readonly LogLocation[]> {
  const { table } = deps
  const logs = table.matchingIds(deps.tenant, filter).flatMap((id) => table.describe(id) ?? [])
  const durable = logs.filter(({ storage }) => storage !== 'memory')
  if (hasWildcard(filter)) return durable.map(({ id, partition }) => ({ log: id, partition: partition?.index, isCurrent: true }))
  const isInMemory = place.storage === 'memory'
  const current = isInMemory ? undefined : currentLogOf(deps, filter, place)
  const others = durable
    .filter(({ id }) => id !== current)
    .map(async ({ id, partition }) =>
      partition !== undefined || (await mayStore(deps, id, filter)) ? { log: id, partition: partition?.index, isCurrent: false } : [],
    )
  return [{ log: current, isCurrent: true, isInMemory }, ...(await Promise.all(others)).flat()]
}

/** Undefined if the log does not exist yet. */
export function currentLogOf(
  { tenant, table, setOf }: Pick<TopicLocatorDeps, 'tenant' | 'table' | 'setOf'>,
  topic: string,
  place: TopicPlace,
): LogId | undefined {
  const set = setOf(topic)
  const storage = set.archive === undefined ? place.storage : 'segment'
  if (place.model === 'independent') return table.idOf(storage, qualified(tenant, topic))
  const log = table.routes.logOf(storage, qualifiedSet(tenant, stripeSetKeyOf(set)), topic, () => PROVISIONAL_LOGS)
  return log === PROVISIONAL_LOGS ? undefined : log
}

async function mayStore({ clock, stores }: TopicLocatorDeps, log: LogId, topic: string): Promise<boolean> {
  try {
    return await withTimeout(
      clock,
      LOOKUP_MS,
      stores(log, topic),
      () => new PlatformError(ERROR_CODES.notReady, 'the log does not respond'),
    )
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return true
  }
}

// SPDX-License-Identifier: Apache-2.0
// Names of queue logs, and of all stripes but the initial ones. Both are added to the catalogue on first use or by a split, under a name
// that no topic can have. The key of the initial set is its replica count. The functions here also take qualified names.
//
//   name := '#' set key '/' index | '#queues/' index

import { parseStripeSetKey, STRIPE_REPLICAS, type StripeSet, stripeSetKeyOf } from '#contract/client/stripe-set'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { qualified, unqualified } from '../log/tenant-name.ts'

const QUEUE_LOG_PREFIX = '#queues/'

export interface DynamicStripe extends StripeSet {
  /** See `stripeSetKeyOf`. */
  readonly set?: string
  /** The stripe's index in its set. */
  readonly index: number
}

/** Identifies a set among those of all tenants. Undefined for the default tenant's initial set. */
export const qualifiedSet = (tenant: TenantId, set: string | undefined): string | undefined =>
  tenant === DEFAULT_TENANT ? set : qualified(tenant, set ?? String(STRIPE_REPLICAS))

/** `set` is a result of `qualifiedSet`. */
export function nameOfStripe(set: string | undefined, index: number): string {
  const { tenant, name: key } = unqualified(set ?? String(STRIPE_REPLICAS))
  return qualified(tenant, `#${key}/${index}`)
}

/** `set` is a result of `qualifiedSet`. */
export const orderByOf = (set: string | undefined): StripeSet['orderBy'] =>
  set === undefined ? undefined : parseStripeSetKey(unqualified(set).name)?.orderBy

/** Undefined for the name of a topic. */
export function stripeNamed(name: string): DynamicStripe | undefined {
  const [, set = '', index] = /^#([^/]+)\/(\d+)$/.exec(unqualified(name).name) ?? []
  const settings = parseStripeSetKey(set)
  return settings && { ...settings, ...(stripeSetKeyOf(settings) !== undefined && { set }), index: Number(index) }
}

export const nameOfQueueLog = (index: number): string => `${QUEUE_LOG_PREFIX}${index}`

export const isQueueLogName = (name: string): boolean => unqualified(name).name.startsWith(QUEUE_LOG_PREFIX)

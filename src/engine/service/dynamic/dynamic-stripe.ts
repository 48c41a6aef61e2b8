// SPDX-License-Identifier: Apache-2.0
// Names of queue logs, and of the logs of stripe sets other than the initial one. Both are added to the catalogue on first use, under a
// name that no topic can have.
//
//   name := '#' set key '/' index | '#queues/' index
import { parseStripeSetKey, type StripeSet } from '#contract/client/stripe-set'

const QUEUE_LOG_PREFIX = '#queues/'

export interface DynamicStripe extends StripeSet {
  /** See `stripeSetKeyOf`. */
  readonly set: string
  /** The index of the initial stripe that the same topics hash to. */
  readonly index: number
}

export const nameOfStripe = (set: string, index: number): string => `#${set}/${index}`

/** Undefined for the name of a topic. */
export function stripeNamed(name: string): DynamicStripe | undefined {
  const [, set = '', index] = /^#([^/]+)\/(\d+)$/.exec(name) ?? []
  const settings = parseStripeSetKey(set)
  return settings && { ...settings, set, index: Number(index) }
}

export const nameOfQueueLog = (index: number): string => `${QUEUE_LOG_PREFIX}${index}`

export const isQueueLogName = (name: string): boolean => name.startsWith(QUEUE_LOG_PREFIX)

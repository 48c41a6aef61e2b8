// SPDX-License-Identifier: Apache-2.0
// A stripe set is `engine.stripes` logs of one storage type, shared by the topics with equal replicas, copies, ordering key and
// external archive. The initial set exists from the start; the logs of any other are created on first use (D-456).
//
//   key := replicas ['x1'] ['o' levels joined by '.'] ['@' archive]

/** The replication factor of the initial stripes. */
export const STRIPE_REPLICAS = 3

export interface StripeSet {
  /** The number of voters. */
  readonly replicas: number
  /** Set if one node alone stores each log. */
  readonly copies?: 1 | undefined
  /** The topic levels that select a stripe, ascending, for `order_by`. */
  readonly orderBy?: readonly number[] | undefined
  /** The archive that holds the payloads, for `storage = "external"`. */
  readonly archive?: string | undefined
}

/** The keys of a [[topic]] table that decide where its messages are stored. */
export interface TopicStorage {
  readonly filter: string
  readonly storage?: string | undefined
  readonly replicas?: number | undefined
  readonly archive?: string | undefined
}

/** The `copies` setting applies only to logs with one voter, because every voter has a copy. */
export const copiesFor = (replicas: number, setting: number): 1 | undefined => (replicas === 1 && setting === 1 ? 1 : undefined)

export const externalArchiveOf = (row: TopicStorage | undefined): string | undefined =>
  row?.storage === 'external' ? row.archive : undefined

/** Undefined for the initial set. */
export function stripeSetKeyOf({ replicas, copies, orderBy, archive }: StripeSet): string | undefined {
  if (replicas === STRIPE_REPLICAS && copies === undefined && orderBy === undefined && archive === undefined) return undefined
  const order = orderBy === undefined ? '' : `o${orderBy.join('.')}`
  return `${replicas}${copies === undefined ? '' : 'x1'}${order}${archive === undefined ? '' : `@${archive}`}`
}

export function parseStripeSetKey(key: string): StripeSet | undefined {
  const [, replicas, copies, order, archive] = /^(\d+)(x1)?(o[\d.]*)?(?:@([\w.-]+))?$/.exec(key) ?? []
  if (replicas === undefined) return undefined
  return {
    replicas: Number(replicas),
    ...(copies !== undefined && { copies: 1 }),
    ...(order !== undefined && { orderBy: (order.match(/\d+/g) ?? []).map(Number) }),
    ...(archive !== undefined && { archive }),
  }
}

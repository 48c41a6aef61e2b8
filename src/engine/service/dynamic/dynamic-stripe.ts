// SPDX-License-Identifier: Apache-2.0
// Names of stripes for topics with a non-default replication factor. Such a stripe is added to the catalogue on first use, under a
// name that no topic can have.
//
//   name := '#' replicas '/' index
export interface DynamicStripe {
  readonly replicas: number
  /** The index of the initial stripe that the same topics hash to. */
  readonly index: number
}

export const nameOfStripe = ({ replicas, index }: DynamicStripe): string => `#${replicas}/${index}`

/** Undefined for the name of a topic. */
export function stripeNamed(name: string): DynamicStripe | undefined {
  const [, replicas, index] = /^#(\d+)\/(\d+)$/.exec(name) ?? []
  return index === undefined ? undefined : { replicas: Number(replicas), index: Number(index) }
}

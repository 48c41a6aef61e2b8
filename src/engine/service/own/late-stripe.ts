// SPDX-License-Identifier: Apache-2.0
// Stripes for topics that are to have another number of replicas than usual. The first such topic enters its stripe into the catalogue of logs, under a name that no topic can have.
//
//   name := '#' replicas '/' index
export interface LateStripe {
  readonly replicas: number
  /** Among those with so many replicas: that of the usual stripe in which the topics would be. */
  readonly index: number
}

export const nameOfStripe = ({ replicas, index }: LateStripe): string => `#${replicas}/${index}`

/** Undefined for the name of a topic. */
export function stripeNamed(name: string): LateStripe | undefined {
  const [, replicas, index] = /^#(\d+)\/(\d+)$/.exec(name) ?? []
  return index === undefined ? undefined : { replicas: Number(replicas), index: Number(index) }
}

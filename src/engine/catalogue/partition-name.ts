// SPDX-License-Identifier: Apache-2.0
// Catalogue names of partitions, and of the logs that partitions share. They start with a wildcard, so no MQTT topic can be routed to a partition.
//
//   name := '#' topic id '/' index '/' topic | '#partitions/' set key '/' index

import type { PartitionName } from '#contract/client/engine-client'
import { parseStripeSetKey, type StripeSet } from '#contract/client/stripe-set'
import { unqualified } from '../log/tenant-name.ts'

export const nameOfPartition = ({ topicId, index, topic }: PartitionName): string => `#${topicId}/${index}/${topic}`

export const nameOfSharedLog = (set: string, index: number): string => `#partitions/${set}/${index}`

/** The redundancy of a log that partitions share; undefined for any other name. */
export const sharedLogNamed = (name: string): StripeSet | undefined =>
  parseStripeSetKey(/^#partitions\/([^/]+)\/\d+$/.exec(unqualified(name).name)?.[1] ?? '')

/** Undefined for the name of a topic or of a stripe. */
export function partitionNamed(name: string): PartitionName | undefined {
  const [, topicId, index, topic] = /^#([0-9a-f]{32})\/(\d+)\/(.+)$/.exec(unqualified(name).name) ?? []
  return topicId === undefined || topic === undefined ? undefined : { topic, topicId, index: Number(index) }
}

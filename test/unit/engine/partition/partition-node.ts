// SPDX-License-Identifier: Apache-2.0
// Partitions on an engine of fakes.
import assert from 'node:assert/strict'
import type { LogId, PartitionName } from '#contract/client/engine-client'
import { type EngineNode, settled } from '../engine-node.ts'
import { packedBatch } from '../packed-samples.ts'

export const partitionOf = (topic: string, index: number, id = 'a'): PartitionName => ({ topic, topicId: id.repeat(32), index })

/** Commits one packed record of the given number of messages, each of about `bytes`. */
export async function produce(node: EngineNode, log: LogId, { count = 1, newestMs = 0, bytes = 1 } = {}): Promise<void> {
  const messages = Array.from({ length: count }, () => `k=${'v'.repeat(bytes)}`)
  const answer = node.append(log, packedBatch(node.engine.defaultTenant.describe(log)?.topic ?? '', messages, { newestMs }))
  await node.group(log).commit()
  assert.equal(answer.outcome?.kind, 'appended')
}

export async function trim(node: EngineNode, log: LogId, position: number): Promise<void> {
  const trimmed = node.engine.defaultTenant.partitions.trim(log, position)
  await node.group(log).commit()
  await trimmed
}

/** Advances time and waits for the due work to finish. */
export async function pass(node: EngineNode, ms: number): Promise<void> {
  await node.clock.pass(ms)
  for (let turn = 0; turn < 20; turn++) await settled()
}

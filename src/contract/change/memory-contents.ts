// SPDX-License-Identifier: Apache-2.0
// The messages of memory queues and Kafka memory topics, which are lost when their tenant or their home stops.
import type { Effect } from './effect.ts'

export interface MemoryCounts {
  readonly queueMessages: number
  readonly partitionRecords: number
}

export interface MemoryContents extends MemoryCounts {
  /** False if a process that may hold more did not respond. */
  readonly isComplete: boolean
}

export const UNKNOWN_MEMORY_CONTENTS: MemoryContents = Object.freeze({ queueMessages: 0, partitionRecords: 0, isComplete: false })

/** `owner` is such as "tenant 'acme'" or "node 3". */
export function memoryLossEffects(owner: string, { queueMessages, partitionRecords, isComplete }: MemoryContents): readonly Effect[] {
  const loss = (what: string, messages: number): readonly Effect[] => {
    if (messages > 0) return [{ kind: 'data-loss', message: `the ${what} of ${owner} are emptied`, estimate: { messages } }]
    return isComplete ? [] : [{ kind: 'data-loss', message: `any ${what} of ${owner} are emptied` }]
  }
  return [...loss('memory queues', queueMessages), ...loss('Kafka memory partitions', partitionRecords)]
}

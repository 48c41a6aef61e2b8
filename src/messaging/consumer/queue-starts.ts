// SPDX-License-Identifier: Apache-2.0
// Reads the starts of range queues for one survey of retention holds. Each log is caught up once, because a replica may not know yet
// that a queue was reset.
import { slicesOf } from '#base/collection/slices'
import { ignoreFailure } from '#base/error'
import type { LogId, Position } from '#contract/client/engine-client'
import type { PartitionClient } from '#contract/client/partition-client'
import type { RangeQueueClient, RangeQueueId } from '#contract/client/range-queue-client'

const READS_MAX = 64

interface QueueEngine {
  readonly partitions: Pick<PartitionClient, 'catchUp'>
  readonly rangeQueues: Pick<RangeQueueClient, 'progress'>
}

export class QueueStarts {
  readonly #engine: QueueEngine
  readonly #isCurrent = new Map<LogId, Promise<boolean | undefined>>()

  constructor(engine: QueueEngine) {
    this.#engine = engine
  }

  /** By log. Omits a queue that does not exist or whose log is unavailable, so that one such log stops no retention in the others. */
  async of(queues: readonly RangeQueueId[]): Promise<ReadonlyMap<LogId, Position>> {
    const starts = new Map<LogId, Position>()
    const read = async (queue: RangeQueueId): Promise<void> => {
      const progress = (await this.#catchUp(queue.log)) && (await this.#engine.rangeQueues.progress(queue).catch(ignoreFailure))
      if (progress) starts.set(queue.log, progress.start)
    }
    for (const slice of slicesOf(queues, READS_MAX)) await Promise.all(slice.map(read))
    return starts
  }

  #catchUp(log: LogId): Promise<boolean | undefined> {
    const isCurrent = this.#isCurrent.get(log) ?? this.#engine.partitions.catchUp([log]).then(() => true, ignoreFailure)
    this.#isCurrent.set(log, isCurrent)
    return isCurrent
  }
}

// SPDX-License-Identifier: Apache-2.0
// Passes the records of memory partitions to other protocols, which cannot read a log that only its home has. The home appends them as
// the messages of an MQTT topic with `storage = "memory"`: to the in-memory log, which forwards them to the subscribers of all nodes, or to
// a stored log while a connector, a binding or another reader of logs covers the topic (D-4463).

import { RateLimitedLog } from '#base/rate-limited-log'
import type { AppendOutcome, LogId, PartitionName, Position, ReadResult } from '#contract/client/engine-client'
import { PageReader } from '#contract/client/page-reader'
import type { MemoryPartition } from '#contract/client/partition-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { LogFollower } from '#messaging'
import type { KafkaContext } from '../../context.ts'

const LOSS = 'records of a Kafka topic in memory were dropped before they reached the readers of other protocols'
const WARNING_INTERVAL_MS = 60_000

export class RecordRelay {
  readonly #context: KafkaContext
  readonly #losses: RateLimitedLog
  readonly #followers = new Map<LogId, { readonly topic: string; readonly follower: LogFollower }>()
  #isWatching = false

  constructor(context: KafkaContext) {
    this.#context = context
    this.#losses = new RateLimitedLog(context.ports, 'warn', LOSS, WARNING_INTERVAL_MS)
  }

  /** Like `PartitionClient.openInMemory`, and relays the partition's records until it is closed. */
  async open(partition: PartitionName, start: Position): Promise<MemoryPartition> {
    const { ports, partitions, shared } = this.#context
    const { topic } = partition
    const { log, close } = await partitions.openInMemory(partition, start)
    const filters = [topic]
    const follower = new LogFollower({ clock: ports.clock, store: shared.messaging.store, reads: undefined }, log, start, {
      hasCredit: () => true,
      request: () => ({ filters }),
      take: (page, from) => this.#relay(topic, page, from),
      lost: (count) => this.#losses.log({ topic, count }),
      failed: () => {},
    })
    // Nodes without memory partitions pay nothing.
    if (!this.#isWatching) partitions.watch((grown) => this.#onGrown(grown))
    this.#isWatching = true
    this.#followers.set(log, { topic, follower })
    return {
      log,
      close: () => {
        follower.stop()
        this.#followers.delete(log)
        return close()
      },
    }
  }

  #onGrown(log: LogId): void {
    const relayed = this.#followers.get(log)
    if (relayed === undefined) return
    const { topic, follower } = relayed
    const { store, router } = this.#context.shared.messaging
    if (this.#context.hasSubscribers(topic) || router.isForcedDurable(topic)) follower.wake()
    else follower.next = store.extent(log).end
  }

  /** Resolves with the position to continue at, which is `from` if the append must be repeated. */
  async #relay(topic: string, page: ReadResult, from: Position): Promise<Position> {
    const { store, router } = this.#context.shared.messaging
    const builder = new RecordBatchBuilder()
    for (const reader = new PageReader(page.batches); reader.next(from); )
      builder.copy(reader.batch, reader.record, builder.topic(topic), reader.record.position - builder.recordCount)
    const count = builder.recordCount
    if (count === 0) return page.next
    const log = router.isForcedDurable(topic) ? router.logOf(topic, router.policyOf(topic)) : store.logOf('memory', topic)
    const outcome = await new Promise<AppendOutcome>((done) => store.append(log, builder.build(), done))
    if (outcome.kind === 'appended') return page.next
    if (outcome.kind === 'unknown' || (outcome.reason !== 'too-large' && outcome.reason !== 'limit')) return from
    this.#losses.log({ topic, count })
    return page.next
  }
}

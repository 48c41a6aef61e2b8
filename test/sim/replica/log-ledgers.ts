// SPDX-License-Identifier: Apache-2.0
// One producer for each kind of log, and the check that everything acknowledged to it can be read back.
import type { LogId } from '#contract/client/engine-client'
import type { QueueId } from '#contract/client/queue-client'
import type { BrokerProgram } from '../cluster/broker/broker-program.ts'
import { PartitionLedger } from '../partition/partition-ledger.ts'
import { SimFailure } from '../world/world.ts'

const PARTITIONS = 4
const RECORD_BYTES = 400
/** Large enough for the first partition to leave the write-ahead log. */
const LARGE_RECORD_BYTES = 8_000
/** The queue is never consumed, and one peek must return all of it. */
const QUEUED_MAX = 100

/** `produce` and `verify` resolve with false if they should be retried. */
export interface LogLedger {
  produce(program: BrokerProgram): Promise<boolean>
  verify(program: BrokerProgram): Promise<boolean>
  /** Defined for stripes: nobody subscribes to their records, so a node that is low on space may purge those produced so far. */
  allowPurge?(): void
}

export function createLedgers(stripeRecordBytes = RECORD_BYTES): readonly LogLedger[] {
  const stripes = (['rocksdb', 'segment'] as const).map((storage): LogLedger => {
    const ledger = new PartitionLedger({ topic: storage, topicId: '', index: 0 })
    const allowPurge = (): void => {
      ledger.trimmed = ledger.end
    }
    return { ...recordLedger(ledger, stripeRecordBytes, async (engine) => engine.defaultTenant.logOf(storage, storage)), allowPurge }
  })
  const partitions = Array.from({ length: PARTITIONS }, (_, index) => {
    const ledger = new PartitionLedger({ topic: 'partitioned', topicId: 'a'.repeat(32), index })
    return recordLedger(ledger, index === 0 ? LARGE_RECORD_BYTES : RECORD_BYTES, (engine) =>
      engine.defaultTenant.partitions.create(ledger.name, undefined),
    )
  })
  return [...stripes, ...partitions, new QueueLedger()]
}

const recordLedger = (ledger: PartitionLedger, bytes: number, logOf: (engine: BrokerProgram['engine']) => Promise<LogId>): LogLedger => ({
  produce: async ({ engine }) => await ledger.produce(engine.defaultTenant, await logOf(engine), bytes),
  verify: async ({ engine }) => (await ledger.verify(engine.defaultTenant, await logOf(engine))) >= ledger.end,
})

class QueueLedger implements LogLedger {
  #queue: QueueId | undefined
  #sentCount = 0
  readonly #stored = new Set<string>()

  async produce({ engine }: BrokerProgram): Promise<boolean> {
    const { queues } = engine.defaultTenant
    if (this.#queue === undefined) {
      const placed = await queues.place(1)
      await queues.create(placed, { owner: 'ledger' })
      this.#queue = placed
    }
    const queue = this.#queue
    if (this.#sentCount >= QUEUED_MAX) return (await queues.stats(queue)) !== 'deleted'
    const text = `job ${this.#sentCount++}`
    const message = { headers: Buffer.alloc(0), payload: Buffer.from(text), priority: 0, ttlMs: undefined, origin: undefined }
    const outcome = await new Promise((resolve) => queues.enqueue(queue, message, { onEnqueued: (_, outcome) => resolve(outcome) }, 0))
    if (outcome === 'stored') this.#stored.add(text)
    return outcome === 'stored'
  }

  async verify({ engine }: BrokerProgram): Promise<boolean> {
    const { queues } = engine.defaultTenant
    const expected = [...this.#stored]
    const messages = this.#queue && (await queues.peek(this.#queue, QUEUED_MAX, 1 << 20))
    if (messages === undefined || messages === 'deleted') throw new SimFailure('the queue is gone')
    const found = messages.map(({ payload }) => payload.toString())
    const wrong = expected.filter((text) => found.filter((other) => other === text).length !== 1)
    if (wrong.length > 0) throw new SimFailure(`the queue has lost or duplicated ${wrong.join(', ')}`)
    return true
  }
}

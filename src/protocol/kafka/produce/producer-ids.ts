// SPDX-License-Identifier: Apache-2.0
// InitProducerId: allocates cluster-unique producer ids, reserved from the meta service in blocks.
import { readUint64, uint64Bytes } from '#base/binary/bytes'
import { isPlatformError } from '#base/error'
import type { KvClient } from '#contract/client/kv-client'
import type { RequestOf, ResponseOf } from '../codec/api.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import type { Caller } from '../service.ts'
import { NO_TRANSACTIONS } from './batch-refusal.ts'
import type { INIT_PRODUCER_ID } from './produce-api.ts'

/** Its value is the first id that no node has taken, as u64. */
const KEY = Buffer.from('kafka-producer-ids')
const BLOCK_IDS = 1000
const CALL = { deadlineMs: 5_000 } as const

export class ProducerIds {
  readonly #kv: Pick<KvClient, 'get' | 'compareAndSet'>
  #next = 0
  #end = 0
  #reserving: Promise<void> | undefined

  constructor(kv: Pick<KvClient, 'get' | 'compareAndSet'>) {
    this.#kv = kv
  }

  /** As in Kafka, a producer that reinitializes gets a new id. */
  async answer({ transactionalId }: RequestOf<typeof INIT_PRODUCER_ID>, caller: Caller): Promise<ResponseOf<typeof INIT_PRODUCER_ID>> {
    if (transactionalId !== null && transactionalId !== '') {
      caller.refused(`a Kafka producer was refused: ${NO_TRANSACTIONS.why}`, { transactionalId })
      return { error: NO_TRANSACTIONS.error }
    }
    try {
      while (this.#next === this.#end) {
        this.#reserving ??= this.#reserveBlock().finally(() => {
          this.#reserving = undefined
        })
        await this.#reserving
      }
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return { error: KAFKA_ERROR.coordinatorLoadInProgress }
    }
    return { error: KAFKA_ERROR.none, producer: this.#next++, producerEpoch: 0 }
  }

  /** A block whose reservation has an unknown outcome is never used. */
  async #reserveBlock(): Promise<void> {
    let { item } = await this.#kv.get(KEY, CALL)
    for (;;) {
      const first = item === undefined ? 0 : readUint64(item.value, 0)
      const reply = await this.#kv.compareAndSet(KEY, item?.modRevision ?? 0, uint64Bytes(first + BLOCK_IDS), CALL)
      if (reply.kind === 'done') {
        this.#next = first
        this.#end = first + BLOCK_IDS
        return
      }
      item = reply.item
    }
  }
}

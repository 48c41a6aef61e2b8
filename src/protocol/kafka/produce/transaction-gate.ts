// SPDX-License-Identifier: Apache-2.0
// Admits transactional batches. From Produce version 12 on, a producer's first batch adds the partition to its transaction (KIP-890).
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import type { Caller } from '../service.ts'
import { type BatchRefusal, refusalOfCoordinator, TRANSACTION_NOT_ALLOWED } from './batch-refusal.ts'

export const IMPLICIT_ADD_VERSION = 12
const ABORTABLE_VERSION = 11

/** A producer that writes to a partition without adding it can abort and continue. Only Produce version 11 can be told so. */
export const transactionErrorOf = (error: KafkaError, version: number | undefined): KafkaError =>
  error === KAFKA_ERROR.invalidTxnState && version === ABORTABLE_VERSION ? KAFKA_ERROR.transactionAbortable : error

export interface ProduceTransactions {
  addPartitions(
    transactionalId: string,
    sender: { readonly producer: number; readonly epoch: number },
    partitions: readonly { readonly topicId: string; readonly partitions: readonly number[] }[],
  ): Promise<KafkaError>
}

export const refusalOfTransaction = (id: string | null, caller: Caller): BatchRefusal | undefined =>
  id !== null && caller.permissions.may('write', 'transactionalId', id) ? undefined : TRANSACTION_NOT_ALLOWED

interface Partition {
  readonly topicId: string
  readonly index: number
}

/** The partitions that one connection has added to one transaction. The next transaction has another epoch. */
export class AddedPartitions {
  readonly #transactions: ProduceTransactions
  readonly #transactionalId: string
  readonly #sender: { readonly producer: number; readonly epoch: number }
  readonly #added = new Set<string>()
  /** Additions run in turn, so that pipelined requests for the same partitions call the coordinator once. */
  #last: Promise<BatchRefusal | undefined> | undefined

  constructor(transactions: ProduceTransactions, transactionalId: string, producer: number, epoch: number) {
    this.#transactions = transactions
    this.#transactionalId = transactionalId
    this.#sender = { producer, epoch }
  }

  isOf(transactionalId: string, producer: number, epoch: number): boolean {
    return this.#transactionalId === transactionalId && this.#sender.producer === producer && this.#sender.epoch === epoch
  }

  has({ topicId, index }: Partition): boolean {
    return this.#added.has(topicId + index)
  }

  add(partitions: readonly Partition[]): Promise<BatchRefusal | undefined> {
    const adding = this.#addAfter(this.#last, partitions).finally(() => {
      if (this.#last === adding) this.#last = undefined
    })
    this.#last = adding
    return adding
  }

  async #addAfter(
    earlier: Promise<BatchRefusal | undefined> | undefined,
    partitions: readonly Partition[],
  ): Promise<BatchRefusal | undefined> {
    const refusal = await earlier
    const missing = partitions.filter((partition) => !this.has(partition))
    if (refusal !== undefined || missing.length === 0) return refusal
    const listed = missing.map(({ topicId, index }) => ({ topicId, partitions: [index] }))
    const error = await this.#transactions.addPartitions(this.#transactionalId, this.#sender, listed)
    if (error !== KAFKA_ERROR.none) return refusalOfCoordinator(error)
    for (const { topicId, index } of missing) this.#added.add(topicId + index)
    return undefined
  }
}

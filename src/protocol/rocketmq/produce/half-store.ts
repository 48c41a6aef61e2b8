// SPDX-License-Identifier: Apache-2.0
// Stores the half messages of open transactions in a key-value shard, where no consumer can see them (D-1503).
//
//   rocketmq/txn/state/ID      Transaction, as JSON
//   rocketmq/txn/body/ID/N     chunk N of the headers and payload
//   rocketmq/txn/aborted/ID    empty; refuses a late commit until the id expires
//   rocketmq/txn/head          empty; every change of a state rewrites it
//
// An id starts with its expiry time, so keys sort by expiry. The state is written first and deleted last, so no chunk is orphaned.
import { prefixEnd } from '#base/binary/bytes'
import { KV_LIMITS, type KvAction, type KvCompare, type KvItem, type KvRevision, type KvShard } from '#contract/client/kv-client'
import type { MessageAuthor } from '#messaging'

export interface Transaction {
  readonly id: string
  readonly state: 'open' | 'committed' | 'aborted'
  /** When to ask a producer, or to finish a decided transaction whose broker has failed. On the timer clock. */
  readonly dueMs: number
  readonly topicName: string
  readonly storedTopic: string
  readonly author: MessageAuthor
  readonly headerBytes: number
  /** The size of headers and payload. */
  readonly bytes: number
}

export interface StoredTransaction extends Transaction {
  readonly revision: number
}

export interface HalfMessage {
  readonly headers: Buffer
  readonly payload: Buffer
}

const CHUNK_BYTES = KV_LIMITS.valueBytesMax
const TIME_DIGITS = 12
const ZERO = Buffer.of(0)
const HEAD = Buffer.from('rocketmq/txn/head')

export const transactionIdOf = (expiresMs: number, nonce: string): string => expiresMs.toString(16).padStart(TIME_DIGITS, '0') + nonce
export const expiryOf = (id: string): number => Number.parseInt(id.slice(0, TIME_DIGITS), 16)

const stateKey = (id: string): Buffer => Buffer.from(`rocketmq/txn/state/${id}`)
const chunkKey = (id: string, index: number): Buffer => Buffer.from(`rocketmq/txn/body/${id}/${index}`)
const abortedKey = (id: string): Buffer => Buffer.from(`rocketmq/txn/aborted/${id}`)
const chunkCount = ({ bytes }: Transaction): number => Math.ceil(bytes / CHUNK_BYTES)
const putState = (transaction: Transaction): KvAction => ({
  kind: 'put',
  key: stateKey(transaction.id),
  value: Buffer.from(JSON.stringify(transaction)),
})
const hasRevision = (key: Buffer, revision: KvRevision): KvCompare => ({ kind: 'revision', key, revision })
const decodeState = ({ value, modRevision }: KvItem): StoredTransaction => ({
  ...(JSON.parse(value.toString()) as Transaction),
  revision: modRevision,
})

export class HalfStore {
  readonly #kv: KvShard
  /** `revision` is from before the read. */
  #listed: { readonly revision: KvRevision; readonly transactions: readonly StoredTransaction[] } | undefined

  constructor(kv: KvShard) {
    this.#kv = kv
  }

  /** Returns false if the transaction expired before all chunks were stored. */
  async create(transaction: Transaction, { headers, payload }: HalfMessage): Promise<boolean> {
    const { id } = transaction
    const bytes = Buffer.concat([headers, payload])
    const putChunk = (index: number): KvAction => ({
      kind: 'put',
      key: chunkKey(id, index),
      value: bytes.subarray(index * CHUNK_BYTES, (index + 1) * CHUNK_BYTES),
    })
    const revision = await this.#changeState([hasRevision(stateKey(id), 0)], [putState(transaction), putChunk(0)])
    if (revision === undefined) return false
    for (let index = 1; index < chunkCount(transaction); index++)
      if (!(await this.#write([putChunk(index)], [hasRevision(stateKey(id), revision)]))) return false
    return true
  }

  async get(id: string): Promise<StoredTransaction | undefined> {
    const { item } = await this.#kv.get(stateKey(id))
    return item && decodeState(item)
  }

  async wasAborted(id: string): Promise<boolean> {
    return (await this.#kv.get(abortedKey(id))).item !== undefined
  }

  /** Undefined if the message is not fully stored yet, or is being removed. */
  async read(transaction: Transaction): Promise<HalfMessage | undefined> {
    const chunks: Buffer[] = []
    for (let index = 0; index < chunkCount(transaction); index++) {
      const { item } = await this.#kv.get(chunkKey(transaction.id, index))
      if (item === undefined) return undefined
      chunks.push(item.value)
    }
    const bytes = Buffer.concat(chunks)
    return { headers: bytes.subarray(0, transaction.headerBytes), payload: bytes.subarray(transaction.headerBytes) }
  }

  /** Returns false if the transaction has changed since it was read. */
  async update({ revision, ...transaction }: StoredTransaction, state: Transaction['state'], dueMs: number): Promise<boolean> {
    const actions = [putState({ ...transaction, state, dueMs })]
    if (state === 'aborted') actions.push({ kind: 'put', key: abortedKey(transaction.id), value: Buffer.alloc(0) })
    return (await this.#changeState([hasRevision(stateKey(transaction.id), revision)], actions)) !== undefined
  }

  async remove(transaction: Transaction): Promise<void> {
    const deleteKey = (key: Buffer): KvAction => ({ kind: 'delete', key })
    for (let index = 1; index < chunkCount(transaction); index++) await this.#write([deleteKey(chunkKey(transaction.id, index))])
    await this.#changeState([], [chunkKey(transaction.id, 0), stateKey(transaction.id)].map(deleteKey))
  }

  /** Reads the states only if the head has changed since the last call or, without a head, anything in the shard. */
  async list(): Promise<readonly StoredTransaction[]> {
    const head = await this.#kv.get(HEAD)
    const revision = head.item?.modRevision ?? head.revision
    if (revision === this.#listed?.revision) return this.#listed.transactions
    const transactions: StoredTransaction[] = []
    for await (const { items } of this.#pages(stateKey(''), prefixEnd(stateKey('')))) transactions.push(...items.map(decodeState))
    this.#listed = { revision, transactions }
    return transactions
  }

  /** Deletes the abort markers of expired ids. */
  async prune(nowMs: number): Promise<void> {
    for await (const { gte, lt } of this.#pages(abortedKey(''), abortedKey(transactionIdOf(nowMs, ''))))
      await this.#write([{ kind: 'deleteSpan', span: { gte, lt } }])
  }

  /** Yields the non-empty pages of a range, each with the span that it covers. */
  async *#pages(from: Buffer, to: Buffer): AsyncIterable<{ readonly items: readonly KvItem[]; readonly gte: Buffer; readonly lt: Buffer }> {
    for (let gte = from; ; ) {
      const { items, more } = await this.#kv.range({ gte, lt: to })
      const last = items.at(-1)
      if (last === undefined) return
      const lt = Buffer.concat([last.key, ZERO])
      yield { items, gte, lt }
      if (!more) return
      gte = lt
    }
  }

  async #write(success: readonly KvAction[], compares: readonly KvCompare[] = []): Promise<boolean> {
    return (await this.#kv.transaction({ compares, success, failure: [] })).succeeded
  }

  /** Resolves with the new revision, or with undefined if a compare fails. */
  async #changeState(compares: readonly KvCompare[], actions: readonly KvAction[]): Promise<KvRevision | undefined> {
    const success: readonly KvAction[] = [...actions, { kind: 'put', key: HEAD, value: Buffer.alloc(0) }]
    const { succeeded, revision } = await this.#kv.transaction({ compares, success, failure: [] })
    return succeeded ? revision : undefined
  }
}

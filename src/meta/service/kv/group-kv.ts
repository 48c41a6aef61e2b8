// SPDX-License-Identifier: Apache-2.0
// Reads and writes the key-value table of one meta group, whether or not this node hosts the group.
import { withTimeout } from '#base/async/deadline'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { KvPair, KvRange } from '#base/port/kv'
import {
  KV_LIMITS,
  type KvAttempt,
  type KvCallOptions,
  type KvGetReply,
  type KvRangeReply,
  type KvRangeRequest,
  type KvReadOptions,
  type KvShard,
  type KvTransaction,
  type KvTransactionReply,
  type KvWriteOptions,
} from '#contract/client/kv-client'
import { keyOfPair } from '../../codec/key.ts'
import { decodeKvHead, itemOf } from '../../codec/kv-codec.ts'
import { inClientSession, openClientSession } from '../../command/client-session-command.ts'
import type { Command } from '../../command/command.ts'
import { checkKey, checkSpan, checkTransaction, transactKv } from '../../command/kv-command.ts'
import { KvWrites } from '../../kv-writes.ts'
import type { GroupClient } from '../group-client.ts'

const DEADLINE_MS = 10_000
/** Keeps a scan of the largest values to 2 MiB. */
const SCAN_PAIRS_MAX = 8
const NO_VALUE = Buffer.alloc(0)

export class GroupKv extends KvWrites implements KvShard {
  readonly #group: GroupClient
  readonly #clock: Clock

  constructor(group: GroupClient, clock: Clock) {
    super()
    this.#group = group
    this.#clock = clock
  }

  get(key: Buffer, options: KvReadOptions = {}): Promise<KvGetReply> {
    return this.#withDeadline(options, async () => {
      checkKey(key)
      if (options.consistency !== 'stale') await this.#group.barrier()
      const [head, pair] = await this.#group.kv.getMany([this.#group.keys.kvHead, this.#group.keys.kvPair(key)])
      return { revision: decodeKvHead(head).revision, item: pair && itemOf(key, pair) }
    })
  }

  range(request: KvRangeRequest, options: KvReadOptions = {}): Promise<KvRangeReply> {
    return this.#withDeadline(options, async () => {
      checkSpan(request)
      const limit = request.limit ?? KV_LIMITS.rangePairsMax
      if (!(limit >= 1 && limit <= KV_LIMITS.rangePairsMax))
        throw new PlatformError(ERROR_CODES.invalid, `the page limit must be 1 to ${KV_LIMITS.rangePairsMax} items`, { detail: { limit } })
      if (options.consistency !== 'stale') await this.#group.barrier()
      // Read the revision first, so that the page is at least as new.
      const { kv, keys } = this.#group
      const { revision } = decodeKvHead(await kv.get(keys.kvHead))
      const { pairs, more } = await this.readPage(keys.kvPairs(request), limit, request.hasSmallValues ? limit + 1 : SCAN_PAIRS_MAX)
      const items = pairs.map(({ key, value }) => itemOf(keyOfPair(key), value))
      return { revision, items: request.keysOnly ? items.map((item) => ({ ...item, value: NO_VALUE })) : items, more }
    })
  }

  transaction(transaction: KvTransaction, options: KvWriteOptions = {}): Promise<KvTransactionReply> {
    return this.#withDeadline(options, async (deadlineAtMs) => {
      checkTransaction(transaction)
      const reply = await this.#submit(transactKv(transaction), options.attempt, deadlineAtMs)
      if (reply.kind === 'tooLarge') {
        const text = `a transaction replaces, deletes and returns at most ${KV_LIMITS.affectedBytesMax} bytes, and deletes at most ${KV_LIMITS.affectedPairsMax} keys of a span`
        throw new PlatformError(ERROR_CODES.tooLarge, `${text}; split the transaction`)
      }
      const { succeeded, revision, results } = reply
      return { succeeded, revision, results }
    })
  }

  openSession(options: KvCallOptions = {}): Promise<number> {
    return this.#withDeadline(options, (deadlineAtMs) => this.#group.submit(openClientSession(this.#clock.realtime()), deadlineAtMs))
  }

  async #submit<Reply>(command: Command<Reply>, attempt: KvAttempt | undefined, deadlineAtMs: number): Promise<Reply> {
    if (attempt === undefined) return this.#group.submit(command, deadlineAtMs)
    const { session, sequence } = attempt
    if (!(Number.isSafeInteger(sequence) && sequence >= 1 && Number.isSafeInteger(session) && session >= 1))
      throw new PlatformError(ERROR_CODES.invalid, 'sessions and sequences are counted from 1')
    const reply = await this.#group.submit(inClientSession(session, sequence, this.#clock.realtime(), command), deadlineAtMs)
    if (reply.kind === 'done') return reply.reply
    const why = reply.kind === 'expired' ? 'has ended' : `has advanced past sequence ${sequence}`
    const text = `client session ${session} ${why}: whether an earlier attempt was done is unknown`
    throw new PlatformError(reply.kind === 'expired' ? ERROR_CODES.sessionExpired : ERROR_CODES.outcomeUnknown, text, {
      detail: { session, sequence },
    })
  }

  /** A page must be a snapshot, so it is a single scan. */
  protected async readPage(range: KvRange, limit: number, scanPairs: number): Promise<PairPage> {
    const page = new PairPage(Math.min(limit, scanPairs - 1))
    page.add(await this.#group.kv.scan({ ...range, limit: scanPairs }))
    return page
  }

  #withDeadline<T>({ deadlineMs }: KvCallOptions, call: (deadlineAtMs: number) => Promise<T>): Promise<T> {
    if (deadlineMs === undefined && this.#group.waitsIndefinitely) return call(Number.POSITIVE_INFINITY)
    const waitMs = deadlineMs ?? DEADLINE_MS
    return withTimeout(this.#clock, waitMs, call(this.#clock.monotonic() + waitMs), () => timeoutError(waitMs))
  }
}

const timeoutError = (deadlineMs: number): PlatformError =>
  new PlatformError(ERROR_CODES.outcomeUnknown, `no response from the meta group within ${deadlineMs} ms`, { detail: { deadlineMs } })

/** Collects stored pairs up to the limits of a range reply. */
export class PairPage {
  readonly pairs: KvPair[] = []
  /** A pair did not fit. */
  more = false
  readonly #limit: number
  #bytes = 0

  constructor(limit: number) {
    this.#limit = limit
  }

  add(pairs: readonly KvPair[]): void {
    for (const pair of pairs) {
      this.#bytes += pair.key.length + pair.value.length
      this.more = this.pairs.length === this.#limit || (this.pairs.length > 0 && this.#bytes > KV_LIMITS.rangeBytesMax)
      if (this.more) return
      this.pairs.push(pair)
    }
  }
}

// SPDX-License-Identifier: Apache-2.0
// A read-only view of a tenant's rows in the local replica. It needs no quorum, and its watches report nothing, so a table that is loaded
// through it keeps what it first read.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvClient, KvGetReply, KvRangeReply, KvRangeRequest, KvWatch } from '#contract/client/kv-client'
import { KvWrites } from '../../kv-writes.ts'

const STALE = { consistency: 'stale' } as const
/** Most tenants have fewer rows, and then cost one read however many tables are loaded. */
const FIRST_PAGE: KvRangeRequest = { gte: Buffer.of(0), lt: undefined, limit: 128 }

const refuse = (): Promise<never> => Promise.reject(new PlatformError(ERROR_CODES.notPermitted, 'this view of the tenant is read-only'))

export class InspectedKv extends KvWrites implements KvClient {
  readonly transaction = refuse
  readonly openSession = refuse
  readonly #store: Pick<KvClient, 'get' | 'range'>
  #firstPage: Promise<KvRangeReply> | undefined

  constructor(store: Pick<KvClient, 'get' | 'range'>) {
    super()
    this.#store = store
  }

  get(key: Buffer): Promise<KvGetReply> {
    return this.#store.get(key, STALE)
  }

  async range(request: KvRangeRequest): Promise<KvRangeReply> {
    this.#firstPage ??= this.#store.range(FIRST_PAGE, STALE)
    const all = await this.#firstPage
    const { gte, lt, limit, keysOnly } = request
    if (all.more || limit !== undefined || keysOnly === true) return await this.#store.range(request, STALE)
    return { ...all, items: all.items.filter(({ key }) => key.compare(gte) >= 0 && (lt === undefined || key.compare(lt) < 0)) }
  }

  watch(): KvWatch {
    let close = (): void => {}
    const closed = new Promise<undefined>((resolve) => {
      close = () => resolve(undefined)
    })
    return { next: () => closed, close, [Symbol.asyncIterator]: () => ({ next: async () => ({ done: true, value: await closed }) }) }
  }
}

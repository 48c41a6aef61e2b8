// SPDX-License-Identifier: Apache-2.0
// A tenant's part of a key-value store. Keys get the tenant's prefix on the way in and lose it on the way out, and no span leaves the
// tenant's range. Revisions and client sessions are those of the whole store.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type {
  KvAction,
  KvCallOptions,
  KvClient,
  KvEvent,
  KvGetReply,
  KvItem,
  KvRangeReply,
  KvRangeRequest,
  KvReadOptions,
  KvShard,
  KvShards,
  KvSpan,
  KvTransaction,
  KvTransactionReply,
  KvWatch,
  KvWatchMessage,
  KvWatchRequest,
  KvWriteOptions,
} from '#contract/client/kv-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { hasKeyMark, KEY_MARK, keyPrefixOf, localKeyOf } from '../../codec/tenant-codec.ts'
import { KvWrites } from '../../kv-writes.ts'

class TenantKvShard extends KvWrites implements KvShard {
  readonly #store: KvShard
  readonly #prefix: Buffer
  /** The first key after the tenant's. */
  readonly #end: Buffer
  protected readonly isDefault: boolean

  constructor(store: KvShard, tenant: TenantId) {
    super()
    this.#store = store
    this.isDefault = tenant === DEFAULT_TENANT
    this.#prefix = keyPrefixOf(tenant)
    this.#end = this.isDefault ? KEY_MARK : keyPrefixOf(tenant + 1)
  }

  async get(key: Buffer, options?: KvReadOptions): Promise<KvGetReply> {
    const { revision, item } = await this.#store.get(this.#stored(key), options)
    return { revision, item: item && localItem(item) }
  }

  async range(request: KvRangeRequest, options?: KvReadOptions): Promise<KvRangeReply> {
    const reply = await this.#store.range(this.storedSpan(request), options)
    return this.isDefault ? reply : { ...reply, items: reply.items.map(localItem) }
  }

  async transaction({ compares, success, failure }: KvTransaction, options?: KvWriteOptions): Promise<KvTransactionReply> {
    const stored = {
      compares: compares.map((compare) => this.#withStoredKey(compare)),
      success: success.map((action) => this.#storedAction(action)),
      failure: failure.map((action) => this.#storedAction(action)),
    }
    const reply = await this.#store.transaction(stored, options)
    if (this.isDefault) return reply
    const results = reply.results.map((result) =>
      result.kind === 'get' ? { ...result, item: result.item && localItem(result.item) } : result,
    )
    return { ...reply, results }
  }

  openSession(options?: KvCallOptions): Promise<number> {
    return this.#store.openSession(options)
  }

  protected storedSpan<Span extends KvSpan>(span: Span): Span {
    return { ...span, gte: this.#bound(span.gte), lt: span.lt === undefined ? this.#end : this.#bound(span.lt) }
  }

  #bound(key: Buffer): Buffer {
    return this.isDefault && hasKeyMark(key) ? this.#end : this.#stored(key)
  }

  #storedAction(action: KvAction): KvAction {
    return action.kind === 'deleteSpan' ? { ...action, span: this.storedSpan(action.span) } : this.#withStoredKey(action)
  }

  #withStoredKey<Part extends { readonly key: Buffer }>(part: Part): Part {
    const key = this.#stored(part.key)
    return key === part.key ? part : { ...part, key }
  }

  #stored(key: Buffer): Buffer {
    if (!this.isDefault) return Buffer.concat([this.#prefix, key])
    if (hasKeyMark(key)) throw new PlatformError(ERROR_CODES.invalid, 'keys that begin with three 0xff bytes are reserved for tenants')
    return key
  }
}

export class TenantKv extends TenantKvShard implements KvClient {
  readonly #store: KvClient
  readonly #watches = new Set<KvWatch>()
  #isClosed = false

  constructor(store: KvClient, tenant: TenantId) {
    super(store, tenant)
    this.#store = store
  }

  watch(request: KvWatchRequest): KvWatch {
    if (this.#isClosed) throw new PlatformError(ERROR_CODES.stopping, 'the tenant has stopped on this node')
    const stored = this.#store.watch(this.storedSpan(request))
    if (this.isDefault) return stored
    this.#watches.add(stored)
    const close = (): void => {
      this.#watches.delete(stored)
      stored.close()
    }
    return new TenantWatch(stored, close)
  }

  /** Ends the watches. */
  close(): void {
    this.#isClosed = true
    for (const watch of this.#watches) watch.close()
    this.#watches.clear()
  }
}

/** A class, because a generator method in an object literal gets a prototype and hidden classes of its own. */
class TenantWatch implements KvWatch {
  readonly close: () => void
  readonly #stored: KvWatch

  constructor(stored: KvWatch, close: () => void) {
    this.#stored = stored
    this.close = close
  }

  next(): Promise<KvWatchMessage | undefined> {
    return this.#stored.next().then((message) => message && localMessage(message))
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<KvWatchMessage> {
    try {
      for (let message = await this.#stored.next(); message !== undefined; message = await this.#stored.next()) yield localMessage(message)
    } finally {
      this.close()
    }
  }
}

/** Names that share a shard get the same object, as they do from `shards`. */
export function tenantKvShards(shards: KvShards, tenant: TenantId): KvShards {
  const views = new Map<KvShard, KvShard>()
  return {
    of: (name) => {
      const shard = shards.of(name)
      if (!views.has(shard)) views.set(shard, new TenantKvShard(shard, tenant))
      return views.get(shard) as KvShard
    },
  }
}

const localItem = (item: KvItem): KvItem => ({ ...item, key: localKeyOf(item.key) })

const localEvent = ({ kind, item, previous }: KvEvent): KvEvent => ({
  kind,
  item: localItem(item),
  previous: previous && localItem(previous),
})

const localMessage = (message: KvWatchMessage): KvWatchMessage =>
  message.kind === 'events' ? { ...message, events: message.events.map(localEvent) } : message

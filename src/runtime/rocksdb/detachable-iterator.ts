// SPDX-License-Identifier: Apache-2.0
// An iterator that survives a reopening of the database. Its snapshot ends with the old handle, so the rest of its range is read into memory first.
import { pagesOf } from '#base/collection/kv-pages'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvIterator, KvPair } from '#base/port/kv'

/** Only backups and Raft snapshots read further than this. They fail, and can be repeated. */
const BUFFERED_BYTES_MAX = 64 * 1024 * 1024

export class DetachableIterator implements KvIterator {
  readonly #attached: Set<DetachableIterator>
  #source: KvIterator | Promise<KvIterator>
  #reading: Promise<readonly KvPair[]> | undefined

  /** `source` is a promise while the database is being reopened. The iterator is in `attached` until it is closed or detached. */
  constructor(source: KvIterator | Promise<KvIterator>, attached: Set<DetachableIterator>) {
    this.#source = source
    this.#attached = attached
    attached.add(this)
  }

  next(count: number): Promise<readonly KvPair[]> {
    const source = this.#source
    this.#reading = source instanceof Promise ? source.then((opened) => opened.next(count)) : source.next(count)
    return this.#reading
  }

  async close(): Promise<void> {
    this.#attached.delete(this)
    await (await this.#source).close()
  }

  /** Resolves when the iterator no longer uses the database. */
  async detach(): Promise<void> {
    this.#attached.delete(this)
    const source = this.#source
    this.#source = Promise.allSettled([this.#reading]).then(async () => buffered(await source))
    await this.#source
  }
}

/** Closes `source`. A failure to read it is reported when the reader gets that far. */
async function buffered(source: KvIterator): Promise<KvIterator> {
  const pairs: KvPair[] = []
  const [outcome] = await Promise.allSettled([readRest(source, pairs)])
  await source.close()
  let at = 0
  return {
    next: async (count) => {
      if (outcome.status === 'rejected' && at + count > pairs.length) throw outcome.reason
      at += count
      return pairs.slice(at - count, at)
    },
    close: async () => {},
  }
}

async function readRest(source: KvIterator, pairs: KvPair[]): Promise<void> {
  let bytes = 0
  for await (const page of pagesOf(source)) {
    pairs.push(...page)
    for (const { key, value } of page) bytes += key.length + value.length
    if (bytes > BUFFERED_BYTES_MAX)
      throw new PlatformError(ERROR_CODES.notReady, 'a full disk interrupted a long read of the store: try again')
  }
}

// SPDX-License-Identifier: Apache-2.0
// The snapshot format of state machines that keep their state in the key-value store.
//
//   stream := pair* end                         cut anywhere into chunks
//   pair   := key-bytes-u32 value-bytes-u32 key value
//   end    := 0-u32 8-u32 pairs-u64             required, so that truncation is detected

import { readUint64, uint64Bytes } from '#base/binary/bytes'
import { reclaimRange } from '#base/collection/kv-pages'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Kv, KvOperation, KvPair, KvRange } from '#base/port/kv'
import type { InstalledSnapshot } from './state-machine.ts'

const CHUNK_BYTES = 1 << 18
const HEADER_BYTES = 8

/** Limits of one store write, which bound how long the event loop is blocked. */
const BATCH_BYTES = 1 << 18
const BATCH_PAIRS = 256

/** The key range of one state machine. */
export interface StoredPairs {
  readonly range: KvRange
  /** Length of the common key prefix, which the stream omits. */
  readonly prefixBytes: number
  /** Key of the record with the applied index. The state is valid only if it exists. */
  readonly record: Buffer
  /** Names the state machine in error messages. */
  readonly what: string
}

/** Decoders of a state machine. They throw a PlatformError for what they cannot read. */
interface PairChecks {
  /** The applied index that the record states. */
  indexOf(record: Buffer): number
  /** Called for every other pair, with its full key. */
  validate?(pair: KvPair): void
}

/** Passes the chunks on. Throws dataDamaged unless they are a whole stream with a record of the announced index. */
export async function* validatePairs(
  { prefixBytes, record, what }: StoredPairs,
  { index, chunks }: InstalledSnapshot,
  checks: PairChecks,
): AsyncGenerator<Buffer, void> {
  const decoder = new PairDecoder(what)
  const prefix = record.subarray(0, prefixBytes)
  let foundIndex: number | undefined
  for await (const chunk of chunks) {
    for (const pair of decoder.decode(chunk)) {
      const key = Buffer.concat([prefix, pair.key])
      if (key.equals(record)) foundIndex = checks.indexOf(pair.value)
      else checks.validate?.({ key, value: pair.value })
    }
    yield chunk
  }
  decoder.end()
  if (foundIndex !== index) throw corruptSnapshot(what, `has no state of the announced index ${index}`)
}

/**
 * Replaces the range with the pairs of a stream, and returns the record. The record is written last and synced, so a crash leaves no
 * valid partial state. After dataDamaged the store holds no state.
 */
export async function installPairs(
  kv: Kv,
  { range, prefixBytes, record, what }: StoredPairs,
  chunks: AsyncIterable<Buffer>,
): Promise<Buffer> {
  await clearPairs(kv, { range, record })
  const prefix = record.subarray(0, prefixBytes)
  let found: Buffer | undefined
  let batch: KvOperation[] = []
  let bytes = 0
  for await (const pair of decodePairs(chunks, what)) {
    const key = Buffer.concat([prefix, pair.key])
    if (key.equals(record)) {
      found = Buffer.from(pair.value)
      continue
    }
    batch.push({ key, value: pair.value })
    bytes += key.length + pair.value.length
    if (batch.length < BATCH_PAIRS && bytes < BATCH_BYTES) continue
    await kv.write(batch, { sync: false })
    batch = []
    bytes = 0
  }
  if (found === undefined) throw corruptSnapshot(what, 'has no state')
  batch.push({ key: record, value: found })
  await kv.write(batch, { sync: true })
  return found
}

/** Deletes the record first, which invalidates the rest. Does not sync. */
export async function clearPairs(kv: Kv, { range, record }: Pick<StoredPairs, 'range' | 'record'>): Promise<void> {
  await kv.write([{ key: record, value: undefined }], { sync: false })
  await reclaimRange(kv, range)
}

/** Keys must not be empty. */
export async function* encodePairs(pages: AsyncIterable<readonly KvPair[]>): AsyncGenerator<Buffer, void> {
  let parts: Buffer[] = []
  let bytes = 0
  let count = 0
  const add = (key: Buffer, value: Buffer): void => {
    const header = Buffer.allocUnsafe(HEADER_BYTES)
    header.writeUInt32BE(key.length, 0)
    header.writeUInt32BE(value.length, 4)
    parts.push(header, key, value)
    bytes += HEADER_BYTES + key.length + value.length
  }
  for await (const page of pages) {
    for (const { key, value } of page) add(key, value)
    count += page.length
    if (bytes < CHUNK_BYTES) continue
    const whole = Buffer.concat(parts, bytes)
    let at = 0
    for (; whole.length - at >= CHUNK_BYTES; at += CHUNK_BYTES) yield whole.subarray(at, at + CHUNK_BYTES)
    parts = [whole.subarray(at)]
    bytes = whole.length - at
  }
  add(Buffer.alloc(0), uint64Bytes(count))
  const whole = Buffer.concat(parts, bytes)
  for (let at = 0; at < whole.length; at += CHUNK_BYTES) yield whole.subarray(at, at + CHUNK_BYTES)
}

/** Throws dataDamaged if the stream is truncated. */
async function* decodePairs(chunks: AsyncIterable<Buffer>, what: string): AsyncGenerator<KvPair, void> {
  const decoder = new PairDecoder(what)
  for await (const chunk of chunks) for (const pair of decoder.decode(chunk)) yield pair
  decoder.end()
}

class PairDecoder {
  readonly #what: string
  #rest: Buffer = Buffer.alloc(0)
  #count = 0
  #ended = false

  constructor(what: string) {
    this.#what = what
  }

  /** The pairs that end in this chunk. */
  *decode(chunk: Buffer): Generator<KvPair, void> {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
    let at = 0
    while (bytes.length - at >= HEADER_BYTES) {
      if (this.#ended) throw corruptSnapshot(this.#what, 'goes on after its end')
      const keyEnd = at + HEADER_BYTES + bytes.readUInt32BE(at)
      const end = keyEnd + bytes.readUInt32BE(at + 4)
      if (end > bytes.length) break
      const pair = { key: bytes.subarray(at + HEADER_BYTES, keyEnd), value: bytes.subarray(keyEnd, end) }
      at = end
      if (pair.key.length > 0) {
        this.#count++
        yield pair
      } else {
        this.#ended = true
        if (pair.value.length !== 8 || readUint64(pair.value, 0) !== this.#count) throw corruptSnapshot(this.#what, 'has lost pairs')
      }
    }
    this.#rest = bytes.subarray(at)
  }

  end(): void {
    if (!this.#ended || this.#rest.length > 0) throw corruptSnapshot(this.#what, 'is cut short')
  }
}

const corruptSnapshot = (what: string, how: string): PlatformError =>
  new PlatformError(ERROR_CODES.dataDamaged, `the snapshot of ${what} ${how}; it has to be taken again`)

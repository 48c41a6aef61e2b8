// SPDX-License-Identifier: Apache-2.0
// Generates RocketMQ requests from the .proto file, and checks the work and memory that decoding them takes. Runs in a small heap.
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import type * as Protobuf from 'protobufjs'
import * as messages from '#contract/proto/generated/rocketmq'
import type { MessageCodec } from '#contract/proto/message-codec'
import { decodeRequest, REQUEST_LIMITS } from '../../src/protocol/rocketmq/request-limits.ts'
import { StatusError } from '../../src/protocol/rocketmq/status.ts'
import { Seeded } from './seeded.ts'
import { liveBytes } from './small-heap.ts'

const protobuf = createRequire(import.meta.url)('protobufjs') as typeof Protobuf

/** Three million fields, which would exhaust the heap if they were decoded. */
const FLOOD_BYTES = 6 * 1024 * 1024
/** Tag and length or value, each read by the scan and by the decoder. */
const READS_PER_FIELD = 4
const DECODED_BYTES_MAX = 128 * 1024 * 1024
/** Requests that are kept together, so that their memory stands out from the collector's noise. */
const KEPT_BYTES = 24 * 1024 * 1024
const NOISE_BYTES = 1024 * 1024
const UNKNOWN_FIELD = 100
const EMPTY = Buffer.alloc(0)

const CODECS = Object.entries(messages as Readonly<Record<string, MessageCodec<unknown>>>).filter(
  ([name]) => name.endsWith('Request') || name === 'TelemetryCommand',
)

/** Outcomes by status, and 'decoded'. */
export type Tally = Record<string, number>

function varint(value: number): Buffer {
  const bytes: number[] = []
  for (let rest = value; ; rest = Math.floor(rest / 128)) {
    if (rest < 128) return Buffer.from([...bytes, rest])
    bytes.push((rest % 128) + 128)
  }
}

const delimited = (id: number, body: Buffer): Buffer => Buffer.concat([varint(id * 8 + 2), varint(body.length), body])
const repeat = (bytes: Buffer, count: number): Buffer => Buffer.alloc(bytes.length * count, bytes)
const nestedOf = (field: Protobuf.Field): Protobuf.Type | null => field.resolve() && (field.resolvedType as Protobuf.Type | null)
const isDelimited = (field: Protobuf.Field): boolean => nestedOf(field) !== null || field.type === 'string' || field.type === 'bytes'

function encodeField(field: Protobuf.Field, body: Buffer, value: number): Buffer {
  if (isDelimited(field)) return delimited(field.id, body)
  return field.type === 'float'
    ? Buffer.concat([varint(field.id * 8 + 5), Buffer.alloc(4)])
    : Buffer.concat([varint(field.id * 8), varint(value)])
}

/** A well-formed message of about `budget` bytes at most, whose fields repeat up to and beyond their limits. */
function generate(random: Seeded, type: Protobuf.Type, budget: number): Buffer {
  const parts = type.fieldsArray.map((field) => {
    if (random.once(3)) return EMPTY
    const limit = REQUEST_LIMITS.countsMax.get(`${type.name}.${field.name}`) ?? 1
    const wanted = random.once(40) ? limit * 16 + 1 : random.pick([1, 1, 1 + random.below(limit), limit])
    const count = Math.max(1, Math.min(wanted, Math.floor(budget / 2)))
    const nested = nestedOf(field)
    const text = (): Buffer =>
      Buffer.alloc(random.below(Math.min(budget / count, random.pick([1, 12, 200, 5_000])) + 1), random.pick([0x61, 0xff]))
    const body = nested === null ? text() : generate(random, nested, Math.floor(budget / count))
    return repeat(encodeField(field, body, random.below(2 ** 31)), count)
  })
  return Buffer.concat(random.once(8) ? [...parts, delimited(UNKNOWN_FIELD, random.bytes(8))] : parts)
}

/** Changes bytes, which alters wire types and lengths, or cuts the message short. */
function corrupt(random: Seeded, bytes: Buffer): Buffer {
  if (random.once(4)) return bytes.subarray(0, random.below(bytes.length + 1))
  for (let left = 1 + random.below(3); left > 0 && bytes.length > 0; left--) {
    const at = random.below(Math.min(bytes.length, random.pick([8, 64, bytes.length])))
    bytes[at] = random.once(2) ? random.below(256) : (bytes[at] as number) ^ (1 << random.below(3))
  }
  return bytes
}

/** For each field at any depth, a request that consists of nothing but that field. */
function* floods(type: Protobuf.Type, wrap: (body: Buffer) => Buffer): Generator<Buffer> {
  const fill = (element: Buffer): Buffer => repeat(element, Math.floor((FLOOD_BYTES - 64) / element.length))
  for (const field of type.fieldsArray) {
    const nested = nestedOf(field)
    if (field.repeated || nested !== null) yield wrap(fill(encodeField(field, EMPTY, 1)))
    if (field.repeated && !isDelimited(field)) yield wrap(delimited(field.id, fill(Buffer.of(1))))
    if (nested !== null && reachesRepeated(nested)) yield* floods(nested, (body) => wrap(delimited(field.id, body)))
  }
}

function reachesRepeated(type: Protobuf.Type | null): boolean {
  return type?.fieldsArray.some((field) => field.repeated || reachesRepeated(nestedOf(field))) === true
}

/** Decodes requests, and fails if one takes more work than its limit or if the results take more memory than was charged. */
class Checker {
  readonly tally: Tally = {}
  #reads = 0
  #kept: unknown[] = []
  #inputBytes = 0
  #chargedBytes = 0

  constructor() {
    const { prototype } = protobuf.Reader
    const read = prototype.uint32
    const count = (): number => this.#reads++
    prototype.uint32 = function (this: Protobuf.Reader) {
      count()
      return read.call(this)
    }
  }

  check(name: string, codec: MessageCodec<unknown>, bytes: Buffer): void {
    this.#reads = 0
    let outcome = 'decoded'
    try {
      const request = decodeRequest(codec, bytes, (heapBytes) => {
        assert.ok(heapBytes <= DECODED_BYTES_MAX, `${name} of ${bytes.length} bytes decodes to ${heapBytes}`)
        this.#chargedBytes += heapBytes
      })
      this.#kept.push({ bytes, request })
      this.#inputBytes += bytes.length
    } catch (error) {
      if (!(error instanceof StatusError)) throw error
      outcome = error.code
    }
    this.tally[outcome] = (this.tally[outcome] ?? 0) + 1
    const readsMax = Math.min(2 * bytes.length + 1, READS_PER_FIELD * REQUEST_LIMITS.fieldsMax)
    assert.ok(
      this.#reads <= readsMax && (this.#reads > 0 || bytes.length === 0),
      `${name} of ${bytes.length} bytes took ${this.#reads} reads`,
    )
    if (this.#chargedBytes + this.#inputBytes >= KEPT_BYTES) this.weigh()
  }

  /** The inputs stay reachable, so the difference is the memory of the decoded requests alone. */
  weigh(): void {
    const kept = this.#kept as { request: unknown }[]
    const withRequests = liveBytes()
    for (const entry of kept) entry.request = undefined
    const heapBytes = withRequests - liveBytes()
    assert.ok(
      heapBytes <= this.#chargedBytes + NOISE_BYTES,
      `${kept.length} requests take ${heapBytes} bytes, but ${this.#chargedBytes} were charged`,
    )
    this.#kept = []
    this.#inputBytes = this.#chargedBytes = 0
  }
}

export function fuzzRequests(protoPath: string, seed: number, count: number): Tally {
  const root = protobuf.loadSync(protoPath)
  const random = new Seeded(seed)
  const checker = new Checker()
  for (let left = count; left > 0; left--) {
    const [name, codec] = random.pick(CODECS)
    const bytes = generate(random, root.lookupType(name), random.pick([64, 1_000, 1_000, 30_000]))
    checker.check(name, codec, random.once(2) ? corrupt(random, bytes) : bytes)
  }
  checker.weigh()
  return checker.tally
}

/** Floods of every repeated or nested field, of unknown fields and groups, and the largest request that is within all limits. */
export function floodRequests(protoPath: string): Tally {
  const root = protobuf.loadSync(protoPath)
  const checker = new Checker()
  for (const [name, codec] of CODECS) for (const bytes of floods(root.lookupType(name), (body) => body)) checker.check(name, codec, bytes)
  const send = (bytes: Buffer): void => checker.check('SendMessageRequest', messages.SendMessageRequest, bytes)
  const unknown = repeat(Buffer.of(15 * 8, 0), FLOOD_BYTES / 2 - 1)
  send(unknown)
  send(Buffer.concat([Buffer.of(15 * 8 + 3), unknown, Buffer.of(15 * 8 + 4)]))
  const text = Buffer.alloc(36, 0xff)
  const property = delimited(2, Buffer.concat([delimited(1, text), delimited(2, text)]))
  send(repeat(delimited(1, repeat(property, 256)), 1024))
  return checker.tally
}

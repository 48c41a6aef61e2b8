// SPDX-License-Identifier: Apache-2.0
// AMQP input, written byte by byte without our encoders: well-formed, extreme, and corrupted.
import { METHODS } from '../../../src/protocol/amqp/codec/methods.ts'
import type { Seeded } from '../seeded.ts'

export const FRAME_BYTES = 128 * 1024

const FIXED_SIZES = Object.entries({ t: 1, b: 1, B: 1, s: 2, u: 2, I: 4, i: 4, l: 8, L: 8, f: 4, d: 8, D: 5, T: 8, V: 0 })
/** Headers that the broker interprets. */
const KEYS = ['CC', 'BCC', 'x-delay', 'x-death', 'x-match', 'x-correlation-id', 'x-reply-to-topic', '__proto__', '', '\ufeffé']
/** The wire types of the properties: short string, table, octet, or timestamp. */
const PROPERTY_TYPES = 'sstoossssTssss'
const EXPIRATION = 7
const EXTREME_LENGTHS = [0, 1, 0xff, 0xffff, FRAME_BYTES, FRAME_BYTES + 1, 0x7fff_ffff, 0x8000_0000, 0xffff_fffb, 0xffff_ffff]
const PUBLISH_ID = METHODS['basic.publish'].id

const join = (parts: readonly Buffer[]): Buffer => Buffer.concat(parts)
const uint16 = (value: number): Buffer => Buffer.of(value >>> 8, value)
const uint32 = (value: number): Buffer => Buffer.of(value >>> 24, value >>> 16, value >>> 8, value)
const short = (bytes: Buffer): Buffer => join([Buffer.of(bytes.length), bytes])
const long = (bytes: Buffer): Buffer => join([uint32(bytes.length), bytes])
const tagged = (tag: string, value: Buffer): Buffer => join([Buffer.from(tag), value])
const repeat = (unit: Buffer, bytes: number): Buffer => Buffer.alloc(bytes - (bytes % unit.length), unit)
const exactly = (random: Seeded, length: number): Buffer => Buffer.from(Array.from({ length }, () => random.below(256)))
const name = (random: Seeded): Buffer => short(Buffer.from(random.pick(['', 'a.b', 'é', '#', 'n'.repeat(255)])))
const frame = (type: number, payload: Buffer): Buffer => join([Buffer.of(type, 0, 1), long(payload), Buffer.of(0xce)])

function value(random: Seeded, depth: number): Buffer {
  const kind = random.below(depth > 4 ? 6 : 8)
  if (kind === 7) return tagged('F', long(table(random, depth + 1)))
  if (kind === 6) return tagged('A', long(join(random.list(5, () => value(random, depth + 1)))))
  if (kind >= 4) return tagged(random.pick(['S', 'x']), long(random.once(2) ? random.bytes(300) : Buffer.from('key')))
  const [tag, size] = random.pick(FIXED_SIZES)
  return tagged(tag, exactly(random, size))
}

const key = (random: Seeded): Buffer => short(random.once(2) ? Buffer.from(random.pick(KEYS)) : random.bytes(random.pick([3, 255])))

const table = (random: Seeded, depth = 1): Buffer => join(random.list(6, () => join([key(random), value(random, depth)])))

/** Entries of about `bytes` that cost the most to decode, for their size. */
export const EXTREME_TABLES: Readonly<Record<string, (bytes: number) => Buffer>> = {
  voids: (bytes) => inArray('CC', repeat(Buffer.from('V'), bytes)),
  integers: (bytes) => inArray('a', repeat(tagged('l', Buffer.alloc(8, 0x7f)), bytes)),
  strings: (bytes) => inArray('BCC', repeat(tagged('S', long(Buffer.from('ab'))), bytes)),
  tables: (bytes) => inArray('x-death', repeat(tagged('F', uint32(0)), bytes)),
  arrays: (bytes) => inArray('a', repeat(tagged('A', long(Buffer.from('V'))), bytes)),
  duplicates: (bytes) => repeat(Buffer.from('\0V'), bytes),
  keys: (bytes) => join(Array.from({ length: bytes >>> 2 }, (_, at) => Buffer.of(2, at >>> 8, at, 0x56))),
  binaryKeys: (bytes) =>
    join(Array.from({ length: bytes >>> 8 }, (_, at) => join([short(Buffer.alloc(254, uint16(0x8000 + at))), Buffer.from('V')]))),
  deep: (bytes) => {
    let nested = tagged('S', long(Buffer.alloc(Math.max(0, bytes - 320), 'x')))
    for (let depth = 1; depth < 64; depth++) nested = tagged('A', long(nested))
    return join([short(Buffer.from('a')), nested])
  },
}

const inArray = (header: string, items: Buffer): Buffer => join([short(Buffer.from(header)), tagged('A', long(items))])

/** Nested as deeply as a frame allows. */
export function tooDeepTable(): Buffer {
  const levels = Math.floor(FRAME_BYTES / 5) - 100
  return inArray('a', join(Array.from({ length: levels }, (_, at) => tagged('A', uint32(5 * (levels - at - 1))))))
}

const anyTable = (random: Seeded): Buffer =>
  random.once(10) ? random.pick(Object.values(EXTREME_TABLES))(512 + random.below(4096)) : table(random)

export function methodFrame(random: Seeded, entries = anyTable(random)): Buffer {
  const { id, layout } = random.pick(Object.values(METHODS).filter((method) => method.id !== PUBLISH_ID))
  const types: readonly string[] = Object.values(layout)
  const parts = types.map((type, at) => {
    if (type === 'table') return long(entries)
    if (type === 'longstr') return long(random.bytes(40))
    if (type === 'shortstr') return name(random)
    // Adjacent bits share an octet.
    return exactly(random, type === 'bit' && types[at - 1] === 'bit' ? 0 : ({ short: 2, long: 4, longlong: 8 }[type] ?? 1))
  })
  return frame(1, join([uint32(id), ...parts]))
}

export const declareFrame = (entries: Buffer): Buffer =>
  frame(1, join([uint32(METHODS['queue.declare'].id), uint16(0), short(Buffer.from('q')), Buffer.of(0), long(entries)]))

export interface Message {
  readonly frames: Buffer
  readonly properties: Buffer
  readonly body: Buffer
}

export function message(random: Seeded, headers?: Buffer): Message {
  const flags = (random.below(1 << 14) << 2) | (headers === undefined ? 0 : 0x2000)
  const values = [...PROPERTY_TYPES].flatMap((type, at) => {
    if ((flags & (0x8000 >>> at)) === 0) return []
    if (type === 't') return long(headers ?? anyTable(random))
    if (type !== 's') return exactly(random, type === 'o' ? 1 : 8)
    return short(at === EXPIRATION && !random.once(8) ? Buffer.from('1000') : random.bytes(20))
  })
  const properties = join([uint16(flags), ...values])
  const pieces = random.list(4, () => exactly(random, 1 + random.below(random.pick([2, 2000]))))
  const body = join(pieces)
  const frames = [
    frame(1, join([uint32(PUBLISH_ID), uint16(0), name(random), name(random), Buffer.of(random.below(2))])),
    frame(2, join([uint16(60), uint16(0), uint32(0), uint32(body.length), properties])),
    ...pieces.map((piece) => frame(3, piece)),
  ]
  return { frames: join(frames), properties, body }
}

/** A message that announces `size` bytes, and sends `count` frames of one byte. */
export const trickledMessage = (size: number, count: number): Buffer =>
  join([
    frame(1, join([uint32(PUBLISH_ID), Buffer.alloc(5)])),
    frame(2, join([uint16(60), uint16(0), uint32(0), uint32(size), uint16(0)])),
    repeat(frame(3, Buffer.of(1)), 9 * count),
  ])

/** Most changes keep the length, so that the input gets past the check of its frame. */
export function corrupt(random: Seeded, original: Buffer): Buffer {
  let bytes: Buffer = Buffer.from(original)
  for (let left = 1 + random.below(3); left > 0 && bytes.length > 0; left--) {
    const [at, other] = [random.below(bytes.length), random.below(bytes.length)]
    const kind = random.below(8)
    if (kind < 2) bytes[at] = random.below(256)
    else if (kind < 4) bytes[at] = random.pick([...Buffer.from('AFSxV\0\x01')])
    else if (kind < 6) uint32(random.pick(EXTREME_LENGTHS)).copy(bytes, at)
    else if (kind < 7) bytes.copy(bytes, at, other, Math.min(bytes.length, other + 16))
    else bytes = join([bytes.subarray(0, at), bytes.subarray(other)])
  }
  return bytes
}

// SPDX-License-Identifier: Apache-2.0
// Functions on binary data: base64, hex, and numbers at an offset.
import { floatValue } from '#schema'
import { integerValue } from '../cel-numbers.ts'
import { bytesArg, type CelFunction, type CelFunctions, integerArg, listArg, rangeArg, stringArg } from './cel-function.ts'

type Rearrange = (bytes: Buffer) => Buffer

const INTEGER_SIZES = [1, 2, 3, 4, 5, 6, 7, 8]
/** Each rearranges a number in place, from the named order to big-endian. Modbus devices often swap the 16-bit words. */
const BYTE_ORDERS: ReadonlyMap<unknown, Rearrange> = new Map<unknown, Rearrange>([
  ['be', (bytes) => bytes],
  ['le', (bytes) => bytes.reverse()],
  ['be-swap', (bytes) => bytes.reverse().swap16()],
  ['le-swap', (bytes) => bytes.swap16()],
])

const encoder = (encoding: BufferEncoding): CelFunction => ({
  overloads: ['(bytes): string'],
  call([arg], { budget }) {
    const bytes = bytesArg(arg)
    budget.charge(bytes.length / 8)
    return bytes.toString(encoding)
  },
})

const decoder = (decode: (text: string) => Buffer): CelFunction => ({
  overloads: ['(string): bytes'],
  call: ([text]) => decode(stringArg(text)),
  checkLiterals: ([text = '']) => decode(stringArg(text)),
})

/** Validates first, because Buffer skips invalid characters. */
function fromBase64(text: string): Buffer {
  const padded = text.replace(/[\r\n]+/g, '')
  const digits = padded.length % 4 === 0 ? padded.replace(/==?$/, '') : padded
  if (digits.length % 4 === 1 || /[^\w+/-]/.test(digits)) throw new SyntaxError('the string is not base64')
  return Buffer.from(digits, 'base64')
}

function fromHex(text: string): Buffer {
  if (text.length % 2 === 1 || /[^\da-f]/i.test(text)) throw new SyntaxError('expected pairs of hex digits, without prefix or separators')
  return Buffer.from(text, 'hex')
}

function sizeArg(arg: unknown, sizes: readonly number[]): number {
  const size = Number(integerArg(arg))
  if (sizes.includes(size)) return size
  throw new RangeError(`the size must be one of ${sizes.join(', ')} bytes`)
}

function toBigEndian(bytes: Buffer, order: unknown = 'be'): Buffer {
  const rearrange = BYTE_ORDERS.get(order)
  if (rearrange === undefined) throw new RangeError(`the byte order must be one of ${[...BYTE_ORDERS.keys()].join(', ')}`)
  if (bytes.length % 2 === 1 && stringArg(order).endsWith('swap')) throw new RangeError(`${order} needs an even size`)
  return rearrange(Buffer.from(bytes))
}

/** The result is a payload number rather than a CEL int, so that dividing a reading by 10 keeps its fraction. */
const reader = (sizes: readonly number[], read: (bigEndian: Buffer) => unknown): CelFunction => ({
  overloads: ['bytes(dyn, dyn): dyn', 'bytes(dyn, dyn, string): dyn'],
  call([receiver, offset, size, order]) {
    const [bytes, start, count] = [bytesArg(receiver), Number(integerArg(offset)), sizeArg(size, sizes)]
    if (start < 0 || start + count > bytes.length) throw new RangeError(`cannot read ${count} bytes at offset ${start} of ${bytes.length}`)
    return read(toBigEndian(bytes.subarray(start, start + count), order))
  },
  checkLiterals: ([, , size = 8, order]) => toBigEndian(Buffer.alloc(sizeArg(size, sizes)), order),
})

const unsignedOf = (bytes: Buffer): bigint => BigInt(`0x${bytes.toString('hex')}`)

const pack: CelFunction = {
  overloads: ['list(dyn): bytes'],
  call([list, width], { budget }) {
    const [items, size] = [listArg(list), sizeArg(width, [1, 2, 4])]
    budget.chargeNumbers(items)
    const bytes = Buffer.alloc(items.length * size)
    const span = 256 ** size
    for (const [at, item] of items.entries())
      bytes.writeUIntBE((rangeArg(item, 'an element', -span / 2, span - 1) + span) % span, at * size, size)
    return bytes
  },
  checkLiterals: ([, size = 1]) => sizeArg(size, [1, 2, 4]),
}

export const BYTES_FUNCTIONS: CelFunctions = {
  'base64.encode': encoder('base64'),
  'base64.decode': decoder(fromBase64),
  'hex.encode': encoder('hex'),
  'hex.decode': decoder(fromHex),
  readInt: reader(INTEGER_SIZES, (bytes) => integerValue(BigInt.asIntN(8 * bytes.length, unsignedOf(bytes)))),
  readUint: reader(INTEGER_SIZES, (bytes) => integerValue(unsignedOf(bytes))),
  readFloat: reader([4, 8], (bytes) => (bytes.length === 4 ? Number(floatValue(bytes.readFloatBE())) : bytes.readDoubleBE())),
  pack,
}

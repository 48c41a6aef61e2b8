// SPDX-License-Identifier: Apache-2.0
// The frame reader parses untrusted input: it never throws, and its result does not depend on how the input is split.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { binaryFrameHead, type FrameHandler, FrameReader, frameOf, OPCODE } from '../../../../src/runtime/web-socket/web-socket-frame.ts'

class Recorder implements FrameHandler {
  readonly reader = new FrameReader(this, 4_096)
  payload = ''
  readonly events: string[] = []

  onPayload(bytes: Buffer): void {
    this.payload += bytes.toString('hex')
  }

  onPing(payload: Buffer): void {
    this.events.push(`ping ${payload.toString('hex')}`)
  }

  onCloseFrame(payload: Buffer): void {
    this.events.push(`goodbye ${payload.toString('hex')}`)
  }

  onViolation(closeCode: number): void {
    this.events.push(`violation ${closeCode}`)
  }
}

/** Returns the reader's events for `bytes`, split into chunks that cycle through the given sizes. */
function read(bytes: Uint8Array, sizes: readonly number[]): Recorder {
  const recorder = new Recorder()
  for (let at = 0, turn = 0; at < bytes.length; turn++) {
    const end = at + (sizes[turn % sizes.length] as number)
    recorder.reader.push(Buffer.from(bytes.subarray(at, end)))
    at = end
  }
  return recorder
}

const SIZES = fc.array(fc.integer({ min: 1, max: 300 }), { minLength: 1, maxLength: 5 })

const CONTINUATION = 0

/** A frame as a client sends it. */
function masked(opcode: number, payload: Uint8Array, mask: Uint8Array, isFinal = true): Buffer {
  const head = Buffer.from(frameOf(opcode, Buffer.from(payload))[0] as Buffer)
  head[0] = (isFinal ? 0x80 : 0) | opcode
  head[1] = (head[1] as number) | 0x80
  return Buffer.concat([head, mask, payload.map((byte, at) => byte ^ (mask[at % 4] as number))])
}

test('payloads survive any framing and chunking, and pings between fragments are reported', () => {
  const mask = fc.uint8Array({ minLength: 4, maxLength: 4 })
  const fragment = fc.record({ payload: fc.uint8Array({ maxLength: 400 }), mask, ping: fc.option(fc.uint8Array({ maxLength: 125 })) })
  fc.assert(
    fc.property(fc.array(fc.array(fragment, { minLength: 1, maxLength: 4 }), { maxLength: 6 }), SIZES, (messages, sizes) => {
      const frames = messages.flatMap((fragments) =>
        fragments.flatMap(({ payload, mask, ping }, at) => [
          masked(at === 0 ? OPCODE.binary : CONTINUATION, payload, mask, at === fragments.length - 1),
          ...(ping === null ? [] : [masked(OPCODE.ping, ping, mask)]),
        ]),
      )
      const { payload, events } = read(Buffer.concat(frames), sizes)
      const all = messages.flat()
      assert.equal(payload, Buffer.concat(all.map((part) => part.payload)).toString('hex'))
      assert.deepEqual(
        events,
        all.flatMap(({ ping }) => (ping === null ? [] : [`ping ${Buffer.from(ping).toString('hex')}`])),
      )
    }),
    { numRuns: 300 },
  )
})

test('arbitrary bytes give the same events whole or split, with at most one close', () => {
  const first = fc.constantFrom(0x82, 0x02, 0x80, 0x00, 0x89, 0x88, 0x81, 0xc2, 0x8b)
  const bytes = fc
    .tuple(fc.array(first, { maxLength: 2 }), fc.uint8Array({ maxLength: 600 }))
    .map(([head, rest]) => Buffer.from([...head, ...rest]))
  fc.assert(
    fc.property(bytes, SIZES, (input, sizes) => {
      const [whole, divided] = [read(input, [input.length + 1]), read(input, sizes)]
      assert.deepEqual([divided.payload, divided.events], [whole.payload, whole.events])
      assert.ok(whole.events.filter((event) => !event.startsWith('ping')).length <= 1)
    }),
    { numRuns: 2_000 },
  )
})

test('the frame header for a multi-buffer payload equals that of ws, for every length encoding', () => {
  for (const length of [0, 125, 126, 65_535, 65_536, 20_000_000])
    assert.deepEqual(binaryFrameHead(length), frameOf(OPCODE.binary, Buffer.allocUnsafe(length))[0], String(length))
})

// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import zlib, { gzipSync } from 'node:zlib'
import { runSync } from '#base/async/slicer'
import { isPlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import { NodeCompression } from '#runtime'
import { CODEC, decompress } from '../../../../../src/protocol/kafka/record/compression/decompress.ts'
import { Seeded } from '../../../../fuzz/seeded.ts'

const readings = Array.from({ length: 60 }, (_, n) => JSON.stringify({ meter: n % 7, watts: (n * n) % 997 }))
const CONTENT = Buffer.from(readings.join('') + '='.repeat(3000))

/** CONTENT, as the reference libraries of the codecs have compressed it. */
const SAMPLES: readonly (readonly [name: string, codec: number, base64: string])[] = [
  ['gzip', CODEC.gzip, gzipSync(CONTENT).toString('base64')],
  [
    'one snappy block',
    CODEC.snappy,
    'iiJQeyJtZXRlciI6MCwid2F0dHMiOjB9FRUAMRUVADEZFQAyFRUANBkVADMVFQA5GRUANBUVBDE2GRYANRUWBDI1GRYANhUWADMdLBmWADQdWBmXADYdgxmYADgdrhmZBDEwHdodmwAyHS4ZnAQxNB1bGZ0EMTYdiBmeBDE5HbUZnwAyLuIAGaAEMjUdLhmhBDI4HVwZoQQzMh2KGaEEMzYduAA2NT4ANC7mABmhBDQ0HS4ZoQQ0OB1cGaEENTIdihmhBDU3HbgZoQA2LuYAGaEANi4uABmhADcuXAAZoQA3LooAGaEAOC64ABmhADku5gAZoQA5LhQBGaEEMjdZaBmgBDkyGRYZnwQxNR37GZ8IMjI4GS4ZnwQyOR0uGZ8EMzcdXBmfBDQ0HYkZnwA1VuEBCDYwMxlzGaEANi4pARmhBDc2HVwZoQQ4NR2KGaEEOTMduBmhADNdJRmgBDEyHUQ5QAQyMVa/AwAxfWcZoAQ0MFKgAAQ1MF1TGaAANi4uABmgADcuXAAZoQA4LooAGaEAOS64ADlBADNd8xmgBDE0Hc45QAQyNT34GaAEMzc9nBmgEDQ5MH09/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA/gEA2gEA',
  ],
  [
    'snappy in the xerial framing',
    CODEC.snappy,
    'glNOQVBQWQAAAAABAAAAAQAAAdqAEFB7Im1ldGVyIjowLCJ3YXR0cyI6MH0VFQAxFRUAMRkVADIVFQA0GRUAMxUVADkZFQA0FRUEMTYZFgA1FRYEMjUZFgA2FRYAMx0sGZYANB1YGZcANh2DGZgAOB2uGZkEMTAd2h2bADIdLhmcBDE0HVsZnQQxNh2IGZ4EMTkdtRmfADIu4gAZoAQyNR0uGaEEMjgdXBmhBDMyHYoZoQQzNh24ADY1PgA0LuYAGaEENDQdLhmhBDQ4HVwZoQQ1Mh2KGaEENTcduBmhADYu5gAZoQA2Li4AGaEANy5cABmhADcuigAZoQA4LrgAGaEAOS7mABmhADkuFAEZoQQyN1loGaAEOTIZFhmfBDE1HfsZnwgyMjgZLhmfBDI5HS4ZnwQzNx1cGZ8ENDQdiRmfADVW4QEINjAzGXMZoQA2LikBGaEENzYdXBmhBDg1HYoZoQQ5Mx24GaEAM10lGaAEMTIdRDlABDIxVr8DADF9ZxmgBDQwUqAABDUwXVMZoAA2Li4AGaAANy5cABmhADguigAZoQA5LrgAOUEAM13zGaAEMTQdzjlABDI1PfgZoAQzNz2cGaAQNDkwfT3+AQD+AQD+AQD+AQD+AQD+AQD+AQD+AQD+AQD+AQCyAQAAAABkgBAAPf4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAP4BAPoBAAAAABKKAgA9/gEA/gEA/gEA/gEAFQE=',
  ],
  [
    'LZ4 with sizes and checksums',
    CODEC.lz4,
    'BCJNGHxAChEAAAAAAADwqwEAAPUGeyJtZXRlciI6MCwid2F0dHMiOjB9FQAVMRUAFjEVABUyFQAWNBUAFTMVABY5FQAWND8AFjYWABU1FgAmMjUWABU2FgA/MzZ9lgAALzQ5lwABLzY0mAABLzgxmQABPzEwMJsAAi8yMZwAAT8xNDSdAAE/MTY5ngABPzE5Np8AAT8yMjWgAAE/MjU2oQABLzI4PAECPzMyNKEAAT8zNjGhAAE/NDAwPwECLzQxoQABLzQ4QQECPzUyOaEAAT81NzahAAE/NjI1oQABPzY3NqEAAS83MkIBAj83ODShAAEvODR6AgI/OTAwfAICLzYxoQABLzI3oAABLzky4QECHzWfAAI/MjI44QECLzk5nwABPzM3Mp8AAT80NDefAAEfNeEBAz82MDOhAAE/Njg0QAECLzY3QAECLzUyQAECHzPhAQIvMzEiAwMfMr4DAh8xvwMDHzGBAgMfMKAAAj81MDagAAE/NjA3oAABLzcxwwMCPzgxNeEBAw/iAQIfM0ABAj8xNDXhAQIvNTjhAQMfM+EBAk85MH09AQD//////////////6pQPT09PT0V6RweAAAAAGF+9+s=',
  ],
  [
    'Zstandard at level 19 with a checksum',
    CODEC.zstd,
    'KLUv/WQKELUFAPJLHBSwp9iIByEosiTBIJGbNu309B1cCYGEnKfGqGR62iOasEp+oRILh9iWnJsrWb1sH7lLZbfmrtYesVflT+Ros9W1Xqf+RVeymbaI+XHnrKdS++OdNlmKkOaf5XMqnb5xyYQYheE4BIcCIEZRGBwDQoEIQ6gRoCh92O9wSUHpElgIE7z9/v9vtCOb1I6+HBho0HUMgxCSegTRhBrEzzwlDt5MmhoKGuvBTwUan4r+yoCNClsFuX2acQ==',
  ],
  [
    'a Zstandard stream of many blocks',
    CODEC.zstd,
    'KLUv/QBY1AQAIsYRFMAlHfauDdCs/uYTuVuSSSbOQnV6pRTHDHYDrGolpk0+X+aWj5S15Y/ut60mFkl9nul1q52+cskCETMopThmIGIERjECQwgzIMCj5FzKNbgw04owuDDTrJA0v8JsV8Secm8Mm0XTtpAyv8LstsXGze4WtkRzu1nXtCJsLGy3Im4sbLdXRG60hWF3K7KvsFvKbfaKiEVjAgQEAFPFCgTUS0YAmW6slWbVVWuEgAPoL7rVDKgCqnclacn4ngHqX11NSABUwAEnZhA0ILCjpNigkMgPF+bQtCLusXKeJpi755V7GCzsbkVs3Ox2RezJ4lhyVsSe5RosbAtz95R7T7l7qFzEBgvbrRaRNhZmWiH5FWbaIgwWxrQijKMFjAEAqDA0ODU5NjMxNDUyNTgzNzM0OTB9PQsAsjhVA3oAegA9Q+sfFGxnuEBxDcMZKLKBK8ISAD3CEgA9whIAPcISAD0SBQA9AQAA',
  ],
]

const open = (codec: number, input: Buffer, bytesMax = 1 << 20, isStrict = false): Buffer =>
  runSync(decompress(new NodeCompression(), codec, input, { bytesMax, isStrict }))

/** As on Node.js 20. */
class WithoutZstd extends NodeCompression {
  override tryUnzstd(): undefined {}
}

/** The content, or the error's code. */
function outcomeOf(compression: NodeCompression, codec: number, input: Buffer): Buffer | ErrorCode {
  try {
    return runSync(decompress(compression, codec, input, { isStrict: true }))
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return error.code
  }
}

for (const [name, codec, base64] of SAMPLES) {
  const sample = Buffer.from(base64, 'base64')

  test(`${name} is decompressed, up to a limit`, () => {
    assert.deepEqual(open(codec, sample, CONTENT.length, true), CONTENT)
    assert.throws(() => open(codec, sample, CONTENT.length - 1), { code: ERROR_CODES.tooLarge })
  })

  test(`${name}, truncated or corrupted anywhere, is rejected or stays within the output limit`, () => {
    const random = new Seeded(codec)
    for (let at = 0; at < sample.length; at++) {
      const corrupted = [1, 2, 3].map(() => Buffer.from(sample).fill(random.below(256), at, at + 1))
      for (const input of [sample.subarray(0, at), ...corrupted]) {
        try {
          assert.ok(open(codec, input, 10_000).length <= 10_000)
        } catch (error) {
          if (!isPlatformError(error)) throw error
        }
      }
    }
  })

  if (codec === CODEC.zstd && 'zstdDecompressSync' in zlib)
    test(`${name}, truncated, extended or with any bit flipped, has the same outcome with the platform's decoder as without`, () => {
      for (let at = 0; at < sample.length; at++) {
        const flipped = [0, 1, 2, 3, 4, 5, 6, 7].map((bit) => Buffer.from(sample).fill(sample.readUInt8(at) ^ (1 << bit), at, at + 1))
        for (const input of [sample.subarray(0, at), Buffer.concat([sample, sample.subarray(0, at)]), ...flipped])
          assert.deepEqual(outcomeOf(new NodeCompression(), codec, input), outcomeOf(new WithoutZstd(), codec, input), `byte ${at}`)
      }
    })

  if (name.includes('checksum'))
    test(`${name}: validation notices any change of content or checksum, and stored batches stay readable`, () => {
      const flipped = (at: number): Buffer => Buffer.from(sample).fill(sample.readUInt8(at) ^ 8, at, at + 1)
      for (let at = 0; at < sample.length; at++)
        assert.throws(() => open(codec, flipped(at), undefined, true), isPlatformError, `byte ${at}`)
      assert.deepEqual(open(codec, flipped(sample.length - 1)), CONTENT)
    })

  test(`${name}: seeded splices stay within the memory limit, with work bounded by input and limit`, () => {
    const random = new Seeded(sample.length)
    const bytesMax = 512 * 1024
    for (let round = 0; round < 500; round++) {
      const at = random.below(sample.length)
      const filler = Buffer.alloc(random.below(4000), random.pick([0, 0xff, sample.subarray(at, at + 1 + random.below(8))]))
      const input = Buffer.concat([sample.subarray(0, at), filler, sample.subarray(at + random.below(4))])
      const work = decompress(new NodeCompression(), codec, input, { bytesMax, isStrict: random.once(2) })
      try {
        let slices = 1
        let step = work.next()
        for (; !step.done; step = work.next()) assert.ok(++slices <= 16 + input.length / 128, `round ${round}`)
        assert.ok(step.value.buffer.byteLength <= bytesMax, `round ${round}`)
      } catch (error) {
        if (!isPlatformError(error)) throw error
      }
    }
  })

  if (name !== 'one snappy block')
    test(`${name} supports concatenated streams`, () =>
      assert.deepEqual(open(codec, Buffer.concat([sample, sample])), Buffer.concat([CONTENT, CONTENT])))
}

test('LZ4 repeats runs of every short distance and length, also at the end of the output buffer', () => {
  const prefix = Buffer.from('0123456789abcd')
  for (let distance = 1; distance <= prefix.length; distance++)
    for (let length = 19; length < 100; length++) {
      const block = Buffer.concat([
        Buffer.of((prefix.length << 4) | 15),
        prefix,
        Buffer.of(distance, 0, length - 19, 0x10),
        Buffer.from('!'),
      ])
      const frame = Buffer.concat([Buffer.from('04224d18604082', 'hex'), Buffer.of(block.length, 0, 0, 0), block, Buffer.alloc(4)])
      const expected = Buffer.concat([prefix, Buffer.alloc(length, prefix.subarray(-distance)), Buffer.from('!')])
      for (const bytesMax of [expected.length, 1024]) assert.deepEqual(open(CODEC.lz4, frame, bytesMax, true), expected)
    }
})

test('a declared size alone allocates no memory', () => {
  const fourGibibytesOfSnappy = Buffer.from('ffffffff0f0041', 'hex')
  assert.throws(() => open(CODEC.snappy, fourGibibytesOfSnappy), /does not have its declared length/)
  const zstdWithTheLargestWindow = Buffer.from('28b52ffd00ff09000041', 'hex')
  assert.equal(open(CODEC.zstd, zstdWithTheLargestWindow).toString(), 'A')
})

test('a Zstandard decompression bomb stops at the limit', () => {
  const repeatedBlocks = '02001041'.repeat(20_000)
  assert.throws(() => open(CODEC.zstd, Buffer.from(`28b52ffd0000${repeatedBlocks}`, 'hex')), { code: ERROR_CODES.tooLarge })
})

// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runSync } from '#base/async/slicer'
import { isPlatformError } from '#base/error'
import { readRequest, writeResponse, writeResponseSliced } from '../../../../../src/protocol/kafka/codec/api.ts'
import { WireReader } from '../../../../../src/protocol/kafka/codec/wire-reader.ts'
import { damaged, describedApis, RandomRequests } from '../../../../cluster/kafka/random-requests.ts'
import { depth } from '../../../../depth.ts'
import { Seeded } from '../../../../fuzz/seeded.ts'

/** Size, key, version and correlation id. */
const CLIENT_ID_AT = 12
const ARRAY_DEPTH_MAX = 4

/** Counts what parsing allocates and visits, also in requests that are then refused. */
class MeteredReader extends WireReader {
  slots = 0
  structures = 0
  characters = 0

  override count(): number {
    const count = super.count()
    this.slots += Math.max(0, count)
    return count
  }

  override string(): string | null {
    const text = super.string()
    this.characters += text?.length ?? 0
    return text
  }

  override skipTags(): void {
    this.structures++
    super.skipTags()
  }
}

test('a corrupt request of any API and version is parsed or refused, with work and memory linear in its size', async () => {
  const random = new Seeded(1)
  const requests = new RandomRequests(random)
  const outcomes = { parsed: 0, refused: 0 }
  for (const api of (await describedApis()).values()) {
    for (let round = 0; round < depth(40, 150); round++) {
      const [lowest, highest] = api.versions
      const version = lowest + (round % (highest - lowest + 1))
      const frame = damaged(requests.frameOf(api, version), random)
      const reader = new MeteredReader(frame, CLIENT_ID_AT)
      try {
        reader.string()
        readRequest(api, version, reader)
        outcomes.parsed++
      } catch (error) {
        if (!isPlatformError(error)) throw error
        outcomes.refused++
      }
      assert.ok(
        Math.max(reader.slots / ARRAY_DEPTH_MAX, reader.structures, reader.characters) <= frame.length,
        `${api.name}, round ${round}`,
      )
    }
  }
  assert.ok(outcomes.parsed > 1000 && outcomes.refused > 1000, JSON.stringify(outcomes))
})

test('the strings of one request are limited in total size and in the number of very long ones', () => {
  for (const [length, count] of [
    [16_384, 64],
    [8192, 4096],
  ] as const) {
    const one = Buffer.alloc(2 + length, 'a')
    one.writeInt16BE(length)
    const reader = new WireReader(Buffer.alloc(one.length * (count + 1), one))
    for (let left = count; left > 0; left--) reader.string()
    assert.throws(() => reader.string(), /strings/)
  }
})

test('a response of any API and version has the same bytes when it is encoded in slices', async () => {
  const values = new RandomRequests(new Seeded(2))
  values.string = () => 'text'
  values.bytes = () => Buffer.of(1)
  for (const api of (await describedApis()).values()) {
    for (values.version = api.versions[0]; values.version <= api.versions[1]; values.version++) {
      const given = [api, { version: values.version, correlationId: 1 }, api.response.read(values) as never] as const
      assert.deepEqual(Buffer.concat(runSync(writeResponseSliced(...given))), Buffer.concat(writeResponse(...given)), api.name)
    }
  }
})

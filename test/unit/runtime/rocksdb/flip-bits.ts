// SPDX-License-Identifier: Apache-2.0
// Flips one bit under a running store for each seed, and prints each outcome: `flip-bits.js SAMPLE FROM TO`. This is a
// process of its own, because RocksDB may abort on a block that it has not verified.
import assert from 'node:assert/strict'
import { cpSync, rmSync, writeSync } from 'node:fs'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import { unpacedCursor } from '#base/port/scrub'
import { SimRandom } from '../../../sim/world/random.ts'
import { ALL, flipBit, keyOf, openSample, ROWS, readAll, tablesIn, textsOf } from './sample-store.ts'

/** The zeros after the two handles in a table's footer, which nothing reads. */
const PADDING = { fromEnd: 53 - 9, toEnd: 12 } as const

async function flip(sample: string, seed: number): Promise<string> {
  const directory = `${sample}.${seed}`
  cpSync(sample, directory, { recursive: true })
  const kv = await openSample(directory)
  const rows = await readAll(kv.iterate(ALL))
  const random = new SimRandom(seed)
  let isPadding = false
  const offsetIn = ({ length }: Buffer): number => {
    const offset = random.range(0, length - 1)
    isPadding = length - offset <= PADDING.fromEnd && length - offset > PADDING.toEnd
    return offset
  }
  flipBit(random.pick(tablesIn(directory)), offsetIn, random.range(0, 7))
  const flaws = await kv.scrub(unpacedCursor())
  assert.ok(flaws.length === 1 || isPadding, 'the scrubber finds the flip')
  let refusals = 0
  const check = (reading: Promise<readonly KvPair[]>, expected: readonly KvPair[]): Promise<unknown> =>
    reading.then(
      (pairs) => assert.deepEqual(textsOf(pairs), textsOf(expected)),
      (error: unknown) => (isPlatformError(error, ERROR_CODES.dataDamaged) ? refusals++ : Promise.reject(error)),
    )
  await check(readAll(kv.iterate(ALL)), rows)
  for (let scan = 0; scan < 12; scan++) {
    const first = random.range(0, ROWS)
    const range = {
      gte: keyOf(first),
      lt: keyOf(first + random.range(1, 400)),
      reverse: random.chance(0.3),
      limit: random.pick([1, 50, 1000]),
    }
    const within = rows.filter(({ key }) => key.compare(range.gte) >= 0 && key.compare(range.lt) < 0)
    await check(kv.scan(range), (range.reverse ? within.reverse() : within).slice(0, range.limit))
  }
  await kv.close()
  rmSync(directory, { recursive: true })
  return refusals === 0 ? 'served' : refusals < 13 ? 'partly served' : 'refused'
}

async function main([sample = '', from, to]: readonly string[]): Promise<void> {
  for (let seed = Number(from); seed < Number(to); seed++) writeSync(1, `${await flip(sample, seed)}\n`)
}

void main(process.argv.slice(2))

// SPDX-License-Identifier: Apache-2.0
// The JSON scanner against JSON.parse on seeded mutations, and its work between two turns of the event loop.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { parseJson } from '#base/text/json'
import { outlineJson, SLICE_BYTES, stringSlices } from '#base/text/json-outline'
import { SimRandom } from '../../../sim/world/random.ts'

const LIMITS = { depthMax: 100, membersMax: 100 }
const SAMPLES = ['[1, -0.5e+3 ,"a\\"\\u00e4ä",{"b":[true,null]},[],{ }]', '{"a" : {"b":false},"c":[0]}', '10.0E1', '"x"', 'null']
const INSERTS = ['', '', ...'[]{},:"\\ \n\x01-+.01eut']

it('accepts what JSON.parse accepts, and finds the same members', async () => {
  const random = new SimRandom(1)
  for (let round = 0; round < 10_000; round++) {
    let text = random.pick(SAMPLES)
    for (let left = random.range(0, 2); left > 0; left--) {
      const at = random.range(0, text.length)
      text = text.slice(0, at) + random.pick(INSERTS) + text.slice(at + random.pick([0, 1, 1, 99]))
    }
    const bytes = Buffer.from(text)
    const expected = parseJson(text)
    const outline = await outlineJson(bytes, LIMITS, { enter: () => undefined })
    assert.equal(outline.kind, expected === undefined ? 'malformed' : 'valid', text)
    if (outline.kind !== 'valid' || typeof expected !== 'object') continue
    const members = outline.members.map(({ name, start, end }, at) => [name ? parseJson(name) : at, parseJson(bytes.subarray(start, end))])
    assert.deepEqual(Object.fromEntries(members), { ...expected }, text)
  }
})

it('yields after every slice, and lists a bounded number of members', async () => {
  for (const [start, unit, end, expected] of [
    ['"', '\\"', '', 'malformed'],
    ['"', 'ab', '"', 0],
    ['[', '0,', '0]', 100],
    ['1', '  ', '', 0],
  ] as const) {
    let turns = 0
    const outline = await outlineJson(Buffer.from(start + unit.repeat(2 * SLICE_BYTES + 9) + end), LIMITS, { enter: () => void turns++ })
    assert.deepEqual([outline.kind === 'valid' ? outline.members.length : outline.kind, turns], [expected, 4])
  }
})

it('never cuts a string inside a character', () => {
  for (let shift = 0; shift < 30; shift++) {
    const json = `"${'a'.repeat(SLICE_BYTES - shift)}\\ud83d\\ude00😀\\\\udc00\\n€"`
    const pieces = [...stringSlices(Buffer.from(json))].map((slice) => Buffer.from(JSON.parse(`"${slice}"`)))
    assert.equal(Buffer.concat(pieces).toString(), JSON.parse(json))
  }
})

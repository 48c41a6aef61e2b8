// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { compileExpression } from '../../../src/search/expression.ts'
import { recordOf } from '../connector/sink-record.ts'

const RECORD = recordOf(
  'plant/7',
  { temp: 21.5, count: 3, name: 'hall', list: [1, 2, 3] },
  { properties: { userProperties: [['unit', 'C']] } },
)
const result = async (text: string): Promise<unknown> => (await compileExpression(text))(RECORD)

it('an expression looks at a message, and calculates with it', async () => {
  const values: Readonly<Record<string, unknown>> = {
    'payload.temp > 20': true,
    'payload.temp > 20.0 && topic.startsWith("plant/")': true,
    'payload.temp * 2': 43,
    '(payload.temp - 32) / 2 + payload.count': -2.25,
    'payload.count + 1': 4,
    'payload.name + "!"': 'hall!',
    'properties.unit == "C" && qos == 1 && !retain': true,
    'payload.list.map(x, x * 2)': [2, 4, 6],
    'payload.name.like("^h.l+$")': true,
    'size(payload.list)': 3,
    '{"a": payload.count}': { a: 3 },
  }
  for (const [text, value] of Object.entries(values)) assert.deepEqual(await result(text), value, text)
})

it('a message that lacks what is asked for gives nothing', async () => {
  assert.equal(await result('payload.missing > 1'), undefined)
  assert.equal((await compileExpression('payload.temp > 1'))(recordOf('t', 'text')), undefined)
})

it('what would cost without bound is refused when it is written', async () => {
  const refused = {
    'payload.name.matches("(a+)+$")': /like/,
    'payload.list.all(x, payload.list.exists(y, x == y))': /can't stand in/,
    'payload.list.map(x, [x].map(y, y))': /can't stand in/,
    [`${'('.repeat(40)}1${')'.repeat(40)} + ${Array(600).fill('1').join('+')}`]: /./,
    'payload.temp >': /payload.temp/,
    'unknown > 1': /unknown/i,
  }
  for (const [text, reason] of Object.entries(refused)) await assert.rejects(compileExpression(text), reason, text.slice(0, 60))
})

it('a frugal expression makes no value that is many times as large as the message', async () => {
  const refused = {
    'payload.list.map(x, payload.list).size() > 0': /map\(\)/,
    'payload.name.split("").join(payload.name) == ""': /join\(\)/,
    'cel.bind(a, payload.list + payload.list, a + a).size() > 0': /bind\(\)/,
    [`size(${Array(17).fill('payload.list').join(' + ')}) > 0`]: /more than 16/,
    [`${'bytes('.repeat(5)}topic${').hex()'.repeat(5)} == ""`]: /more than 16/,
  }
  for (const [text, reason] of Object.entries(refused)) {
    await compileExpression(text)
    await assert.rejects(compileExpression(text, { isFrugal: true }), reason, text)
  }
  const many = `payload.count in [${Array.from({ length: 200 }, (_, at) => `${at}.0`)}] && payload.list.exists(x, x + payload.count > 5)`
  await compileExpression(Array.from({ length: 25 }, (_, at) => `payload.count == ${at}`).join(' || '), { isFrugal: true })
  assert.equal((await compileExpression(many, { isFrugal: true }))(RECORD), true)
})

// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { stringifyValue, valueOrUndefined } from '#base/value/json'
import { compileExpression, ExpressionFailure } from '../../../src/search/expression.ts'
import { recordOf } from '../connector/sink-record.ts'

const RECORD = recordOf(
  'plant/7',
  { temp: 21.5, count: 3, name: 'hall', list: [1, 2, 3] },
  { properties: { userProperties: [['unit', 'C']] } },
)
const result = async (text: string): Promise<unknown> => (await compileExpression(text))(RECORD)

it('an expression reads message fields and computes with them', async () => {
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

it('a comparison with a repeated property holds if it holds for any of its values', async () => {
  const keyed = (...keys: string[]) =>
    recordOf('t', { id: 'k1' }, { properties: { userProperties: [['unit', 'C'], ...keys.map((key) => ['key', key] as const)] } })
  const values = {
    'properties["key"] == "k1"': [true, false],
    '"k2" == properties.key && properties.key == "last"': [true, false],
    'properties.key == payload.id': [true, false],
    'properties.key != "k1"': [false, true],
    'properties.key in ["k0", "k2"]': [true, false],
    'properties.key.startsWith("k") && properties.key.like("^k2$")': [true, false],
    '"a k1".contains(properties.key)': [true, false],
    'properties.key == "C" || properties.unit == "k1"': [false, false],
    'properties.key + "!"': ['last!', 'last!'],
  }
  for (const [text, expected] of Object.entries(values)) {
    const expression = await compileExpression(text)
    assert.deepEqual([expression(keyed('k1', 'k2', 'last')), expression(keyed('last'))], expected, text)
  }
})

it('a missing field yields no value', async () => {
  assert.equal(await result('payload.missing > 1'), undefined)
  assert.equal((await compileExpression('payload.temp > 1'))(recordOf('t', 'text')), undefined)
})

it('an expression with unbounded cost is rejected at compile time', async () => {
  const refused = {
    'payload.name.matches("(a+)+$")': /like/,
    'payload.list.all(x, payload.list.exists(y, x == y))': /cannot be nested/,
    'payload.list.map(x, [x].map(y, y))': /cannot be nested/,
    [`${'('.repeat(40)}1${')'.repeat(40)} + ${Array(600).fill('1').join('+')}`]: /./,
    'payload.temp >': /payload.temp/,
    'unknown > 1': /unknown/i,
  }
  for (const [text, reason] of Object.entries(refused)) await assert.rejects(compileExpression(text), reason, text.slice(0, 60))
})

it('a memory-bounded expression cannot build a value many times larger than the message', async () => {
  const refused = {
    'payload.list.map(x, payload.list).size() > 0': /map\(\)/,
    'payload.name.split("").join(payload.name) == ""': /join\(\)/,
    'cel.bind(a, payload.list + payload.list, a + a).size() > 0': /bind\(\)/,
    [`size(${Array(17).fill('payload.list').join(' + ')}) > 0`]: /more than 16/,
    [`${'bytes('.repeat(5)}topic${').hex()'.repeat(5)} == ""`]: /more than 16/,
  }
  for (const [text, reason] of Object.entries(refused)) {
    await compileExpression(text)
    await assert.rejects(compileExpression(text, { isMemoryBounded: true }), reason, text)
  }
  const many = `payload.count in [${Array.from({ length: 200 }, (_, at) => `${at}.0`)}] && payload.list.exists(x, x + payload.count > 5)`
  await compileExpression(Array.from({ length: 25 }, (_, at) => `payload.count == ${at}`).join(' || '), { isMemoryBounded: true })
  assert.equal((await compileExpression(many, { isMemoryBounded: true }))(RECORD), true)
})

const evaluate = async (text: string, json: string): Promise<unknown> =>
  (await compileExpression(text))(recordOf('t', json, { json: valueOrUndefined(json) }))
const DEVICE = `{"ns":1766822400123456789,"eui":18446744073709551615,"t":1766822400,"temp":21.0,"n":7,"tenth":0.10000000000000001,
  "list":[1.50,9007199254740993],"none":null,"text":"abcdefghi","constructor":"acme","inner":"{\\"a\\":9007199254740993}"}`

it('payload numbers keep their digits and work with every operator and conversion', async () => {
  const results = {
    '[payload.temp, -payload.temp, {"a": payload.list}]': '[21.0,-21.0,{"a":[1.50,9007199254740993]}]',
    'payload.list.filter(x, x > 9007199254740992) + [payload.constructor]': '[9007199254740993,"acme"]',
    '[payload.ns == 1766822400123456789, payload.ns == 1766822400123456788, payload.eui > 18446744073709551614u]': '[true,false,true]',
    '[payload.ns + 1, int(payload.ns) / 1000000, payload.t * 1000000001]': '[1766822400123456790,1766822400123,1766822401766822400]',
    '[payload.n / 2, payload.n % 2, 7 / 2, int(1 + 1.5), payload.temp * 1.5]': '[3.5,1,3,2,31.5]',
    'payload.n % 2 == 1 && payload.n * 2 == 14 && payload.n + 1 != 7 && payload.n * 0.5 == 3.5': 'true',
    'payload.temp in [20, 21] && payload.tenth == 0.1 && type(payload.ns) == double && has(payload.temp) && "n" in payload': 'true',
    'payload.list == [1.5, 9007199254740993] && payload.none == null && payload.text in ["abcdefghi"]': 'true',
    'double(payload.n) == 7 && payload.n * 2.0 == 14 && timestamp != 0': 'true',
    '[string(payload.eui), uint(payload.eui), payload.text.substring(payload.n)]': '["18446744073709551615",18446744073709551615,"hi"]',
    '[timestamp(payload.t), string(timestamp(payload.t + 0.25))]': '["2025-12-27T08:00:00.000Z","2025-12-27T08:00:00.250Z"]',
    '[int(timestamp(payload.t) + duration("1m")), duration("-1.5s"), b"a" + b"b", type(1)]': '[1766822460,"-1.5s","YWI=","int"]',
    'bytes(payload.inner).json().a': '9007199254740993',
    'has(payload.absent) ? payload.absent : payload.temp': '21.0',
    'cel.bind(x, payload.ns, x - 1)': '1766822400123456788',
  }
  for (const [text, json] of Object.entries(results)) assert.equal(stringifyValue(await evaluate(text, DEVICE)), json, text)
})

it('a missing or null member gives no value, and any other error gives its reason', async () => {
  for (const text of ['payload.none * 2', 'int(payload.none)', 'payload.list[2]', 'payload.temp.text'])
    assert.equal(await evaluate(text, DEVICE), undefined, text)
  const reasons = {
    'payload.text * 2': /no such overload/,
    '1 / (payload.n - 7)': /division by zero/,
    'timestamp(payload.ns)': /takes seconds/,
  }
  for (const [text, reason] of Object.entries(reasons)) assert.match(((await evaluate(text, DEVICE)) as ExpressionFailure).reason, reason)
})

it('the work budget ends expressions whose cost grows faster than the message', async () => {
  const json = JSON.stringify({ list: Array.from({ length: 20_000 }, (_, at) => at), text: '1'.repeat(100_000) })
  assert.equal(await evaluate('payload.list.all(x, x < 20000) && payload.text.like("1$")', json), true)
  for (const text of [
    'payload.list.all(x, x in payload.list) || true',
    'payload.list.map(x, payload.text)',
    'payload.list.exists(x, x + "a" == "")',
    'payload.list.all(x, timestamp(x).getHours("UTC") >= 0)',
    'payload.text.split("").join(payload.text)',
    'duration(payload.text)',
    `cel.bind(a, payload.list, ${'cel.bind(a, a + a + a + a, '.repeat(8)}a${')'.repeat(9)}`,
  ]) {
    const failure = await evaluate(text, json)
    assert.ok(failure instanceof ExpressionFailure && failure.isLimit, text)
  }
})

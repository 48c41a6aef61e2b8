// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import fc from 'fast-check'
import { parseJson } from '#base/text/json'
import { parseValue, stringifyValue, valueOrUndefined } from '#base/value/json'
import { JsonScan, PARSE_STEPS_MAX } from '#base/value/json-scan'
import { plainDecimal, toBigInt, toDouble } from '#base/value/number'
import { ExactNumber } from '#base/value/value'

it('JSON is written back as it was read', () => {
  for (const json of ['{"a":[21.5,null,"1.0"]}', '["\\\\",21.0,-0,9007199254740993]', '12E45678', '{"__proto__":{"text":1.0}}'])
    for (const sent of [json, `\ufeff ${json}\r\n\0`]) assert.equal(stringifyValue(valueOrUndefined(Buffer.from(sent))), json)
  for (const sent of ['', 'NaN', '{"a":1.0', '007', Buffer.of(0x22, 0xff, 0x22), '['.repeat(257) + ']'.repeat(257)])
    assert.ok('error' in parseValue(sent))
})

it('each part without exact numbers is written by one call of JSON.stringify', (context) => {
  const plain = { a: [1, { b: 'x', c: undefined }, undefined], at: new Date(0) }
  const text = JSON.stringify(plain)
  const native = context.mock.method(JSON, 'stringify')

  assert.equal(stringifyValue(plain), text)
  assert.equal(stringifyValue([plain, [new ExactNumber('1.0'), 2n]]), `[${text},[1.0,2]]`)

  assert.equal(native.mock.callCount(), 2)
  assert.equal(stringifyValue({ a: undefined, b: [undefined, 1n], c: null }), '{"b":[null,1],"c":null}')
})

it('a number is converted exactly or not at all', () => {
  for (const [text, ...expected] of [
    ['21.0', '21.0', 21n, 21],
    ['-1.50e-2', '-0.0150', undefined, -0.015],
    ['0.5E3', '500', 500n, 500],
    ['9007199254740993', '9007199254740993', 9_007_199_254_740_993n, undefined],
    ['12E45678', undefined, undefined, undefined],
  ] as const)
    assert.deepEqual(
      [plainDecimal, toBigInt, toDouble].map((convert) => convert(new ExactNumber(text))),
      expected,
    )
})

const TOKENS = fc.constantFrom(...'[ ] { } , : " \\ - . e 0 7 1.0 -0 1e16 9007199254740993 null "a": "__proto__": "\\"1.0" é'.split(' '))
const DOCUMENTS = fc.letrec<{ json: string }>((tie) => ({
  json: fc.oneof(
    { maxDepth: 3 },
    fc.stringMatching(/^-?(0|[1-9]\d{0,22})(\.\d{1,20})?([eE][+-]?\d{1,3})?$/),
    fc.string().map((text) => JSON.stringify(text)),
    fc.array(tie('json'), { maxLength: 4 }).map((items) => `[${items.join()}]`),
    fc.tuple(tie('json'), tie('json')).map(([a, b]) => `{"__proto__":${a},"isLosslessNumber":${b}}`),
  ),
})).json

it('fuzz: small and large documents round-trip, and mutations are accepted exactly when JSON.parse accepts them', () => {
  const property = fc.property(DOCUMENTS, TOKENS, fc.nat(), fc.constantFrom(0, 70_000), (json, token, place, padding) => {
    const wrap = (inner: string): string => `[${inner},"${'x'.repeat(padding)}"]`
    assert.ok(stringifyValue(valueOrUndefined(wrap(json))) === wrap(json))
    const at = place % json.length
    const mutated = wrap(json.slice(0, at) + token + json.slice(at + (place % 2)))
    const value = valueOrUndefined(mutated)
    assert.deepEqual(value && parseJson(stringifyValue(value)), parseJson(mutated))
    assert.ok(new JsonScan(mutated).steps <= 3 * mutated.length)
  })
  fc.assert(property, { seed: 1, numRuns: 600 })
})

it('a document with too many values is refused before any is built', () => {
  for (const item of ['{},', '0,', '1.0,', '""']) {
    const { exceeded, steps, exactNumbers } = new JsonScan(`[${item.repeat(2_000_000)}0]`)
    assert.match(exceeded ?? '', /limit of 600000/)
    assert.ok(steps < PARSE_STEPS_MAX + 3 && exactNumbers.length <= PARSE_STEPS_MAX / 3)
  }
})

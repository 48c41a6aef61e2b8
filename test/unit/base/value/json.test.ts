// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { parseValue, stringifyValue, valueOrUndefined } from '#base/value/json'
import { plainDecimal, toBigInt, toDouble } from '#base/value/number'
import { ExactNumber } from '#base/value/value'

it('JSON is written back as it was read', () => {
  for (const json of ['{"a":[21.5,null,"1.0"]}', '["\\\\",21.0,-0,9007199254740993]', '12E45678', '{"__proto__":{"text":1.0}}'])
    for (const sent of [json, `\ufeff ${json}\r\n\0`]) assert.equal(stringifyValue(valueOrUndefined(Buffer.from(sent))), json)
  for (const sent of ['', 'NaN', '{"a":1.0', '007', Buffer.of(0x22, 0xff, 0x22), '['.repeat(257) + ']'.repeat(257)])
    assert.ok('error' in parseValue(sent))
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

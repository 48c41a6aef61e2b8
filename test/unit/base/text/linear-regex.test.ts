// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { LinearRegex } from '#base/text/linear-regex'

const compiled = (pattern: string): LinearRegex => {
  const regex = LinearRegex.compile(pattern)
  assert.ok(regex !== undefined, pattern)
  return regex
}

test('groups hold what they matched, and a group that took no part holds nothing', () => {
  assert.deepEqual(compiled('^x/([^/]+)/(.*)$').match('x/room/a/b'), ['x/room/a/b', 'room', 'a/b'])
  assert.deepEqual(compiled('^(a)|(b)$').match('b'), ['b', undefined, 'b'])
  assert.deepEqual(compiled('(?:ab)+(\\d{2,3}?)').match('-abab1234'), ['abab12', '12'])
  assert.equal(compiled('^a$').match('ba'), undefined)
  assert.deepEqual(compiled('^(.)$').match('😀'), ['😀', '😀'])
})

test('invalid patterns and patterns with unbounded cost are rejected', () => {
  const bad = [
    '(',
    ')',
    'a)',
    '[',
    '[]',
    '[b-a]',
    'a**',
    '*',
    'a{2,1}',
    'a{',
    'a{1001}',
    '(?=a)',
    '(?<n>a)',
    '(a)\\1',
    '\\b',
    '\\',
    'a)(b',
    '(?i)a',
    'a{1000}b{1000}',
    '{',
  ]
  for (const pattern of bad) assert.equal(LinearRegex.compile(pattern), undefined, pattern)
  assert.equal(LinearRegex.compile('((a{100}){100}){100}'), undefined, 'written out, it would be a million instructions')
  assert.equal(LinearRegex.compile('('.repeat(1000) + ')'.repeat(1000)), undefined)
})

test('patterns on which JavaScript takes forever end at once', () => {
  const text = `${'a'.repeat(1000)}!`
  for (const pattern of ['^(a+)+$', '^(a|a)*$', '^((a+)+)+$', '^a*a*a*a*a*a*a*a*$', '(.*)(.*)(.*)(.*)(.*)[^!]$'])
    assert.equal(compiled(pattern).match(text), undefined, pattern)
})

/** Patterns of the grammar. Engines differ on repeated capture groups and on repeating an empty match, so neither occurs. */
const repetition = fc.constantFrom('', '', '*', '+', '?', '*?', '+?', '??', '{2}', '{1,2}', '{1,}?')
const { plain } = fc.letrec<{ plain: string; item: string }>((tie) => ({
  plain: fc
    .array(fc.array(tie('item'), { maxLength: 3 }), { minLength: 1, maxLength: 2 })
    .map((options) => options.map((items) => items.join('')).join('|')),
  item: fc.oneof(
    { depthSize: 'small', maxDepth: 3 },
    fc.tuple(fc.constantFrom('a', 'b', '/', '.', '[ab]', '[^/]', '\\w', '\\D', '[a-b-]'), repetition).map(([atom, times]) => atom + times),
    fc.tuple(tie('plain'), repetition).map(([body, times]) => `(?:${body})${new RegExp(`^(?:${body})$`).test('') ? '' : times}`),
  ),
}))
const pattern = fc
  .tuple(fc.constantFrom('', '^'), fc.array(fc.tuple(plain, fc.boolean()), { minLength: 1, maxLength: 3 }), fc.constantFrom('', '$'))
  .map(([head, parts, tail]) => head + parts.map(([body, kept]) => (kept ? `(${body})` : `(?:${body})`)).join('') + tail)

test('all other patterns match as in JavaScript', () => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b', '/', '-'), maxLength: 8 })
  fc.assert(
    fc.property(pattern, text, (source, subject) => {
      const expected = new RegExp(source, 'u').exec(subject)
      assert.deepEqual(compiled(source).match(subject), expected === null ? undefined : [...expected])
    }),
    { numRuns: 500, seed: 1 },
  )
})

test('only short input to an anchored sequence with one variable repetition is matched natively', (context) => {
  const isNative = (source: string, text: string): boolean => {
    const regex = compiled(source)
    const native = context.mock.method(RegExp.prototype, 'test')
    const found = regex.test(text)
    native.mock.restore()
    assert.equal(found, regex.match(text) !== undefined, source)
    return native.mock.calls.some((call) => (call.this as RegExp).source === source)
  }
  for (const source of ['^meter-[0-9]+$', '^[a-z]{1,9}-\\d{2}', '^.*7$']) assert.ok(isNative(source, 'meter-17'), source)
  for (const source of ['a+$', '^a*a*$', '^(a+)+$', '^a|a+$', '^a\\_']) assert.ok(!isNative(source, 'aaa_'), source)
  assert.ok(!isNative('^a+$', 'a'.repeat(2000)))
})

test('classes, escapes and counts have the meaning that JavaScript gives them', () => {
  const texts = [...'a-5\0\t\n\v\r \x85\xa0é\u1680\u200a\u200b\u2028\u3000\ufeff\\', 'aa', 'a\n']
  for (const source of String.raw`. \s \S [\s] [^\s] [^\S] [\s-a] [\d-a] [.] [\\s] \w \u00e9 [\x00-\t] a{02} a`.split(' ')) {
    const [actual, expected] = [compiled(`^${source}$`), new RegExp(`^${source}$`)]
    for (const text of texts) assert.equal(actual.test(text), expected.test(text), `${source} on ${JSON.stringify(text)}`)
  }
})

test('a long repetition costs per character only where its matches can overlap', () => {
  assert.ok(compiled('^[a-z]{1,255}$').cost(1000) < 10_000)
  for (const source of ['[a-z]{255}$', '^.*[a-z]{255}', '^a|[a-z]{255}', '^{0}[a-z]{255}'])
    assert.ok(compiled(source).cost(1000) > 255_000, source)
})

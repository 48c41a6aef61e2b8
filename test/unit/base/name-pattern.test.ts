// SPDX-License-Identifier: Apache-2.0
// RabbitMQ's regular expressions. test/cluster/amqp/permissions-differential compares generated ones with Erlang.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NamePattern } from '#base/text/name-pattern'

test('look-ahead at a fixed distance from the start is evaluated', () => {
  const cases = [
    [String.raw`^(?!amq\.).*`, 'orders', 'amq.direct'],
    [String.raw`^(amq\.gen.*|(?!amq\.).*)$`, 'amq.gen-1', 'amq.direct'],
    [String.raw`(?i)^(eu|us)\.(?!secret)(?=.*\d)`, 'US.a1', 'us.Secret1'],
    ['^((?!tmp).)*$', 'orders', 'a-tmp-b'],
    ['^(?!a$)', 'ab', 'a\n'],
  ] as const
  for (const [source, matched, other] of cases) {
    const pattern = new NamePattern(source)
    assert.deepEqual([pattern.unsupported, pattern.matches(matched), pattern.matches(other)], [[], true, false], source)
  }
})

test('an unsupported alternative matches nothing, and the others still match', () => {
  const pattern = new NamePattern(String.raw`^(a)\1|^orders|(?<=ö)b|^.*(?!c)`)
  assert.deepEqual(pattern.unsupported, [String.raw`^(a)\1`, '(?<=ö)b', '^.*(?!c)'])
  assert.deepEqual(
    ['orders', 'aa', 'öb'].map((name) => pattern.matches(name)),
    [true, false, false],
  )
})

test('invalid and oversized patterns are unsupported', () => {
  for (const source of [
    '(',
    'a)',
    '[a',
    '*',
    'a'.repeat(9000),
    'a{1000}'.repeat(9),
    `${'('.repeat(99)}a${')'.repeat(99)}`,
    `^${'(a|b)'.repeat(30)}(?!c)`,
  ])
    assert.deepEqual([new NamePattern(source).unsupported, new NamePattern(source).matches('a')], [[source], false], source.slice(0, 20))
})

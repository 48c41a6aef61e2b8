// SPDX-License-Identifier: Apache-2.0
// The shared option parser, on the syntax that `util.parseArgs` does not handle by itself.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { parseCommandLine } from '../../../src/cli/admin/command-line.ts'
import { optionsOf, parseClientArgs } from '../../../src/cli/message/message-options.ts'

function pub(...words: string[]): unknown {
  const args = parseClientArgs(words, optionsOf('pub'))
  return args === 'help' ? args : Object.fromEntries(args.values)
}

it('a value is passed on unchanged, even if it looks like an option', () => {
  for (const message of ['-5', '-rt', '--help', '--', '-', '', '-a=b']) {
    assert.deepEqual(pub('-m', message, '-r'), { message, retain: true })
    assert.deepEqual(pub(`--message=${message}`, '-r'), { message, retain: true })
  }
})

it('a single-dash name is never split into letters', () => {
  assert.deepEqual(pub('-rt', 'reply'), { 'publish response-topic': 'reply' })
  assert.throws(() => pub('-topic', 'a'), /-topic is not an option: did you mean --topic\?/)
})

it('-D takes three or four values, and keeps its order among equivalent options', () => {
  assert.deepEqual(pub('-up', 'a: 1', '-D', 'publish', 'user-property', '--', '-m', '-D', 'publish', 'content-type', '-t', '-r'), {
    'publish user-property': [
      ['a', '1'],
      ['--', '-m'],
    ],
    'publish content-type': '-t',
    retain: true,
  })
  assert.throws(() => pub('-D', 'publish', 'user-property', 'a'), /-D publish user-property needs a value/)
  assert.throws(() => pub('-D', 'publish', 'colour', 'red'), /-D publish colour is not an option/)
})

it('ctl accepts options before the noun, an optional --watch interval, and operands after --', () => {
  for (const [line, seconds, clientId] of [
    ['--watch 5 clients show a', 5, 'a'],
    ['clients show --watch=0.5 7', 0.5, '7'],
    ['--url clients --watch clients show -- -h', 2, '-h'],
  ] as const) {
    const parsed = parseCommandLine(line.split(' '))
    assert.ok(parsed.kind === 'command', line)
    assert.deepEqual([parsed.common.watchSeconds, ...parsed.values], [seconds, ['path.clientId', clientId]])
  }
})

it('--escaped reads a name as ctl prints it, and names are literal without it', () => {
  const written = String.raw`a\x00\t\u202e\u{e0001}\\n`
  const nameOf = (...options: string[]): unknown => {
    const line = parseCommandLine(['queues', 'delete', ...options, written])
    return line.kind === 'command' ? line.values.get('path.name') : line
  }
  assert.deepEqual([nameOf('--escaped'), nameOf()], ['a\0\t\u202e\u{e0001}\\n', written])
})

it("a policy's first setting is not taken for its omitted pattern", () => {
  const parse = (pattern: string) => parseCommandLine(['policies', 'put', 'cap', pattern, 'max-length=10'])
  assert.match(JSON.stringify(parse('overflow=reject-publish')), /PATTERN: expected a regular expression/)
  for (const pattern of ['^site=7', 'site[=]7', '']) assert.equal(parse(pattern).kind, 'command')
})

// SPDX-License-Identifier: Apache-2.0
// Rules for the whole table of `ctl` commands: released names, verbs, help, completion and the reference page.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { it } from 'node:test'
import { HELP } from '../../../roles/arguments.ts'
import { CTL_PAGE, renderCtlReference } from '../../../scripts/ctl-reference.ts'
import { parseCommandLine } from '../../../src/cli/admin/command-line.ts'
import { COMMANDS } from '../../../src/cli/admin/commands.ts'
import { completionOf } from '../../../src/cli/admin/completion.ts'
import { helpText } from '../../../src/cli/admin/help.ts'
import { NOUNS } from '../../../src/cli/admin/nouns.ts'
import { VERBS } from '../../../src/cli/admin/verbs.ts'
import { shellOf } from './fake-shell.ts'

const read = (path: string): string => readFileSync(new URL(`../../../../${path}`, import.meta.url), 'utf8')

it('every command of 0.2.0 keeps its route and its output', () => {
  const released = read('test/unit/cli/commands-0.2.0.txt').trim().split('\n').slice(1)
  const today = released.map((row) => {
    const [words = ''] = row.split(' | ')
    const line = parseCommandLine(words.split(' '))
    assert.ok(line.kind === 'command', words)
    // `logout` was local, and now also ends the token on the nodes.
    return [words, words !== 'logout' && line.command.call, line.command.shows, line.command.done].map((cell) => cell || '-').join(' | ')
  })
  assert.deepEqual(today, released)
})

it('no name is used twice, and every noun belongs to one task', () => {
  assert.equal(new Set(COMMANDS.map(({ words }) => words)).size, COMMANDS.length)
  assert.deepEqual(NOUNS.toSorted(), [...new Set(COMMANDS.map(({ words }) => words.split(' ')[0]))].sort())
})

it('the last part of a name gets a suggestion', () => {
  const problems = ['rules list', 'moves list', 'me password'].map((words) => {
    const line = parseCommandLine(words.split(' '))
    return line.kind === 'misused' && line.problem.replace(/.*: did you mean /, '')
  })
  assert.deepEqual(problems, ['ctl acl-rules?', 'ctl message-moves or replica-moves?', 'ctl me set-password?'])
})

it('a verb means one thing, and one thing has one verb', () => {
  const uses = COMMANDS.filter(({ words, call }) => words.includes(' ') && call !== '').map(({ words, call }) => {
    const [noun = '', verb = ''] = words.split(' ')
    return { words, noun, verb: verb.replace(/-.*/, ''), method: call.endsWith('/delete') ? 'DELETE' : call.replace(/ .*/, '') }
  })
  const synonyms = [...VERBS.values()].flatMap((verb) => verb.synonyms ?? [])
  for (const { words, noun, verb, method } of uses) {
    assert.ok(!synonyms.includes(verb), `${words}: use the verb that VERBS has for this`)
    const methods = VERBS.get(verb)?.methods
    if (methods !== undefined) assert.ok(methods.includes(method), `${words} cannot be a ${method}`)
    else if (method !== 'GET')
      assert.ok(
        uses.every((other) => other.verb !== verb || other.noun === noun),
        `${words}: define a shared verb in VERBS`,
      )
  }
  for (const { words, call, operands } of COMMANDS) {
    const takesKeys = operands.some(({ type }) => type === 'table' || type === 'changes')
    if (takesKeys && call.startsWith('PUT')) assert.match(words, / put$/, 'only put drops the keys that are left out')
    if (words.endsWith(' set')) assert.doesNotMatch(call, /\{/, `${words}: a named item takes put or update`)
  }
})

it('all help is at most 80 columns wide, and the lists of nouns and verbs fit 24 lines with a prompt', () => {
  const names = COMMANDS.map(({ words }) => words)
  for (const about of ['', 'verbs', ...NOUNS, ...names]) {
    const lines = helpText(about).split('\n')
    for (const line of lines) assert.ok(line.length <= 80, line)
    const hasOptions = names.includes(about) || about === 'cluster'
    if (!hasOptions) assert.ok(lines.length <= 24, `ctl ${about} --help has ${lines.length} lines`)
  }
})

it('a command offers --yes only if it asks, and every risky command accepts it', async () => {
  const effects = [{ kind: 'data-loss', message: 'lost' }]
  for (const command of COMMANDS.filter(({ preview }) => preview !== undefined)) {
    const operands = command.operands.map(({ type, name }) => (Array.isArray(type) ? type[0] : name.includes('=') ? 'a=1' : '1'))
    const words = [...command.words.split(' '), ...operands]
    assert.equal(parseCommandLine([...words, '--yes']).kind, 'command', command.words)
    if (!helpText(command.words).includes('--yes')) continue
    const { run, sent } = shellOf([{ effects }], { confirm: async () => false })
    assert.deepEqual([await run(...words), sent.map(({ url }) => url.includes('dryRun=true'))], [1, [true]], command.words)
  }
})

it('the reference page is current', () => {
  assert.ok(read(CTL_PAGE) === renderCtlReference(), 'run npm run config')
})

it('bash completes every subcommand, also after options and operands', { skip: process.platform === 'win32' }, () => {
  const ofProgram = Array.from(HELP.matchAll(/(?<=^ +robustmq )\w+|--[a-z-]+/gm), ([word]) => word)
  const ofRestore = ['--archive', '--at', '--point', '--cluster', '--allow-partial', '--trial', '--take-over']
  const lines = [
    ...ofProgram.map((word) => (ofRestore.includes(word) ? `restore b ${word}` : word)),
    'import emqx',
    'import mosquitto --root',
    'bench latency',
    'restore b --check',
    'ctl cluster rejoin',
    'ctl --context p queues purge q --vhost',
    'ctl queues list --sort depth',
    'ctl nodes -o json',
    'ctl acl-rules put r --user',
  ]
  const calls = lines.map(
    (line) => `COMP_WORDS=(robustmq ${line.slice(0, -1)}); COMP_CWORD=${line.split(' ').length}; _robustmq; echo "$COMPREPLY"`,
  )
  const output = execFileSync('bash', ['-c', 'eval "$(cat)"'], { input: [completionOf('bash'), ...calls].join('\n'), encoding: 'utf8' })
  assert.deepEqual(
    output.trimEnd().split('\n'),
    lines.map((line) => line.split(' ').at(-1)),
  )
})

// SPDX-License-Identifier: Apache-2.0
// The command line.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { HELP, parseArguments, parseCtlArguments } from '../../../roles/arguments.ts'

const parse = (line: string) => parseArguments(line === '' ? [] : line.split(' '))

describe('arguments', () => {
  it('no arguments means running with defaults', () => {
    assert.deepEqual(parse(''), { kind: 'run', file: undefined, settings: [] })
  })

  it('options may be attached with = or follow, settings keep their order', () => {
    assert.deepEqual(parse('--set a=1 --config c.toml --set=b=2=3'), { kind: 'run', file: 'c.toml', settings: ['a=1', 'b=2=3'] })
    assert.deepEqual(parse('--config=c.toml --check'), { kind: 'check', file: 'c.toml', settings: [] })
    assert.deepEqual(parse('--create-secret'), { kind: 'run', file: undefined, settings: [], createSecret: true })
    assert.deepEqual(parse('--print-config'), { kind: 'print-config', file: undefined, settings: [] })
  })

  it('a file may stand alone or after -c, also with a path of Windows', () => {
    for (const line of ['config.toml', '-c config.toml', '-c=config.toml', '--config=config.toml'])
      assert.deepEqual(parse(line), { kind: 'run', file: 'config.toml', settings: [] })
    assert.deepEqual(parse('C:\\robustmq\\a.toml --check'), { kind: 'check', file: 'C:\\robustmq\\a.toml', settings: [] })
    assert.deepEqual(parseArguments(['--set', 'log.level = "info"']), { kind: 'run', file: undefined, settings: ['log.level = "info"'] })
  })

  it('--hash-password takes its format attached or as the next argument, and never echoes a possible password', () => {
    for (const line of ['--hash-password=scram-sha-256', '--hash-password scram-sha-256', '--hash-password SCRAM-SHA-256'])
      assert.deepEqual(parse(line), { kind: 'hash-password', form: 'scram-sha-256' })
    assert.deepEqual(parse('--hash-password'), { kind: 'hash-password', form: 'scram-sha-256' })
    for (const line of ['--hash-password hunter2', '--hash-password=hunter2', '--hash-password scrypt hunter2']) {
      const command = parse(line)
      assert.ok(command.kind === 'misused')
      assert.match(command.problem, /^--hash-password takes one of scrypt, scram-sha-256, scram-sha-512 and nothing else/)
      assert.doesNotMatch(command.problem, /hunter2/)
    }
  })

  it('help and version', () => {
    for (const line of ['--help', '-h', '--config c.toml --help']) assert.deepEqual(parse(line), { kind: 'help' })
    for (const line of ['--version', '-V']) assert.deepEqual(parse(line), { kind: 'version', isVerbose: false })
    for (const line of ['--version --verbose', '--verbose -V']) assert.deepEqual(parse(line), { kind: 'version', isVerbose: true })
    assert.equal(parse('--verbose').kind, 'misused')
  })

  it('a usage error names the wrong argument', () => {
    const problems: readonly (readonly [string, string])[] = [
      ['--confg c.toml', '--confg is not an option: did you mean --config?'],
      ['–config c.toml', '–config is not an option: did you mean --config? Its dashes are typographic ones'],
      ['version', 'version is not an option: did you mean --version?'],
      ['start', 'start is not an option'],
      ['-p 1883', '-p is not an option'],
      ['--port=1883', '--port is not an option: did you mean --set mqtt.tcp_port=VALUE?'],
      ['--data-path /x', '--data-path is not an option: did you mean --set data_path=VALUE?'],
      ['a.toml b.toml', 'b.toml: only one configuration file is allowed'],
      ['--set cluster.secret hunter2', '--set takes section.key=value as one argument; quote it if it contains spaces'],
      ['--config', '--config needs a value: --config FILE'],
      ['--config=', '--config needs a value: --config FILE'],
      ['--set', '--set needs a value: --set section.key=value'],
      ['--config a --config b', '--config is given twice'],
      ['--check=yes', '--check takes no value'],
      ['--check --print-config', '--check and --print-config are mutually exclusive'],
    ]
    for (const [line, problem] of problems) assert.deepEqual(parse(line), { kind: 'misused', problem })
  })

  it('arguments after ctl are passed to ctl', async () => {
    assert.equal((await parseCtlArguments(['cluster', 'status', '--json'])).kind, 'ctl')
    assert.equal((await parseCtlArguments(['--json', 'cluster', 'join'])).kind, 'ctl-misused')
    assert.deepEqual(parse('ctl clients list'), { kind: 'shell', words: ['clients', 'list'] })
    assert.deepEqual(parse('--config ctl'), { kind: 'run', file: 'ctl', settings: [] })
  })

  it('the help names every option', () => {
    for (const option of ['--config', '--set', '--create-secret', '--check', '--print-config', '--version', '--help', 'ctl'])
      assert.ok(HELP.includes(option))
  })
})

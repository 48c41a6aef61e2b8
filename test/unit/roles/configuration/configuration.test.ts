// SPDX-License-Identifier: Apache-2.0
// Real-world configuration files: accepted, or rejected with the cause, line and remedy.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Config } from '#base/config/schema'
import { readConfig } from '../../../../roles/configuration/configuration.ts'

const NAME = 'my.toml'

function read(content: string | Uint8Array, environment = {}) {
  const bytes = typeof content === 'string' ? Buffer.from(content) : content
  return readConfig({ file: NAME, settings: [] }, { environment, readFile: () => bytes })
}

function loaded(content: string | Uint8Array, environment = {}): Config {
  const reading = read(content, environment)
  assert.ok(reading.kind === 'loaded', reading.kind === 'refused' ? reading.problems.join('\n') : '')
  return reading.config
}

function refused(content: string | Uint8Array): string {
  const reading = read(content)
  assert.ok(reading.kind === 'refused', 'it is refused')
  return reading.problems.join('\n')
}

const TEXT = '# Süd\n[mqtt]\nmax_qos = 1\n\n[[security.acl]]\npermission = "deny"\naction = "all"\ntopics = ["Gerät/#"]\n'

describe('encodings', () => {
  const utf16 = Buffer.from(`\ufeff${TEXT.replaceAll('\n', '\r\n')}`, 'utf16le')

  for (const [name, content] of [
    ['UTF-8 with a byte-order mark', Buffer.from(`\ufeff${TEXT}`)],
    ['lines that end in CRLF', Buffer.from(TEXT.replaceAll('\n', '\r\n'))],
    ['lines that end in CR', Buffer.from(TEXT.replaceAll('\n', '\r'))],
    ['no end of the last line', Buffer.from(TEXT.trimEnd())],
  ] as const)
    it(`${name}: the same configuration`, () => {
      const { mqtt, security } = loaded(content)
      assert.deepEqual([mqtt.maxQos, security.acl[0]?.topics], [1, ['Gerät/#']])
    })

  for (const [name, content, line] of [
    ['UTF-16, as PowerShell writes it', utf16, 1],
    ['UTF-16 with the other order of bytes', Buffer.from(utf16).swap16(), 1],
    ['UTF-16 without a byte order mark', Buffer.from('[mqtt]\r\n', 'utf16le'), 1],
    ['UTF-16 that PowerShell has appended', Buffer.concat([Buffer.from(TEXT), Buffer.from('[log]\r\n', 'utf16le')]), 9],
    ['Windows-1252', Buffer.from(TEXT.replace('Süd', 'S'), 'latin1'), 8],
    ['Windows-1252 with two adjacent umlauts', Buffer.from('\r\n# Größe\r\n', 'latin1'), 2],
    ['GBK', Buffer.from('# \xd6\xd0\xce\xc4', 'latin1'), 1],
    ['the NUL characters of an interrupted copy', Buffer.from(`${TEXT}\0\0\0\0`), 9],
  ] as const)
    it(`${name}: refused with the line, the cause and the remedy`, () =>
      assert.match(
        refused(content),
        new RegExp(`^my\\.toml:${line}: this is not UTF-8 text: save the file as UTF-8 .*UTF-16.*Windows-1252.*restore it`),
      ))
})

describe('characters from web pages and documents', () => {
  for (const [text, expected] of [
    ['a = 1\n[log]\nlevel = “info”', /^my\.toml:3: the typographic quote “ \(U\+201C\).*write the straight one, "$/],
    ['[log]\nlevel = "info”', /^my\.toml:2: the typographic quote ” /],
    ['[log]\nlevel\u00a0= "info"', /^my\.toml:2: a no-break space \(U\+00A0\)/],
    ['# “quoted” – fine here\n[log]\nlevel – "info"', /^my\.toml:3: the typographic dash –/],
    ['[[topic]]\nfilter = "a/\u200b#"', /^my\.toml:2: an invisible character \(U\+200B\).*or \\u200B if it is meant$/],
    ['größe = 1', /^my\.toml:1: "ö" \(U\+00F6\) outside of quotes/],
    ['[log]\nlevel ＝ "info"', /^my\.toml:2: the full-width character ＝/],
  ] as const)
    it(`${JSON.stringify(text)} names the character`, () => assert.match(refused(text), expected))

  it('escapes, emoji, comments and multi-line strings are accepted unchanged', () => {
    const text = '# a\u00a0comment “here”\n[[topic]]\nfilter = "a\\u200B"\n[[topic]]\nfilter = "👨‍🎨/„x“"\n[[topic]]\nfilter = """\n“x”"""'
    assert.deepEqual(
      loaded(text).topic.map(({ filter }) => filter),
      ['a\u200b', '👨‍🎨/„x“', '“x”'],
    )
  })
})

describe('files that are not TOML', () => {
  for (const [what, text, expected] of [
    ['JSON', '{\n  "mqtt": { "tcp_port": 1 }\n}', /^my\.toml:1: this looks like JSON; the configuration is TOML/],
    ['YAML', 'mqtt:\n  tcp_port: 1\n', /^my\.toml:1: this looks like YAML;/],
    [
      'Mosquitto',
      'listener 1883\n',
      /^my\.toml:1: "listener" is written as in the configuration of Mosquitto; what it sets is mqtt\.tcp_port here/,
    ],
    ['Mosquitto', '# x\nallow_anonymous true\n', /^my\.toml:2: "allow_anonymous" .* security\.allow_anonymous here/],
    ['a code block', '```toml\n[mqtt]\n```\n', /^my\.toml:1: the fence of a code block/],
    ['an INI file', '; comment\n[mqtt]\n', /^my\.toml:1: a comment begins with #, not with ;$/],
    ['another program', 'listeners.tcp.default {\n  bind = 1\n}\n', /^my\.toml:1: this looks like the configuration of another program/],
  ] as const)
    it(`${what}: ${JSON.stringify(text)}`, () => assert.match(refused(text), expected))
})

describe('common syntax errors', () => {
  for (const [text, expected] of [
    ['[log]\nlevel = info', /^my\.toml:2: strings, .* must be quoted: level = "…"$/],
    ['[mqtt]\nkeep_alive_max = 90s', /^my\.toml:2: strings, durations, .* quoted: keep_alive_max = "…"$/],
    ['[mqtt]\nbind = 0.0.0.0', /^my\.toml:2: .*addresses must be quoted/],
    ['join = True', /^my\.toml:1: true and false are written in lower case/],
    ['node_id =', /^my\.toml:1: node_id has no value/],
    ['data_path = "C:\\data"', /^my\.toml:1: in double quotes a backslash begins an escape/],
    ['data_path = "C:\\robustmq"', /^my\.toml:1: data_path = .*: expected a path without tabs and line ends: in double quotes a backslash/],
    ['[mqtt]\nmax_qos = 1\n[log]\n[mqtt]\nbind = "::1"', /^my\.toml:4: \[mqtt\] begins on line 1 already: put all its keys there$/],
    ['[mqtt]\nmax_qos = 1\nmax_qos = 2', /^my\.toml:3: mqtt\.max_qos is set on line 2 already/],
    ['[mqtt]\nmax_qos = 1\nmaxQos = 2', /^my\.toml:3: mqtt\.max_qos = "…": expected one value: the key has one in my\.toml:2 already/],
    ['log_level = "info\nnode_id = 1', /^my\.toml:1: the closing quote is missing$/],
  ] as const)
    it(JSON.stringify(text), () => assert.match(refused(text), expected))

  it('no error message echoes a possible password', () => {
    for (const text of [
      '[[security.users]]\npassword = hunter2',
      '[[security.users]]\npassword = "hunter2',
      '[[security.user]]\npassword = "hunter2"',
      '[security]\nusers = "hunter2"',
      '[cluster]\nsecert = "hunter2"',
      'cluster = "hunter2"',
      'password hunter2',
      'password: hunter2',
    ])
      assert.doesNotMatch(refused(text), /hunter2/, text)
  })
})

it('a file that cannot be read says why', () => {
  const failing = (code: string) =>
    readConfig({ file: 'x', settings: [] }, { environment: {}, readFile: () => assert.fail(Object.assign(new Error(code), { code })) })
  for (const [code, words] of [
    ['ENOENT', 'there is no such file'],
    ['EISDIR', 'it is a directory'],
    ['EACCES', 'permission denied'],
  ] as const) {
    const reading = failing(code)
    assert.ok(reading.kind === 'refused')
    assert.ok(reading.problems[0]?.startsWith(`cannot read x: ${code}, ${words}`), reading.problems[0])
  }
})

it('~ and $HOME at the beginning of a path are the home directory', () => {
  const text = `data_path = "~/data"\n[tls]\ncert = "$HOME/a.crt"\nkey = "\${HOME}/a.key"\n[[tls.certificates]]\ncert = "~/b"\nkey = "c/~/$x"`
  const { dataPath, tls } = loaded(text, { HOME: '/home/ann' })
  assert.deepEqual(
    [dataPath, tls.cert, tls.key, tls.certificates],
    ['/home/ann/data', '/home/ann/a.crt', '/home/ann/a.key', [{ cert: '/home/ann/b', key: 'c/~/$x' }]],
  )
  for (const path of ['~ann/data', '$DATA/x', `/data/\${NODE}`, '~/x'])
    assert.match(refused(`data_path = "${path}"`), /a path without variables/)
})

// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatConfigError } from '#base/config/config-error'
import { type ConfigLayers, loadConfig } from '#base/config/load'
import { listEffective, renderEffective } from '#base/config/text/render'
import { explainSyntaxError } from '#base/config/text/toml-error'
import { maskUrl } from '#base/secret/mask'
import { redactor, secretsOfUrl } from '#base/secret/redaction'
import { fillSecrets, hasMistypedReference } from '#base/secret/reference'
import { keepSecrets, withoutSecrets } from '../../../../src/connector/definition/secrets.ts'
import { MARKER, plantSecrets, SETTINGS } from './planted-secrets.ts'

type Table = Readonly<Record<string, unknown>>

const HOST = '127.0.0.1:1'
const load = (table: Table, layers: ConfigLayers = {}) => loadConfig({ file: { name: 'test.toml', text: '', table }, ...layers })

function loaded(table: Table, layers?: ConfigLayers) {
  const outcome = load(table, layers)
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  return outcome
}

function problems(table: Table, layers?: ConfigLayers): string {
  const outcome = load(table, layers)
  return outcome.kind === 'refused' ? outcome.problems.map(formatConfigError).join('\n') : ''
}

test('every setting that is named like a secret or a URL has the secret type', () => {
  const named = SETTINGS.filter(({ path }) =>
    /(password|passphrase|secret|token|authorization|url|endpoint|webhook|(api|access|secret)_key)$/.test(path),
  )
  assert.deepEqual(
    named.filter(({ key }) => key.secret === undefined).map(({ path }) => path),
    [],
  )
})

for (const kind of ['env', 'file']) {
  test(`every secret setting takes a reference of the kind ${kind}, and no secret is printed`, () => {
    const environment: Record<string, string> = {}
    const { table, joining } = plantSecrets(HOST, (secret, path) => {
      environment[path] = secret
      return `\${${kind}:${path}}`
    })
    const readFile = (path: string) => Buffer.from(`\ufeff${environment[path.replace('/data/secrets/', '')]}\r\n`)
    const layers = { environment, readFile, settings: ['data_path=/data'] }
    const [referred, literal] = [loaded(table, layers), loaded(plantSecrets(HOST, (secret) => secret).table, layers)]
    // Archives resolve their references when they are first used.
    assert.deepEqual({ ...referred.config, archive: [] }, { ...literal.config, archive: [] })
    assert.deepEqual(loaded(joining, layers).config.metaAddrs, [{ node: 2, address: HOST }])
    for (const { settings } of [referred, literal])
      assert.doesNotMatch(renderEffective(settings) + JSON.stringify(listEffective(settings)), new RegExp(MARKER))
    assert.ok(renderEffective(referred.settings).includes(`bind_password = "\${${kind}:authentication.ldap.bind_password}"`))
  })
}

test('a secret file that is not UTF-8 is refused instead of misread', () => {
  for (const content of [Buffer.from('\ufeffa-long-password\r\n', 'utf16le'), Buffer.from('a-schön-password', 'latin1')]) {
    const reported = problems({ admin: { password: '${file:/password}' } }, { readFile: () => content })
    assert.match(reported, /admin\.password.*\/password: this is not UTF-8 text: save the file as UTF-8/)
  }
})

test('a missing, empty or mistyped reference is refused in every secret setting', () => {
  const causes = {
    '${env:UNSET}': 'UNSET, which is not set',
    '${env:EMPTY}': 'is empty',
    '${file:/none}': 'readable file /none',
    '${ENV:A_LONG_NAME}': 'written exactly',
  }
  for (const [text, cause] of Object.entries(causes)) {
    const tables = Object.values(plantSecrets(HOST, () => text))
    const reported = tables
      .map((table) => problems(table, { environment: { EMPTY: '' } }))
      .join('\n')
      .replace(/\[\d+\]/g, '')
    for (const { path, key } of SETTINGS) {
      if (key.secret === undefined || (key.secret.isDeferred && !hasMistypedReference(text))) continue
      assert.match(reported, new RegExp(`${path} = .*${cause}`))
    }
  }
})

test('mistyped references are distinguished from passwords', () => {
  const mistyped = [
    '${X}',
    '${env.X}',
    '${env:X',
    '${ env:X }',
    '$env:X',
    '{env:X}',
    '$(env:X)',
    '{{ env.X }}',
    '${evn:X}',
    '$DB_PASS',
    'Bearer ${TOKEN}',
    'redis://:${P}@db',
    '${env:${env:X}}',
  ]
  assert.deepEqual(
    mistyped.filter((text) => !hasMistypedReference(text)),
    [],
  )
  assert.deepEqual(['pa$$word', 'k${9x!', 'a${b}c', '$2b$04$abc', '$ECURE1', 'Bearer ${env:X}'].filter(hasMistypedReference), [])
})

test('a resolved value is checked, but is not resolved again', () => {
  const table = { admin: { password: '${env:P}' } }
  assert.match(problems(table, { environment: { P: 'short' } }), /"\$\{env:P\}": expected a reference that resolves to 8 to/)
  assert.equal(loaded(table, { environment: { P: '${env:Q} $&' } }).config.admin.password, '${env:Q} $&')
  const prefixed = { settings: ['admin.password=${env:ROBUSTMQ_PW}'], environment: { ROBUSTMQ_PW: MARKER } }
  assert.equal(loaded(table, prefixed).config.admin.password, MARKER)
})

test('values that are set at run time cannot read the environment', () => {
  const runtime = { version: 1, values: { 'tracing.endpoint': 'http://a.example/${env:P}' } }
  assert.match(problems({}, { runtime, environment: { P: MARKER } }), /at run time: set it in the configuration/)
})

test('a password in a URL may be escaped or not', () => {
  for (const password of ['a/b#c?@%', 'a%2Fb%23c%3F%40%25']) {
    const url = new URL(
      fillSecrets(
        'redis://${file:/a/u}:${env:P}@db/0',
        new Map([
          ['${env:P}', password],
          ['${file:/a/u}', 'ann'],
        ]),
      ),
    )
    assert.deepEqual([url.username, decodeURIComponent(url.password), url.host], ['ann', 'a/b#c?@%', 'db'])
  }
})

test('misplaced secrets are not echoed in errors', () => {
  const reported = problems({
    mqtt: { bind: `mqtt://a:${MARKER}@b`, tcp_port: [{ password: MARKER }] },
    tls: { key: `-----BEGIN PRIVATE KEY-----\n${MARKER}` },
  })
  assert.equal(reported.split('\n').length, 3)
  assert.doesNotMatch(reported + explainSyntaxError(`${MARKER}==`, 1, 'invalid value').problem, new RegExp(MARKER))
})

test('URLs are shown without their credentials', () => {
  const urls = [
    'postgresql://ann:…@a:1,b:2/db?sslmode=require&password=…',
    'mongodb+srv://ann:…@db/x?authSource=admin',
    'https://…@host/a?code=…&device=${topic.1}&…',
    'https://…:@host',
    'https://chat.example/services/T1/…',
    'redis://:${env:P}@[::1]:6379/0',
  ]
  assert.deepEqual(
    urls.map((url) => maskUrl(url.replaceAll('…', MARKER))),
    urls,
  )
})

test('secrets are redacted in the forms in which servers echo them', () => {
  const secret = 'p@ss "w/rd" & more of it'
  const redact = redactor([`Bearer ${secret}`, 'db', 'https://host/hook/abc', ...secretsOfUrl('http://ann:s%2Fcret@host/?key=k3y&to=a@b')])
  const quoted = [
    secret,
    encodeURIComponent(secret),
    JSON.stringify(secret).slice(1, -1),
    'p@ss &quot;w/rd&quot; &amp; more of it',
    secret.slice(0, 9),
    'db',
    '/hook/abc',
    's/cret',
    'k3y',
    btoa('ann:s/cret'),
  ]
  for (const text of quoted) assert.equal(redact(`mongodb refused ${text}`), 'mongodb refused …')
})

test('an edited connector keeps the secrets that were masked, and never stores a mask', () => {
  const stored = { url: 'http://a/?key=one', headers: { a: 'two${env:CONNECTOR_A}', b: 'Bearer ${env:CONNECTOR_B}' } }
  const shown = { url: 'http://a/?key=…', headers: { ...stored.headers, a: '…' } }
  assert.deepEqual(withoutSecrets(stored, ['headers']), shown)
  assert.deepEqual(keepSecrets({ ...shown, headers: { a: '…', b: 'new' } }, stored, ['headers']), {
    ...stored,
    headers: { ...stored.headers, b: 'new' },
  })
  assert.throws(() => keepSecrets({ ...shown, url: 'http://b/?key=…' }, stored, ['headers']), /enter the secret again/)
})

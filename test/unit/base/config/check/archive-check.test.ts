// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'smol-toml'
import { formatConfigError } from '#base/config/config-error'
import { loadConfig } from '#base/config/load'
import { findRuntimeKey } from '#base/config/runtime-keys'
import { listEffective, renderEffective } from '#base/config/text/render'
import { readTopicTable } from '#base/config/topic-table'

const load = (text: string) => loadConfig({ file: { name: 'c.toml', text, table: parse(text) } })

function problemsOf(text: string): string {
  const outcome = load(text)
  return outcome.kind === 'refused' ? outcome.problems.map(formatConfigError).join('\n') : ''
}

const archive = (...lines: readonly string[]): string => `[[archive]]\nname = "cold"\n${lines.join('\n')}\n`
const topic = (...lines: readonly string[]): string => `[[topic]]\nfilter = "a/#"\n${lines.join('\n')}\n`
const COLD = archive('type = "directory"', 'path = "/mnt/nas"')
const S3 = ['type = "MinIO"', 'bucket = "plant"', 'access_key = "${env:KEY}"', 'secret_key = "hunter2"']

test('each archive type accepts only its own keys and a valid location', () => {
  const cases = [
    [COLD + COLD, /archive\[1\].name = "cold": expected a name that archive\[0\]/],
    [archive('type = "directory"'), /c.toml:1: archive\[0\].path is missing/],
    [`${COLD}bucket = "plant"`, /c.toml:5: archive\[0\].bucket = "plant": .*takes path/],
    [archive('type = "directory"', 'path = "data/archive/"'), /outside of data_path/],
    [archive(...S3), /url is missing: .*for Amazon a region/],
    [archive(...S3, 'url = "http://minio:9000/plant"'), /the endpoint only/],
    [archive(...S3, 'url = "http://[fe80::1]"'), /link-local addresses are not allowed/],
    [archive(...S3, 'url = "http://minio:9000"', 'ca = "ca.pem"'), /https:\/\/ together with ca/],
    [archive('type = "mysql"', 'url = "postgresql://db/x"'), /begins with mysql:/],
    [archive('type = "mysql"', 'url = "mysql://db"'), /name of a database/],
  ] as const
  for (const [text, problem] of cases) assert.match(problemsOf(text), problem)
  for (const path of ['data2', './data/../archive', '/data/archive'])
    assert.equal(problemsOf(archive('type = "directory"', `path = "${path}"`)), '')
})

test('a topic must name an existing archive, without conflicting settings', () => {
  assert.equal(problemsOf(COLD + topic('archive = "cold"', 'keep_local = "1d"', 'max_age = "365d"')), '')
  assert.match(problemsOf(COLD + topic('archive = "Codl"')), /c.toml:7: topic\[0\].archive = "Codl": .*did you mean "cold"\?/)
  assert.match(problemsOf(topic('archive = "cold"')), /this node has none/)
  assert.match(problemsOf(`engine.default_storage = "memory"\n${COLD}${topic('archive = "cold"')}`), /default_storage is "memory"/)
  const contradictions = [
    [{ keep_local: '1d' }, /keep_local = "1d": expected archive = "NAME"/],
    [{ archive: 'cold', storage: 'memory' }, /storage = "memory": .*only messages on disk/],
    [{ archive: 'cold', max_bytes: '1MiB' }, /max_bytes = "1MiB": .*has no effect/],
  ] as const
  for (const [table, problem] of contradictions) {
    assert.match(problemsOf(COLD + topic(...Object.entries(table).map(([key, value]) => `${key} = "${value}"`))), problem)
    const reading = readTopicTable('t', { filter: '#', ...table })
    assert.match(reading.kind === 'refused' ? reading.problems.map(formatConfigError).join() : '', problem)
  }
})

test('a node without the role engine needs no archives', () => {
  const member =
    'node_id = 9\nroles = ["broker"]\nmeta_addrs = { 1 = "127.0.0.1:1228" }\ncluster.secret = "0123456789abcdef0123456789abcdef"\n'
  assert.equal(problemsOf(member + topic('archive = "cold"')), '')
})

test('an archive type given as the storage type suggests the archive key', () => {
  for (const [storage, type] of Object.entries({ S3: 's3', MinIO: 's3', Mysql: 'mysql', postgresql: 'postgresql', REDIS: 'redis' })) {
    const way = new RegExp(`\\[\\[archive\\]\\] table with a name and type = "${type}"`)
    assert.match(problemsOf(topic(`storage = "${storage}"`)), way)
    assert.match(problemsOf(`engine.default_storage = "${storage}"`), way)
    const reading = readTopicTable('t', { filter: '#', storage })
    assert.match(reading.kind === 'refused' ? reading.problems.map(formatConfigError).join() : '', way)
  }
})

test('secrets are shown as references or not at all, wherever they were typed', () => {
  const urls = [
    'postgresql://ann:hunter2@db/x',
    'postgresql://ann:a@hunter2@db/x',
    'postgresql://ann:a/hunter2@db/x',
    'postgresql://ann:12#hunter2@db/x',
    'postgresql://ann:${env:A}hunter2@db/x',
    'postgresql://db/x?password=hunter2',
    'postgresql://db:5432/x?password=a@hunter2',
    'postgresql://ann:hunter2',
    'redis://hunter2@db',
    'host=db password=hunter2',
  ]
  const texts = [
    ...urls.map((url) => archive('type = "postgresql"', `url = "${url}"`)),
    archive(...S3, 'region = "x"'),
    `${COLD}password = "hunter2"`,
  ]
  for (const text of texts) {
    const outcome = load(text)
    const shown =
      outcome.kind === 'loaded' ? renderEffective(outcome.settings) + JSON.stringify(listEffective(outcome.settings)) : problemsOf(text)
    assert.doesNotMatch(shown, /hunter2/, text)
  }
  const outcome = load(archive('type = "mysql"', 'url = "mysql://ann:${env:PASSWORD}@db:3306/x"', 'password = "${file:db}"'))
  assert.ok(outcome.kind === 'loaded')
  assert.match(renderEffective(outcome.settings), /url = "mysql:\/\/ann:\$\{env:PASSWORD\}@db:3306\/x".*\npassword = "\$\{file:db\}"/)
  assert.ok('problem' in findRuntimeKey('archive'))
})

test('an external topic needs its archive on brokers too, and takes no key that assumes local payloads', () => {
  const external = (...lines: readonly string[]): string => topic('storage = "external"', 'archive = "cold"', ...lines)
  const broker = 'roles = ["broker"]\nmeta_addrs = { 1 = "127.0.0.1:1228" }\ncluster.secret = "a_secret_of_this_test"\n'
  assert.equal(problemsOf(COLD + external('max_age = "1d"', 'store_qos0 = true')), '')
  assert.equal(problemsOf(broker + topic('archive = "cold"')), '')
  assert.match(problemsOf(broker + external()), /which brokers need too for storage = "external": this node has none/)
  assert.match(problemsOf(topic('storage = "external"')), /archive = "NAME" together with "external"/)
  assert.match(problemsOf(COLD + external('keep_local = "1d"')), /keep_local = "1d": .*the nodes keep no payloads/)
  assert.match(problemsOf(COLD + external('max_bytes = "1GiB"')), /max_age limits what the store keeps/)
  assert.match(problemsOf(COLD + external('offline = false')), /not stored at all/)
  assert.match(problemsOf('engine.default_storage = "external"'), /"external" is chosen per topic/)
  assert.match(problemsOf(topic('storage = "MinIO"')), /type = "s3".*With storage = "external"/)
})

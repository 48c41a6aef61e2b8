// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { parse } from 'smol-toml'
import { loadConfig } from '#base/config/load'
import { keysOf, SCHEMA } from '#base/config/schema'
import { REFERENCE_PAGE, renderReference } from '../../../scripts/config-reference.ts'
import { CONNECTOR_TYPES } from '../../../src/connector/admin/connector-types.ts'
import { schemaOf } from '../../../src/connector/definition/definition.ts'

const read = (path: string): string => readFileSync(new URL(`../../../../${path}`, import.meta.url), 'utf8')

function load(text: string, environment = {}) {
  const outcome = loadConfig({ file: { name: 'config.toml', text, table: parse(text) }, environment })
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  return outcome
}

describe('config.toml', () => {
  it('sets only the roles, and is equivalent to an empty file', () => {
    const { config, settings } = load(read('config.toml'))
    assert.deepEqual(config, load('').config)
    for (const [path, { source }] of settings) assert.equal(source.kind, path === 'roles' ? 'file' : 'default', path)
  })

  it('loads with every example uncommented', () => {
    const hash = SCHEMA.entries.security.entries.users.columns.passwordHash.example
    const { config } = load(read('config.toml').replaceAll(/^# (?=\[\[|\w+ = )/gm, ''), { SENSOR_PASSWORD_HASH: hash })
    assert.deepEqual(config.security.users, [{ userName: 'sensor', passwordHash: hash }])
    assert.deepEqual([config.metaAddrs.length, config.kafka.port, config.security.allowAnonymous], [3, 9092, false])
  })
})

describe('the reference of configuration keys', () => {
  const page = read(REFERENCE_PAGE)
  const sections = page.split('\n## ').map((text) => ({
    header: /^`(.*)`/.exec(text)?.[1] ?? '',
    rows: [...text.matchAll(/^\| `(\w+)` \| (?:`(.*?)`|.*? otherwise (\w+)) \| (\w+) \|/gm)].map(([, name, value, fallback, change]) => ({
      name,
      line: `${name} = ${value ?? fallback}`,
      change,
    })),
  }))

  it('is up to date', () => {
    assert.equal(page, renderReference())
  })

  it('lists every key with its default and when a change takes effect', () => {
    const lines = sections
      .filter(({ header }) => !header.startsWith('[['))
      .flatMap(({ header, rows }) => [{ name: '', line: header, change: '' }, ...rows])
    const { config, settings } = load(lines.map(({ line }) => line).join('\n'))
    assert.deepEqual(config, load('').config)
    for (const { path, key } of keysOf(SCHEMA)) {
      const source = settings.get(path)?.source
      assert.ok(source?.kind === 'file' && source.line !== undefined, path)
      assert.ok(!(key.reload && key.fixed), path)
      const row = lines[source.line - 1]
      assert.deepEqual([row?.name, row?.change], [path.split('.').at(-1), key.fixed ? 'fixed' : key.reload ? 'reload' : 'restart'])
    }
  })

  it('lists every key that a connector or link accepts', () => {
    const group = (title: string): string => page.split(`### ${title}\n`)[1]?.split('\n##')[0] ?? ''
    const common = { out: group('Keys of every sink'), in: group('Keys of every source'), both: '' }
    for (const { type, direction } of CONNECTOR_TYPES) {
      const text = common[direction] + group(type === 'link' ? 'Keys of a link' : `\`type = "${type}"\``)
      const missing = Object.keys(schemaOf({ type })?.shape ?? assert.fail(type)).filter(
        (key) => key !== 'type' && !text.includes(`| \`${key}\` |`),
      )
      assert.deepEqual(missing, [], type)
    }
  })

  it('has [[topic]] examples that load together', () => {
    const rows = sections.find(({ header }) => header === '[[topic]]')?.rows ?? []
    // The archive keys conflict with memory storage and with max_bytes, and order_by with the independent model.
    const lines = rows.filter(({ name }) => name !== 'archive' && name !== 'keep_local' && name !== 'order_by').map(({ line }) => line)
    const ordered = rows.filter(({ name }) => name === 'filter' || name === 'order_by').map(({ line }) => line)
    assert.deepEqual(load(['[[topic]]', ...ordered].join('\n')).config.topic[0]?.orderBy, [2, 4])
    const placement = {
      filter: 'sensors/+/raw',
      inherit: false,
      storage: 'memory',
      model: 'independent',
      replicas: 1,
      copies: 1,
      offline: false,
      storeQos0: false,
      unread: 'delete',
    }
    const limits = { messageExpiry: 86_400_000, maxAge: 3_600_000, maxBytes: 16 * 1024 * 1024, maxMessages: 100, maxQos: 0 }
    const { topic } = load(['[[topic]]', ...lines].join('\n')).config
    assert.deepEqual(topic, [{ ...placement, ...limits, schema: 'reading', onInvalid: 'dead-letter' }])
  })
})

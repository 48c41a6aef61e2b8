// SPDX-License-Identifier: Apache-2.0
// The manual names keys that exist, and the defaults that they have.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { parse } from 'smol-toml'
import { loadConfig } from '#base/config/load'
import { listEffective } from '#base/config/text/render'
import { PROPERTY_HEADER } from '#contract/record/property-headers'
import { PROPERTY as ROCKETMQ_PROPERTY } from '../../../../src/protocol/rocketmq/message.ts'

const root = new URL('../../../../../', import.meta.url)
const read = (path: string): string => readFileSync(new URL(path, root), 'utf8')

const outcome = loadConfig({})
assert.ok(outcome.kind === 'loaded')
const settings = outcome.settings
const defaults = new Map(listEffective(settings).map(({ path, value }) => [path, value]))
const sections = new Set([...defaults.keys()].filter((path) => path.includes('.')).map((path) => path.slice(0, path.indexOf('.'))))

/** Names of headers and user properties, which look like keys. */
const HEADERS: readonly string[] = [
  ...Object.values(PROPERTY_HEADER),
  ...Object.values(ROCKETMQ_PROPERTY),
  'mqtt.topic',
  'kafka.key',
  'kafka.partition',
  'kafka.offset',
  'kafka.timestamp',
]

/** Search response fields, which also look like keys. */
const FIELDS: readonly string[] = ['meta.next', 'meta.reason', 'meta.scanned', 'meta.skipped']

/** `mqtt.bind` and `mqtt.bind = "0.0.0.0"`, in text and in examples. */
const keysIn = (text: string): readonly string[] =>
  [...text.matchAll(/(?:`|^)([a-z_]+(?:\.[a-z_]+)+)(?=`| = )/gm)]
    .map(([, key = '']) => key)
    .filter((key) => sections.has(key.split('.')[0] ?? '') && !HEADERS.includes(key) && !FIELDS.includes(key))

const UNITS: Readonly<Record<string, number>> = {
  bytes: 1,
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  GiB: 2 ** 30,
  s: 1000,
  minute: 60_000,
  minutes: 60_000,
  days: 86_400_000,
}

/** The number that a cell begins with, in the unit of the settings. */
function numberIn(cell: string): number | undefined {
  const [, digits, unit] = /^([\d,]*\d)(?![\d%])(?: (\w+))?/.exec(cell) ?? []
  return digits === undefined ? undefined : Number(digits.replaceAll(',', '')) * (UNITS[unit ?? ''] ?? 1)
}

describe('the manual', () => {
  const pages = readdirSync(new URL('docs', root), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => `docs/${name}`)
  // The admin API page lists response fields, which look like keys.
  for (const page of ['README.md', ...pages].filter((name) => !/\/(admin|http-api)\.md$/.test(name))) {
    it(`${page} names only keys that exist`, () => {
      const lists = [...settings.keys()]
      const unknown = keysIn(read(page)).filter(
        (key) => !defaults.has(key) && !lists.some((list) => list === key || list.startsWith(`${key}.`)),
      )
      assert.deepEqual(unknown, [])
    })
  }

  it('has authentication examples that load unchanged', () => {
    const page = read('docs/operate/authentication.md')
    const examples = [...page.matchAll(/```toml\n(.*?)```/gs)].map(([, text = '']) => text)
    assert.equal(examples.length, 8)
    for (const text of examples) assert.equal(loadConfig({ file: { name: 'example', text, table: parse(text) } }).kind, 'loaded', text)
  })

  it('has the defaults of all limits', () => {
    const rows = read('docs/reference/limits.md')
      .split('\n')
      .map((line) => line.split('|').map((cell) => cell.trim()))
      .flatMap(([, , keys = '', value = '']) => keysIn(keys).map((key) => ({ key, value })))
    assert.ok(rows.length > 30)
    for (const { key, value } of rows) {
      const expected = numberIn(value)
      const shown = defaults.get(key)
      if (expected !== undefined) assert.equal(settings.get(key)?.value, expected, key)
      else if (/^(off|never)/.test(value)) assert.match(shown ?? '', /^(0|"0B"|"never")$/, key)
      else assert.equal(shown, '"auto"', key)
    }
  })
})

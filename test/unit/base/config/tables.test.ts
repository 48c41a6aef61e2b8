// SPDX-License-Identifier: Apache-2.0
// Arrays of tables: parsing, error locations, and the layers that can set them.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { parse } from 'smol-toml'
import { formatConfigError } from '#base/config/config-error'
import { duration, integer, optional, tables } from '#base/config/key'
import { type ConfigLayers, loadConfig } from '#base/config/load'
import { readTables } from '#base/config/read-tables'
import { renderEffective } from '#base/config/text/render'

const file = (text: string) => ({ name: 'config.toml', text, table: parse(text) })

function topics(text: string) {
  const outcome = loadConfig({ file: file(text) })
  assert.ok(outcome.kind === 'loaded', outcome.kind === 'refused' ? outcome.problems.map(formatConfigError).join('\n') : '')
  return outcome.config.topic
}

function refused(layers: ConfigLayers): readonly string[] {
  const outcome = loadConfig(layers)
  assert.ok(outcome.kind === 'refused')
  return outcome.problems.map(formatConfigError)
}

describe('lists of tables', () => {
  it('the default is an empty list, tables keep their order, and omitted optional keys are absent', () => {
    assert.deepEqual(topics(''), [])
    const text =
      '[[topic]]\nfilter = "b/#"\noffline = false\n[mqtt]\nmax_qos = 1\n[[topic]]\nstore_qos0 = true\nfilter = "a"\nstorage = "memory"'
    const rows = topics(text)
    assert.deepEqual(rows, [
      { filter: 'b/#', offline: false },
      { filter: 'a', storage: 'memory', storeQos0: true },
    ])
    assert.ok(Object.isFrozen(rows) && rows.every(Object.isFrozen))
  })

  it('a connector keeps its type-specific keys verbatim, and their string values are not printed', () => {
    const text = '[[connector]]\nname = "a"\ntype = "http"\nrate = 5\n[connector.headers]\nAccept = "x"'
    const outcome = loadConfig({ file: file(text) })
    assert.ok(outcome.kind === 'loaded')
    const settings = { type: 'http', rate: 5, headers: { Accept: 'x' } }
    assert.deepEqual(JSON.parse(JSON.stringify(outcome.config.connector)), [{ settings, name: 'a' }])
    const shown = renderEffective(outcome.settings)
    assert.match(shown, /\[\[connector\]\].*\nname = "a".*\ntype = "…".*\nrate = 5 /)
    assert.match(refused({ file: file('[[connector]]\ntype = "http"') }).join(), /connector\[0\]\.name is missing/)
  })

  it('inline tables are tables too', () => {
    assert.deepEqual(topics('topic = [{ filter = "a" }, { filter = "b" }]'), [{ filter: 'a' }, { filter: 'b' }])
  })

  it("every error is reported on its own table's line, and suggests the closest key", () => {
    const text = `[[topic]]
filter = "a"
offlin = false

[[topic]] # nothing in it

[[topic]]
filter = "a/#/b"
storage = "paper"
weather = 1
`
    assert.deepEqual(refused({ file: file(text) }), [
      'config.toml:3: topic[0].offlin: there is no such key, did you mean offline?',
      'config.toml:5: topic[1].filter is missing: expected a topic filter: "+" and "#" alone in their level, "#" in the last',
      'config.toml:8: topic[2].filter = "a/#/b": expected a topic filter: "+" and "#" alone in their level, "#" in the last',
      'config.toml:9: topic[2].storage = "paper": expected one of "rocksdb", "segment", "memory", "external"',
      'config.toml:10: topic[2].weather: there is no such key',
    ])
  })

  it('errors inside an inline table are reported on the line of the list', () => {
    const problems = refused({ file: file('node_id = 1\ntopic = [{ filter = "a" }, { filter = "" }]') })
    assert.deepEqual(problems, [
      'config.toml:2: topic[1].filter = "": expected a topic filter: "+" and "#" alone in their level, "#" in the last',
    ])
  })

  it('a single table, a value, a list of values and a misspelled list get a hint on list syntax', () => {
    for (const [text, shown] of [
      ['[topic]\nfilter = "a"', '{…}'],
      ['topic = 5', '5'],
      ['topic = ["a"]', '["a"]'],
    ] as const) {
      assert.deepEqual(refused({ file: file(text) }), [`config.toml:1: topic = ${shown}: expected a list of tables, each under [[topic]]`])
    }
    assert.deepEqual(refused({ file: file('[[topics]]\nfilter = "a"') }), [
      'config.toml:1: topics: there is no such key, did you mean topic?',
    ])
  })

  it('the environment and --set replace the whole list as JSON, and the later layer wins', () => {
    const users = '[{"user_name": "ann", "password": "a,b"}, {"userName": "bob", "password": "x", "superuser": true}]'
    const environment = { ROBUSTMQ_SECURITY__USERS: users, ROBUSTMQ_TOPIC: '[{"filter": "b"}]' }
    const outcome = loadConfig({ file: file('[[topic]]\nfilter = "a"\n[[topic]]\nfilter = "c"'), environment })
    assert.ok(outcome.kind === 'loaded')
    const [ann, bob] = outcome.config.security.users
    assert.deepEqual(ann, { userName: 'ann', password: 'a,b' })
    assert.deepEqual(bob, { userName: 'bob', password: 'x', superuser: true })
    assert.deepEqual(outcome.config.topic, [{ filter: 'b' }])
    const last = loadConfig({ environment, settings: ['topic=[]'] })
    assert.ok(last.kind === 'loaded')
    assert.deepEqual(last.config.topic, [])
  })

  it('an invalid JSON list gets a syntax hint that does not echo the value', () => {
    const words = 'a list in JSON, such as [{"filter": …}]; or [[topic]] in the file'
    const environment = { ROBUSTMQ_TOPIC: 'a', ROBUSTMQ_TOPIC__FILTER: 'a', ROBUSTMQ_SECURITY__USERS: '["ann:hunter2"]' }
    assert.deepEqual(refused({ environment, settings: ['topic[0].filter=a', 'topics={}', 'topic=[{"filter": 5}]'] }), [
      'ROBUSTMQ_SECURITY__USERS: security.users = […]: expected a list of tables, each under [[security.users]]',
      `ROBUSTMQ_TOPIC: topic = "…": expected ${words}`,
      `ROBUSTMQ_TOPIC__FILTER: topic.filter = "…": expected topic as a whole, ${words}`,
      `--set: topic[0].filter = "…": expected topic as a whole, ${words}`,
      '--set: topics: there is no such key, did you mean topic?',
      '--set: topic[0].filter = 5: expected a quoted string: a topic filter: "+" and "#" alone in their level, "#" in the last',
    ])
  })

  it('a filter that duplicates an earlier table is rejected, since it would never apply', () => {
    assert.deepEqual(refused({ file: file('[[topic]]\nfilter = "a"\n[[topic]]\nfilter = "b"\n[[topic]]\nfilter = "a"') }), [
      'config.toml:6: topic[2].filter = "a": expected a filter that topic[0] does not have already',
    ])
  })

  it('table keys have the same value types as ordinary keys', () => {
    const retries = tables(
      'Retries.',
      {
        countMax: integer({ example: 3, min: 1, max: 9, text: 'How often.' }),
        pause: optional(duration({ example: '1s', min: '1ms', max: '1h', text: 'How long between two.' })),
      },
      { risk: 'none' },
    )
    const source = { kind: 'default' } as const
    const reading = readTables('retry', retries, [{ count_max: 2, pause: '5s' }, { count_max: 10 }], () => source)
    assert.deepEqual(reading.rows[0], { countMax: 2, pause: 5000 })
    assert.deepEqual(reading.problems.map(formatConfigError), ['default: retry[1].count_max = 10: expected an integer from 1 to 9'])
  })
})

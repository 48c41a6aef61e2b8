// SPDX-License-Identifier: Apache-2.0
// Changes of topic settings on a real metadata service: inheritance, effects, holds and undo.

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { must } from '#base/assert'
import { NEW_INSTALLATION } from '#base/compatibility/compatibility'
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import type { Effect } from '#contract/change/effect'
import type { Archive } from '#contract/client/pack-store'
import type { TopicEntry, TopicTable } from '#contract/client/topic-settings-client'
import { explainTopic, type TopicFacts } from '#contract/topic/explanation'
import { TopicEditor, TopicHolds, TopicSettings, topicSettingsRoutes } from '#messaging'
import { NodeHashing } from '#runtime'
import { PolicyHistory } from '../../../../src/messaging/settings/policy-history.ts'
import { KvTables } from '../../../../src/meta/service/kv/kv-table.ts'
import { eventually } from '../../../cluster/eventually.ts'
import { ManualClock } from '../../engine/engine-node.ts'
import { createMetaNode } from '../../meta/meta-node.ts'

const SILENT: Logger = { log() {}, scope: () => SILENT }
const DAY = 86_400_000
const PLANT = { filter: 'plant/#', archive: 'cold', max_age: '1825d' }
const COLD = { name: 'cold', maxAgeMs: Number.POSITIVE_INFINITY } as Archive

function configOf(topic: readonly TopicTable[], retention: object = {}): Config {
  const table = { topic, engine: { retention }, archive: [{ name: 'cold', type: 'directory', path: '/cold' }] }
  const outcome = loadConfig({ file: { name: 'config.toml', text: '', table } })
  assert.ok(outcome.kind === 'loaded')
  return outcome.config
}

async function setUp(context: TestContext, first: Config) {
  const { kv, topicSettings } = (await createMetaNode()).service.defaultTenant
  const clock = new ManualClock()
  const logged: string[] = []
  const logger: Logger = { log: (_level, message) => void logged.push(message), scope: () => logger }
  const startNode = async (config: Config) => {
    const meta = { topicSettings, tables: new KvTables(kv, clock, logger), compatibility: NEW_INSTALLATION }
    const ports = { clock, logger, hashing: new NodeHashing(1) }
    const facts = { isSet: () => false, isAgreed: () => true }
    const settings = new TopicSettings(config, {
      views: () => [],
      quota: () => undefined,
      stripes: () => 2,
      ...facts,
      ports,
      meta,
      archives: { all: () => [COLD] },
      partitionedTopics: () => [],
      apply() {},
    })
    const editor = new TopicEditor(meta, settings)
    const apply = async (name: string, entry?: TopicEntry) => ({ entry, effects: await editor.apply([{ name, entry }]) })
    context.after(() => settings.stop())
    await settings.start()
    return {
      settings,
      editor,
      holds: new TopicHolds(settings, editor),
      ids: () => settings.holds.map(({ id }) => id),
      days: (topic: string) => settings.resolver.age(topic, 'shared').value / DAY,
      set: (name: string, table?: TopicTable) => apply(name, table && { name, order: 0, table }),
      update: async (name: string, changes: TopicTable) => await apply(name, await editor.merged({ name, settings: changes })),
    }
  }
  const node = await startNode(first)
  await node.settings.record()
  return { ...node, kv, clock, logged, startNode }
}

describe('stored topic settings', () => {
  it("come before the file's, and each survives a change of the other", async (context) => {
    const { settings, set } = await setUp(context, configOf([{ filter: 'a', storage: 'memory' }]))
    const rows = () => settings.resolver.rows.map(({ filter, storage }) => `${filter} ${storage}`)
    await set('x', { filter: 'a', storage: 'segment' })
    assert.deepEqual(rows(), ['a segment', 'a memory'])
    settings.reload(configOf([{ filter: 'b', storage: 'rocksdb' }]))
    assert.deepEqual(rows(), ['a segment', 'b rocksdb'])
    await set('x')
    assert.deepEqual(rows(), ['b rocksdb'])
  })

  it('that this version cannot parse are ignored, and logged once', async (context) => {
    const { settings, kv, set, logged } = await setUp(context, configOf([]))
    await kv.put(Buffer.from('topic-settings/new'), Buffer.from(JSON.stringify({ version: 1, order: 0, table: { filter: 'a', zip: 7 } })))
    await set('x', { filter: 'b' })
    await set('y', { filter: 'c' })
    assert.deepEqual([settings.resolver.rows.length, logged.length], [2, 1])
    assert.deepEqual(settings.warnings(), [`topic settings 'new': zip: there is no such key`])
    await set('new')
    assert.deepEqual(settings.warnings(), [])
  })

  it('name the limit that acts before a larger max_bytes, and the entry that hides them', async (context) => {
    const { set } = await setUp(context, configOf([]))
    assert.match(
      (await set('a', { filter: 'a/#', max_bytes: '20GiB' })).effects[1]?.message ?? '',
      /engine.retention.max_bytes \(10GiB\) acts before/,
    )
    assert.match(
      (await set('b', { filter: 'a/b', max_qos: 1 })).effects[0]?.message ?? '',
      /max_qos .* is hidden by the topic settings 'a'/,
    )
  })
})

describe('an update', () => {
  it('keeps the other keys of every row that it overlaps, and follows later edits of the file', async (context) => {
    const { settings, update, days } = await setUp(context, configOf([{ filter: 'plant/raw', max_age: '1d' }, PLANT]))
    const { effects } = await update('plant', { filter: 'plant/#', schema: 'reading' })
    assert.deepEqual([effects, days('plant/1'), days('plant/raw')], [[], 1825, 1])
    settings.reload(configOf([{ ...PLANT, max_age: '3650d' }]))
    assert.deepEqual([days('plant/1'), settings.resolver.resolve('plant/1').own('schema')], [3650, 'reading'])
  })

  it('of one key of a group keeps the rest of the group', async (context) => {
    const { update } = await setUp(context, configOf([PLANT]))
    const { entry, effects } = await update('plant', { filter: 'plant/#', keepLocal: '1d' })
    assert.deepEqual([entry?.table, effects], [{ inherit: true, archive: 'cold', filter: 'plant/#', keepLocal: '1d' }, []])
  })

  it('comes before a stored entry with the same filter', async (context) => {
    const { settings, set, update, days } = await setUp(context, configOf([]))
    await set('archive', PLANT)
    await update('schema', { filter: 'plant/#', schema: 'reading' })
    assert.deepEqual([days('plant/1'), settings.resolver.resolve('plant/1').own('schema')], [1825, 'reading'])
  })

  it('that binds another schema names the replaced one', async (context) => {
    const { update } = await setUp(context, configOf([{ filter: 'plant/#', schema: 'reading' }]))
    const { effects } = await update('plant', { filter: 'plant/#', schema: 'alarm' })
    assert.deepEqual(
      effects.map(({ kind, message }) => [kind, message]),
      [['validation-ends', "topics 'plant/#': the schema 'alarm' replaces the schema 'reading'"]],
    )
  })

  it('loses no key to a concurrent one', async (context) => {
    const { editor } = await setUp(context, configOf([]))
    const patch = topicSettingsRoutes(editor).find(({ method }) => method === 'patch')
    const caller = { name: 'ann', role: 'admin', address: '', login: 'local' } as const
    const update = (settings: TopicTable) => patch?.handle({ params: { name: 'a' }, query: {}, body: { settings }, caller })
    await Promise.all([update({ filter: 'a', max_qos: 1 }), update({ filter: 'a', max_messages: 5 })])
    assert.deepEqual((await editor.list())[0]?.table, { inherit: true, filter: 'a', max_qos: 1, max_messages: 5 })
  })

  it('is refused if it could have no effect', async (context) => {
    const { update } = await setUp(context, configOf([PLANT]))
    await assert.rejects(update('p', { filter: 'plant/#', max_bytes: '1MiB' }), /max_bytes: with the inherited settings/)
    await assert.rejects(update('p', { filter: 'plant/#', max_age: null }), /comes from max_age of the \[\[topic\]\] table/)
    await assert.rejects(update('p', { filter: 'plant/#', max_aeg: null }), /no such key/)
  })

  it('does not copy a limit that is held back', async (context) => {
    const { set, update, days } = await setUp(context, configOf([{ filter: '#', max_age: '1d' }]))
    await set('plant', PLANT)
    await set('plant')
    await update('schema', { filter: 'plant/#', schema: 'reading' })
    assert.equal(days('plant/1'), 1825)
  })
})

describe('a side effect', () => {
  it('is reported, and waits however long nobody confirms it', async (context) => {
    const { settings, holds, set, days, clock, ids } = await setUp(context, configOf([PLANT]))
    const { effects } = await set('plant', { filter: 'plant/#', schema: 'reading' })
    assert.deepEqual(
      effects.map(({ message, isHeld }) => [message, isHeld]),
      [
        ["topics 'plant/#': messages no longer go to the archive 'cold'", true],
        [
          "topics 'plant/#': retention falls from 1825d to 7d, by engine.retention.max_age, except for unread messages; older messages are then deleted permanently",
          true,
        ],
      ],
    )
    await clock.pass(400 * DAY)
    await settings.record()
    assert.deepEqual([days('plant/1'), settings.resolver.archiveOf('plant/1')], [1825, 'cold'])
    await holds.confirmChange('topics-1')
    await eventually(() => assert.deepEqual([days('plant/1'), settings.resolver.archiveOf('plant/1'), ids()], [7, undefined, []]))
  })

  it('does not return a topic to the external store that it has left', async (context) => {
    const { settings, set, ids } = await setUp(context, configOf([]))
    await set('plant', { ...PLANT, storage: 'external' })
    await set('plant', { filter: 'plant/#', storage: 'segment' })
    assert.deepEqual([ids().length, settings.resolver.archiveOf('plant/1')], [1, undefined])
    await set('plant', { filter: 'plant/#', schema: 'reading' })
    assert.deepEqual([ids().length, settings.resolver.archiveOf('plant/1')], [1, undefined])
  })

  it('acts when it is confirmed, and never if it is undone', async (context) => {
    const { holds, editor, set, days, ids } = await setUp(context, configOf([]))
    await set('plant', PLANT)
    await set('plant')
    assert.deepEqual(await holds.undoChange('topics-1'), { kind: 'restored' })
    assert.deepEqual([(await editor.list())[0]?.table, ids()], [PLANT, []])
    await set('plant')
    assert.equal(await holds.confirmChange('topics-2'), true)
    assert.deepEqual([days('plant/1'), await holds.confirmChange('topics-2')], [7, false])
  })

  it('is not undone over a later change of the same entry', async (context) => {
    const { holds, set, update } = await setUp(context, configOf([PLANT]))
    await set('plant', { filter: 'plant/#' })
    await update('plant', { max_qos: 1 })
    await assert.rejects(holds.undoChange('topics-1'), { code: ERROR_CODES.conflict })
  })

  it('is not a limit that a request names, unless that hides a narrower row', async (context) => {
    const { set, days } = await setUp(context, configOf([PLANT]))
    await set('z', { filter: '#', max_age: '2d' })
    assert.deepEqual([days('other'), days('plant/1')], [2, 1825])
    await set('plant', { ...PLANT, filter: 'plant/1', max_age: '1d' })
    assert.deepEqual([days('plant/1'), days('plant/2')], [1, 1825])
  })

  it('of a restart with another file waits, also while it cannot be recorded', async (context) => {
    const { settings, kv, startNode } = await setUp(context, configOf([{ filter: 'a' }, PLANT], { max_age: '90d' }))
    await settings.stop()
    const outage = context.mock.method(kv, 'transaction', () => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'no leader')))
    const next = await startNode(configOf([{ filter: 'a' }]))
    await assert.rejects(next.settings.record())
    assert.deepEqual([next.days('plant/1'), next.days('other'), next.ids()], [1825, 90, []])

    outage.mock.restore()
    await next.settings.record()
    const table = '[[topic]]\nfilter = "plant/#"\nmax_age = "1825d"\narchive = "cold"'
    const lines = `[engine.retention]\nmax_age = "90d"\n\n# Insert after the [[topic]] table "a":\n\n${table}`
    assert.deepEqual(await next.holds.undoChange('topics-1'), { kind: 'edit-file', lines })
    next.settings.reload(configOf([{ filter: 'a' }, PLANT], { max_age: '90d' }))
    await eventually(() => assert.deepEqual(next.ids(), []))
  })

  it('that 0.4.0 stored with a deadline outlasts it', async (context) => {
    const { settings, kv, clock, set, startNode } = await setUp(context, configOf([PLANT]))
    await set('plant', { filter: 'plant/#' })
    await settings.stop()
    const history = new PolicyHistory(new KvTables(kv, clock, SILENT), new NodeHashing(1))
    await history.watch(() => {})
    const state = must(history.state, 'the change is recorded')
    assert.ok(await history.replace(state, { ...state, holds: state.holds.map((hold) => ({ ...hold, untilMs: hold.changedMs + DAY })) }))
    await clock.pass(2 * DAY)
    const next = await startNode(configOf([PLANT]))
    await next.settings.record()
    assert.deepEqual([next.days('plant/1'), next.ids()], [1825, ['topics-1']])
  })

  it('of each of many deletions waits in a few holds', async (context) => {
    const { set, days, ids } = await setUp(context, configOf([]))
    const names = Array.from({ length: 20 }, (_, at) => `t${at}`)
    for (const name of names) await set(name, { ...PLANT, filter: name })
    for (const name of names) await set(name)
    assert.deepEqual([new Set(names.map(days)), ids().length], [new Set([1825]), 8])
  })

  it('waits with more tables than fit one value, whose pages go with the hold', async (context) => {
    const tables = Array.from({ length: 8000 }, (_, at) => ({ ...PLANT, filter: `plant/${at}/#` }))
    const { settings, kv, startNode } = await setUp(context, configOf(tables))
    await settings.stop()
    const next = await startNode(configOf([]))
    await next.settings.record()
    assert.deepEqual([next.days('plant/7999/a'), next.ids()], [1825, ['topics-1']])
    await next.holds.confirmChange('topics-1')
    const { items } = await kv.range({ gte: Buffer.from('table/topic-policy/'), lt: Buffer.from('table/topic-policy0'), keysOnly: true })
    assert.equal(items.length, 3)
  })
})

describe('unread messages', () => {
  const FOR_EVER = Number.POSITIVE_INFINITY
  const DELETED = "topics 'a/#': the default limits and low disk space delete unread messages, by"
  const lossesOf = ({ effects }: { readonly effects: readonly Effect[] }) =>
    effects.filter(({ kind }) => kind === 'data-loss').map(({ message, isHeld = false }) => [message, isHeld])
  const unreadOf = ({ resolver }: TopicSettings, topic: string) => [
    resolver.keepsUnread(topic),
    resolver.unreadAge(topic, 'shared').value / DAY,
  ]

  it('are kept by default, and the stored policy does not say so', async (context) => {
    const { settings } = await setUp(context, configOf([], { unread: 'keep' }))
    assert.deepEqual(unreadOf(settings, 'a'), [true, FOR_EVER])
    assert.equal('unread' in settings.version.file.defaults, false)
  })

  it('go at the default age as soon as the operator asks for it', async (context) => {
    const { settings, set, ids } = await setUp(context, configOf([]))
    assert.deepEqual(lossesOf(await set('a', { filter: 'a/#', unread: 'delete' })), [
      [`${DELETED} unread of the topic settings 'a'`, false],
    ])
    assert.deepEqual(
      [unreadOf(settings, 'a/1'), unreadOf(settings, 'b')],
      [
        [false, 7],
        [true, FOR_EVER],
      ],
    )

    settings.reload(configOf([], { unread: 'delete' }))
    await settings.record()
    assert.deepEqual([unreadOf(settings, 'b'), ids()], [[false, 7], []])
  })

  it('stay until a change that deletes them as a side effect is confirmed', async (context) => {
    const { settings, set, holds } = await setUp(context, configOf([], { unread: 'delete' }))
    assert.deepEqual(lossesOf(await set('a', { filter: 'a/#', unread: 'keep' })), [])

    assert.deepEqual(lossesOf(await set('a')), [[`${DELETED} engine.retention.unread`, true]])
    assert.deepEqual(unreadOf(settings, 'a/1'), [true, FOR_EVER])
    await holds.confirmChange('topics-1')
    assert.deepEqual(unreadOf(settings, 'a/1'), [false, 7])
  })

  it('are newly limited by an own max_age or max_bytes above the default', async (context) => {
    const { settings, set, update } = await setUp(context, configOf([{ filter: '#', model: 'independent' }]))
    assert.deepEqual(lossesOf(await update('a', { filter: 'a/#', max_age: '30d', max_bytes: '20GiB' })), [
      [
        "topics 'a/#': for unread messages, retention falls from unlimited to 30d, by max_age of the topic settings 'a'; older messages are deleted now, permanently",
        false,
      ],
      [
        "topics 'a/#': for unread messages, the size of each topic falls from unlimited to 20GiB, by max_bytes of the topic settings 'a'; the oldest messages beyond it are deleted now, permanently",
        false,
      ],
    ])
    assert.deepEqual(unreadOf(settings, 'a/1'), [true, 30])
    assert.deepEqual(lossesOf(await update('b', { filter: 'b/#', max_age: 'never' })), [])
    assert.deepEqual(lossesOf(await set('a', { filter: 'a/#', model: 'independent', max_age: '60d', max_bytes: '20GiB' })), [])
  })

  it('keep their age while a max_age that reaches them as a side effect is held', async (context) => {
    const { settings, set, holds } = await setUp(context, configOf([{ filter: '#', max_age: '30d' }]))
    await set('a', { filter: 'a/#' })
    await holds.confirmChange('topics-1')

    assert.deepEqual(lossesOf(await set('a')), [
      [
        "topics 'a/#': for unread messages, retention falls from unlimited to 30d, by max_age of the [[topic]] table '#'; older messages are then deleted permanently",
        true,
      ],
    ])
    assert.deepEqual(unreadOf(settings, 'a/1'), [true, FOR_EVER])
    await holds.confirmChange('topics-2')
    assert.deepEqual(unreadOf(settings, 'a/1'), [true, 30])
  })

  it('are exempt from lower default limits, and the preview says so', async (context) => {
    for (const [unread, ending] of [
      ['keep', ', except for unread messages'],
      ['delete', ''],
    ]) {
      const { settings, logged } = await setUp(context, configOf([], { unread }))
      settings.reload(configOf([], { unread, max_age: '1d', max_bytes: '1GiB' }))
      await settings.record()
      assert.deepEqual(logged, [
        `topics '#': the size of the shared logs falls from 10GiB to 1GiB, by engine.retention.max_bytes${ending}; the oldest messages beyond it are deleted now, permanently`,
        `topics '#': retention falls from 7d to 1d, by engine.retention.max_age${ending}; older messages are deleted now, permanently`,
      ])
    }
  })

  it('are explained with the limits that spare them', async (context) => {
    const rows = [
      { filter: 'ring', unread: 'delete' },
      { filter: 'own', model: 'independent', max_age: '30d' },
    ]
    const { settings } = await setUp(context, configOf(rows))
    const explain = (topic: string, partitions?: TopicFacts['partitions']) => {
      const { settings: lines, limits } = explainTopic(settings.resolver, topic, { partitions, isCluster: false, isForcedDurable: false })
      const { value, source } = must(
        lines.find(({ name }) => name === 'unread'),
        'unread is listed',
      )
      return [
        `${value} by ${source}`,
        ...limits.filter(({ name }) => !name.includes('archived')).map(({ name, removes }) => `${name}: ${removes}`),
      ]
    }
    const kafka = { name: '', retentionBytes: FOR_EVER, expires: true, replicas: undefined }
    const [kept, deleted] = ['keep by engine.retention.unread', "delete by unread of the [[topic]] table 'ring'"]

    assert.deepEqual(explain('a'), [
      kept,
      'age: consumed-messages',
      'size of the shared logs: consumed-messages',
      'free disk space: consumed-messages',
    ])
    assert.deepEqual(explain('own'), [kept, 'age: messages', 'size: consumed-messages', 'free disk space: consumed-messages'])
    assert.deepEqual(explain('ring'), [deleted, 'age: messages', 'size of the shared logs: messages', 'free disk space: messages'])
    assert.deepEqual(explain('a', kafka), [kept, 'age: consumed-messages'])
    assert.deepEqual(explain('a', { ...kafka, retentionMs: DAY }), [kept, 'age: messages'])
    assert.deepEqual(explain('ring', kafka), [deleted, 'age: messages', 'free disk space: messages'])
  })
})

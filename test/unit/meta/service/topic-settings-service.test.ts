// SPDX-License-Identifier: Apache-2.0
// Topic settings stored in the cluster: validation, ordering and change notification.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { TOPIC_ENTRIES_MAX, type TopicEntry, type TopicSettingsClient } from '#contract/client/topic-settings-client'
import { TopicSettingsService } from '../../../../src/meta/service/topic-settings-service.ts'
import { eventually } from '../../../cluster/eventually.ts'
import { createMetaNode, SILENT, StoppedClock } from '../meta-node.ts'

const entry = (name: string, filter: string, order = 0): TopicEntry => ({ name, order, table: { filter, max_age: '1h' } })
const names = (entries: readonly TopicEntry[]): string => entries.map(({ name }) => name).join(' ')
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

async function set(settings: TopicSettingsClient, next: TopicEntry): Promise<void> {
  const entries = await settings.list()
  const previous = entries.find(({ name }) => name === next.name)
  settings.check(next, entries)
  assert.equal(await settings.replace([{ name: next.name, previous, entry: next }]), true)
}

/** The text of the refusal. */
async function refusal(settings: TopicSettingsClient, wrong: TopicEntry): Promise<string> {
  try {
    await set(settings, wrong)
  } catch (error) {
    assert.ok(isPlatformError(error, ERROR_CODES.configInvalid))
    return error.message
  }
  return 'none'
}

describe('topic settings', () => {
  it('are listed by order, then by name, and replaced and removed by name', async () => {
    const { topicSettings } = (await createMetaNode()).service.defaultTenant
    for (const each of [entry('c', 'c'), entry('b', 'b', 1), entry('a', 'a'), entry('z', 'z', -5)]) await set(topicSettings, each)
    assert.equal(names(await topicSettings.list()), 'z a c b')
    await set(topicSettings, entry('z', 'z', 9))
    assert.equal(names(await topicSettings.list()), 'a c b z')
    assert.deepEqual((await topicSettings.list()).at(-1), entry('z', 'z', 9))
    assert.equal(await topicSettings.replace([{ name: 'a', previous: entry('a', 'a') }]), true)
    assert.equal(await topicSettings.replace([{ name: 'a', previous: entry('a', 'a') }]), false)
    assert.equal(await topicSettings.replace([{ name: 'z', previous: entry('z', 'z', -5) }]), false)
    assert.equal(names(await topicSettings.list()), 'c b z')
  })

  it('that are invalid get the same error as in a configuration file, and are not stored', async () => {
    const { topicSettings } = (await createMetaNode()).service.defaultTenant
    const storage = await refusal(topicSettings, { name: 'x', order: 0, table: { filter: 'a', storage: 'tape' } })
    assert.equal(storage, `topic settings 'x': storage = "tape": expected one of "rocksdb", "segment", "memory", "external"`)
    assert.match(await refusal(topicSettings, { name: 'x', order: 0, table: {} }), /filter is missing: expected a topic filter/)
    assert.match(await refusal(topicSettings, { ...entry('x', 'a'), order: 1.5 }), /order = 1.5: expected an integer/)
    assert.match(await refusal(topicSettings, entry('a name', 'a')), /expected a name of 1 to 128 letters/)
    assert.deepEqual(await topicSettings.list(), [])
  })

  it("that duplicate another entry's filter are rejected, but that entry can be replaced", async () => {
    const { topicSettings } = (await createMetaNode()).service.defaultTenant
    await set(topicSettings, entry('first', 'a/#'))
    assert.match(await refusal(topicSettings, entry('second', 'a/#')), /expected a filter that 'first' does not have already/)
    await set(topicSettings, entry('first', 'a/#', 3))
    assert.equal(names(await topicSettings.list()), 'first')
  })

  it('are bounded in number', async () => {
    const { topicSettings } = (await createMetaNode()).service.defaultTenant
    for (let count = 0; count < TOPIC_ENTRIES_MAX; count += 100) {
      await Promise.all(
        Array.from({ length: 100 }, (_, at) =>
          topicSettings.replace([{ name: `e${count + at}`, entry: entry(`e${count + at}`, `t/${count + at}`) }]),
        ),
      )
    }
    assert.equal((await topicSettings.list()).length, TOPIC_ENTRIES_MAX)
    await assert.rejects(set(topicSettings, entry('more', 'more')), { code: ERROR_CODES.quotaExceeded })
    await set(topicSettings, entry('e7', 'seven'))
  })

  it('a watcher gets all settings immediately, and each change before its writer gets a reply', async () => {
    const { topicSettings } = (await createMetaNode()).service.defaultTenant
    await set(topicSettings, entry('a', 'a'))
    const notified: string[] = []
    await topicSettings.watch((entries) => notified.push(names(entries)))
    assert.deepEqual(notified, ['a'])
    await set(topicSettings, entry('b', 'b'))
    assert.equal(notified.at(-1), 'a b')
    await topicSettings.replace([{ name: 'a', previous: entry('a', 'a') }])
    assert.equal(notified.at(-1), 'b')
    topicSettings.stop()
  })

  it("all watchers are notified of another node's changes until the service stops", async () => {
    const node = await createMetaNode()
    const { topicSettings, kv } = node.service.defaultTenant
    const notified: string[] = []
    let received = (): void => undefined
    const others: string[] = []
    await Promise.all([
      topicSettings.watch((entries) => others.push(names(entries))),
      topicSettings.watch((entries) => {
        notified.push(names(entries))
        received()
      }),
    ])
    notified.splice(0)
    const watcher = new Promise<void>((resolve) => {
      received = resolve
    })
    const put = (name: string) => {
      const value = Buffer.from(JSON.stringify({ version: 1, order: 0, table: { filter: name } }))
      return kv.put(Buffer.from(`topic-settings/${name}`), value)
    }
    await put('elsewhere')
    await watcher
    assert.equal(notified.at(-1), 'elsewhere')
    topicSettings.stop()
    await put('late')
    await node.idle()
    await settled()
    assert.deepEqual(notified, ['elsewhere'])
    assert.equal(others.at(-1), 'elsewhere')
  })

  it("a watcher gets another node's change although the first read of it fails", async (context) => {
    const { kv } = (await createMetaNode()).service
    const clock = new StoppedClock()
    const settings = new TopicSettingsService(kv, clock, SILENT)
    context.after(() => settings.stop())
    const notified: string[] = []
    await settings.watch((entries) => notified.push(names(entries)))
    context.mock.method(kv, 'range', () => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'no leader')), { times: 1 })

    await kv.put(Buffer.from('topic-settings/a'), Buffer.from(JSON.stringify({ version: 1, order: 0, table: { filter: 'a' } })))
    await eventually(() => assert.equal(clock.timers.length, 1))
    clock.timers[0]?.fire()

    await eventually(() => assert.deepEqual(notified, ['', 'a']))
  })

  it('of a later version are left out', async () => {
    const { topicSettings, kv } = (await createMetaNode()).service.defaultTenant
    await kv.put(Buffer.from('topic-settings/new'), Buffer.from(JSON.stringify({ version: 2 })))
    await kv.put(Buffer.from('topic-settings/none'), Buffer.from('{'))
    await set(topicSettings, entry('a', 'a'))
    assert.equal(names(await topicSettings.list()), 'a')
  })
})

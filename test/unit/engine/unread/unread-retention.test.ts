// SPDX-License-Identifier: Apache-2.0
// The default limits delete history around the records that durable readers are owed.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId } from '#contract/client/engine-client'
import type { RetentionHoldSource } from '#contract/client/retention-holds'
import type { PolicyRow, TopicDefaults } from '#contract/topic/policy-inputs'
import { resolverOf } from '../../contract/topic/resolvers.ts'
import { EngineNode, type SampleRecord } from '../engine-node.ts'

const LOGS = { rocksdb: 0, segment: 2 }
const HOUR_MS = 3_600_000
const READER = { kind: 'session', name: 'reader', release: [] } as const
const LIMITS = { age: { maxAge: 2 * HOUR_MS }, size: { maxBytes: 1 } }

class Installation {
  node!: EngineNode
  readonly #log: LogId
  readonly #defaults: Partial<TopicDefaults>
  readonly #rows: readonly PolicyRow[]
  /** The position of the reader of 'owed/#'. */
  next = 0
  source: RetentionHoldSource = async (sink) => sink.owe(READER, 'owed/#', new Map([[this.#log, this.next]]))

  constructor(log: LogId, defaults: Partial<TopicDefaults>, rows: readonly PolicyRow[] = []) {
    this.#log = log
    this.#defaults = defaults
    this.#rows = rows
  }

  /** Restarts a running node. */
  async start(): Promise<this> {
    this.node = await (this.node?.restart() ??
      EngineNode.start({ tailBytes: 0, retention: { maxAgeMs: 0, maxBytes: 0, intervalMs: HOUR_MS } }))
    this.node.engine.defaultTenant.setTopics(resolverOf(this.#rows, this.#defaults))
    this.node.engine.defaultTenant.setHoldSource((sink) => this.source(sink))
    return this
  }

  /** Each chunk has three positions. */
  async fill(count: number, owed: Partial<SampleRecord> = {}): Promise<void> {
    for (let at = 0; at < count; at++) {
      const history = { topic: 'history', payload: 'h'.repeat(500) }
      await this.node.write(this.#log, [history, { topic: 'owed/a', payload: `${at}`, ...owed }, { topic: 'owed/b' }])
      await this.node.flush()
    }
  }

  /** What is left of each topic after that time. */
  async countsAfter(hours: number): Promise<number[]> {
    for (let hour = 0; hour < hours; hour++) {
      await this.node.clock.pass(HOUR_MS)
      await this.node.flush()
    }
    assert.deepEqual(this.node.crashes, [])
    return await Promise.all(['history', 'owed/a', 'owed/b'].map(async (topic) => (await this.node.readAll(this.#log, [topic])).length))
  }
}

for (const [storage, log] of Object.entries(LOGS))
  for (const [name, limit] of Object.entries(LIMITS))
    describe(`the default ${name} limit of a ${storage} stripe`, () => {
      const filled = async (rows: readonly PolicyRow[] = [], defaults: Partial<TopicDefaults> = {}): Promise<Installation> => {
        const installation = await new Installation(log, { ...limit, ...defaults }, rows).start()
        await installation.fill(10)
        return installation
      }

      it('deletes history, and owed records only once they are read, also across restarts', async () => {
        const installation = await filled()
        installation.next = 6
        assert.deepEqual(await installation.countsAfter(3), [0, 8, 8])
        const { node } = await installation.start()
        if (storage === 'segment') assert.equal(node.group(log).entries.length > 0 && node.engine.defaultTenant.extent(log).first, 6)
        const { from, lost, removed } = await node.engine.defaultTenant.read({ log, from: 6, filters: ['owed/#'], bytesMax: 1 << 20 })
        assert.deepEqual([from, lost, removed], [6, undefined, undefined], 'the reader is told of no loss')
        const payloads = (await node.readAll(log, ['owed/a'])).map(({ payload }) => payload)
        assert.deepEqual(payloads, ['2', '3', '4', '5', '6', '7', '8', '9'])
        installation.next = 21
        assert.deepEqual(await installation.countsAfter(1), [0, 3, 3])
        installation.source = async () => {}
        assert.deepEqual(await installation.countsAfter(1), [0, 0, 0])
        assert.deepEqual([node.engine.defaultTenant.extent(log), node.kv.count(log, 'r')], [{ first: 30, end: 30 }, 0])
      })

      it('deletes nothing while the readers are unknown', async () => {
        const installation = await filled()
        const { source } = installation
        installation.source = () => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'no leader'))
        assert.deepEqual(await installation.countsAfter(3), [10, 10, 10])
        installation.source = source
        assert.deepEqual(await installation.countsAfter(1), [0, 10, 10])
      })

      it("yields to a topic's own max_age, and to unread = delete", async () => {
        const installation = await filled([
          { filter: 'owed/a', maxAge: 5 * HOUR_MS },
          { filter: 'owed/b', unread: 'delete' },
        ])
        assert.deepEqual(await installation.countsAfter(3), [0, 10, 0])
        assert.deepEqual(await installation.countsAfter(3), [0, 0, 0])
      })

      it('needs no survey where every topic has unread = delete', async () => {
        const installation = await filled([], { unread: 'delete' })
        installation.source = () => assert.fail('nobody is surveyed')
        assert.deepEqual(await installation.countsAfter(3), [0, 0, 0])
      })

      it('deletes what only a clean session wants, what has expired, and what a reader would skip', async () => {
        const installation = await new Installation(log, limit).start()
        await installation.fill(10, { expiryMs: installation.node.clock.nowMs + 1_000 })
        installation.source = async (sink) => {
          sink.offline('#', new Map())
          sink.owe(READER, 'owed/a', new Map())
          sink.owe({ ...READER, maxAgeMs: 4 * HOUR_MS }, 'owed/b', new Map())
        }
        assert.deepEqual(await installation.countsAfter(3), [0, 0, 10])
        assert.deepEqual(await installation.countsAfter(2), [0, 0, 0])
      })

      it('keeps an unacknowledged record, but not the other topics of its chunk', async () => {
        const installation = await filled()
        installation.source = async (sink) => sink.oweRecord(log, 13)
        assert.deepEqual(await installation.countsAfter(3), [0, 1, 0])
      })
    })

for (const [storage, log] of Object.entries(LOGS))
  it(`a backlog in a ${storage} stripe neither displaces long-lived topics nor is displaced by them`, async () => {
    const installation = await new Installation(log, { maxAge: 2 * HOUR_MS, maxBytes: 8_000 }, [
      { filter: 'history', maxAge: 99 * HOUR_MS },
    ]).start()
    await installation.fill(10, { payload: 'o'.repeat(5_000) })
    assert.deepEqual(await installation.countsAfter(4), [10, 10, 10])
    await installation.fill(30)
    const [history = 0, ...owed] = await installation.countsAfter(12)
    assert.ok(history > 5 && history < 16, `${history} long-lived messages are left`)
    assert.deepEqual(owed, [40, 40])
  })

// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { ReadRequest } from '#contract/client/engine-client'
import { KV_LIMITS, type KvClient, type KvSpan } from '#contract/client/kv-client'
import { LogProgress } from '../../../../src/connector/run/log-progress.ts'
import { BirthStore } from '../../../../src/connector/run/sparkplug/birth-store.ts'
import { BirthTracker, type BirthTrackerDeps } from '../../../../src/connector/run/sparkplug/birth-tracker.ts'
import { HandClock } from '../../hand-clock.ts'
import { birthOf } from '../../schema/sparkplug-fixture.ts'
import { MemoryLogs } from '../../search/search-fixture.ts'

const topic = 'spBv1.0/g/DDATA/n/d'

/** Logs with retention, and the metadata that successive owners of a connector share. */
class Cluster extends MemoryLogs {
  override encoding = 'hex' as const
  id = 'first'
  first = 0
  coveredFromMs = 0
  retention = 'log'
  putsLeft = Number.POSITIVE_INFINITY
  readonly stored = new Map<string, Buffer>()
  readonly kv = {
    put: async (key: Buffer, value: Buffer) => {
      assert.ok(value.length <= KV_LIMITS.valueBytesMax && this.putsLeft-- > 0)
      this.stored.set(String(key), value)
    },
    delete: async (key: Buffer) => this.stored.delete(String(key)),
    range: async ({ gte, lt }: KvSpan) => {
      const keys = [...this.stored.keys()].filter((key) => key >= String(gte) && key < String(lt)).sort()
      return { items: keys.slice(0, 2).map((key) => ({ key: Buffer.from(key), value: this.stored.get(key) })), more: keys.length > 2 }
    },
  } as unknown as KvClient
  #nowMs = 0

  override async read(request: ReadRequest) {
    const page = await super.read({ ...request, from: Math.max(this.first, request.from) })
    return this.retention === 'log' ? page : { ...page, from: request.from, removed: page.from - request.from }
  }

  /** Stores a data message, after a birth if one is given. */
  publish(birth?: Buffer, log = 0) {
    if (birth !== undefined) this.add(log, 'spBv1.0/g/DBIRTH/n/d', ++this.#nowMs, birth.toString('hex'))
    this.add(log, topic, ++this.#nowMs, '')
    return { topic, origin: new LogProgress(log, 0), position: this.extent(log).end - 1, timeMs: this.#nowMs, publisher: 0 }
  }

  expire(): void {
    this.first = this.extent(0).end
  }

  /** Runs a new owner, and returns the first metric's name for each message. */
  async namesOf(...messages: ReturnType<Cluster['publish']>[]): Promise<unknown[]> {
    const logger = { log() {} } as unknown as BirthTrackerDeps['logger']
    const deps = { ports: { clock: new HandClock() }, logger, store: this, kv: this.kv, publisher: 1, mayWrite: () => true }
    const tracker = new BirthTracker('c', [topic], {
      ...deps,
      isBirthCovered: (_, timeMs) => timeMs >= this.coveredFromMs,
      frame: { cluster: this.id },
    })
    const names = []
    for (const message of messages) names.push(JSON.parse((await tracker.definitionsAt(message)) ?? '[]')[0]?.[0])
    await tracker.stop()
    return names
  }
}

it('each message gets the birth before it, also from a later owner after the births have expired', async () => {
  const cluster = new Cluster()
  const births = [undefined, ...[...'aababab'].map((name) => birthOf(name)), Buffer.from('corrupt')]
  const messages = births.map((birth) => cluster.publish(birth))
  const expected = [undefined, ...'aababab', undefined]
  assert.deepEqual(await cluster.namesOf(...messages), expected)
  cluster.expire()
  assert.deepEqual(await cluster.namesOf(...messages), expected)
  await new BirthStore(cluster.kv, 1).clear()
  assert.equal(cluster.stored.size, 0)
})

it('a birth applies to other sessions only if all births have been stored since', async () => {
  const cluster = new Cluster()
  const early = cluster.publish(birthOf('a'))
  cluster.coveredFromMs = early.timeMs
  const late = cluster.publish(birthOf('a'))
  const messages = [early, { ...early, publisher: 7 }, { ...late, publisher: 7 }]
  assert.deepEqual(await cluster.namesOf(...messages), ['a', undefined, 'a'])
  cluster.expire()
  assert.deepEqual(await cluster.namesOf(...messages), ['a', undefined, 'a'])
})

it('a birth applies after its device has moved to another log', async () => {
  const cluster = new Cluster()
  const messages = [cluster.publish(birthOf('a'), 1), cluster.publish(), cluster.publish(birthOf('b'))]
  assert.deepEqual(await cluster.namesOf(...messages), ['a', 'a', 'b'])
})

for (const retention of ['log', 'topic'])
  it(`a birth that ${retention} retention removed unread does not leave the previous aliases in force`, async () => {
    const cluster = new Cluster()
    cluster.retention = retention
    await cluster.namesOf(cluster.publish(birthOf('a')))
    cluster.publish(birthOf('b'))
    cluster.expire()
    assert.deepEqual(await cluster.namesOf(cluster.publish(), cluster.publish(birthOf('c'))), [undefined, 'c'])
  })

it('a large birth survives a save that is interrupted', async () => {
  const cluster = new Cluster()
  const message = cluster.publish(birthOf('a', 'ä'.repeat(200_000)))
  for (const puts of [2, Number.POSITIVE_INFINITY]) {
    cluster.putsLeft = puts
    assert.deepEqual(await cluster.namesOf(message), ['a'])
  }
  cluster.expire()
  assert.deepEqual(await cluster.namesOf(cluster.publish()), ['a'])
})

it('a restore that assigns positions again does not hide new births', async () => {
  const cluster = new Cluster()
  await cluster.namesOf(cluster.publish(birthOf('a')), cluster.publish(birthOf('b')))
  cluster.records.length = 0
  cluster.id = 'restored'
  assert.deepEqual(await cluster.namesOf(cluster.publish(), cluster.publish(birthOf('c'))), ['b', 'c'])
})

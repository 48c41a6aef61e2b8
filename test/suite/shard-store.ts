// SPDX-License-Identifier: Apache-2.0
// What every backend of the ShardStore port must do. Run on each storage type and model of the engine, and on a model that has nothing to do with the engine.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { AppendOutcome, LogId, ReadResult, StorageModel, StorageType, TailSink } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE, RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { ShardStore } from '#messaging'

export interface ShardStoreFixture {
  /** The current store. */
  readonly store: ShardStore
  /** Completes all pending appends and requests. */
  settle(): Promise<void>
  /** Lets time pass, by the clock that append times are taken from. */
  pass(ms: number): Promise<void>
  /** Ends the store as a crash would, and opens what it has left; resolves when it serves. */
  restart(): Promise<void>
}

export interface ShardStoreTraits {
  readonly storage: StorageType
  /** The storage model of the log that the tests write to. */
  readonly model: StorageModel
  /** Whether acknowledged records survive a restart. */
  readonly survives: boolean
}

interface Seen {
  readonly position: number
  readonly topic: string
  readonly payload: string
}

interface Sample {
  readonly topic: string
  readonly payload?: string
  readonly publisher?: number
  /** The QoS 2 sequence; none by default. */
  readonly sequence?: number
  /** The record's key; none by default. */
  readonly key?: string
}

const NO_HEADERS = Buffer.alloc(0)
/** One shard; wildcard readers see it beside others of its log. */
const SHARD = 'shard/one'

export function shardStoreSuite(name: string, traits: ShardStoreTraits, create: () => Promise<ShardStoreFixture>): void {
  const scenario = (title: string, run: (harness: Harness) => Promise<void>): void => {
    it(title, async () => run(new Harness(await create(), traits)))
  }
  describe(`ShardStore: ${name}`, () => {
    appending(scenario)
    reading(scenario)
    readingByKey(scenario)
    following(scenario)
    remembering(scenario)
    if (traits.survives) surviving(scenario)
  })
}

type Scenario = (title: string, run: (harness: Harness) => Promise<void>) => void

/** A store with a shard to write to. */
class Harness {
  readonly log: LogId
  readonly traits: ShardStoreTraits
  readonly #fixture: ShardStoreFixture

  constructor(fixture: ShardStoreFixture, traits: ShardStoreTraits) {
    this.#fixture = fixture
    this.traits = traits
    this.log = fixture.store.logOf(traits.storage, SHARD, traits.model)
  }

  get store(): ShardStore {
    return this.#fixture.store
  }

  settle = (): Promise<void> => this.#fixture.settle()
  pass = (ms: number): Promise<void> => this.#fixture.pass(ms)
  restart = (): Promise<void> => this.#fixture.restart()

  /** Appends one batch and waits for its outcome, which comes once, and not before the call has returned. */
  async append(...samples: readonly Sample[]): Promise<AppendOutcome> {
    const outcomes: AppendOutcome[] = []
    this.store.append(this.log, batchOf(samples), (outcome) => outcomes.push(outcome))
    assert.equal(outcomes.length, 0, 'nothing is answered before append has returned')
    await this.settle()
    assert.equal(outcomes.length, 1, 'an append is answered once')
    return outcomes[0] as AppendOutcome
  }

  async write(...topics: readonly string[]): Promise<void> {
    assert.equal((await this.append(...topics.map((topic) => ({ topic, payload: topic })))).kind, 'appended')
  }

  read(filters: readonly string[], from = 0, bytesMax = 1 << 20): Promise<readonly Seen[]> {
    return this.#pages(from, (next) => this.store.read({ log: this.log, from: next, filters, bytesMax }))
  }

  /** Reads the records of SHARD by key. */
  readKey(key: string, from = 0, bytesMax = 1 << 20): Promise<readonly Seen[]> {
    return this.#pages(from, (next) => this.store.readKey({ log: this.log, topic: SHARD, key: Buffer.from(key), from: next, bytesMax }))
  }

  /** Reads page by page, to the end. */
  async #pages(from: number, page: (next: number) => Promise<ReadResult>): Promise<readonly Seen[]> {
    const seen: Seen[] = []
    for (let next = from; ; ) {
      const result = await page(next)
      seen.push(...recordsOf(result.batches))
      assert.ok(result.next > next || result.atEnd, 'every read gets on')
      next = result.next
      if (result.atEnd) return seen
    }
  }
}

const positions = (seen: readonly Seen[]): readonly number[] => seen.map(({ position }) => position)

function appending(scenario: Scenario): void {
  scenario('a shard is in one log, always the same, of the storage type and model that were asked for', async ({ store, log, traits }) => {
    const { storage, model } = traits
    assert.equal(store.logOf(storage, SHARD, model), log)
    assert.deepEqual(store.describe(log), { id: log, storage, model, ...(model === 'independent' && { topic: SHARD }) })
    assert.ok(store.logs().every((description, index) => description.id === index && store.describe(index) === description))
    assert.equal(store.describe(store.logs().length), undefined)
  })

  scenario('records get dense positions in the order of their appends', async (harness) => {
    const { first, end } = harness.store.extent(harness.log)
    assert.equal(first, end)
    const outcomes = [await harness.append({ topic: SHARD }, { topic: 'shard/two' }), await harness.append({ topic: SHARD })]
    assert.deepEqual(outcomes, [
      { kind: 'appended', basePosition: end },
      { kind: 'appended', basePosition: end + 2 },
    ])
    assert.equal(harness.store.extent(harness.log).end, end + 3)
    assert.deepEqual(positions(await harness.read(['#'])), [end, end + 1, end + 2])
  })

  scenario('pipelined appends keep their order', async (harness) => {
    const bases: number[] = []
    for (let at = 0; at < 5; at++)
      harness.store.append(harness.log, batchOf([{ topic: SHARD, payload: String(at) }]), (outcome) => {
        if (outcome.kind === 'appended') bases.push(outcome.basePosition)
      })
    await harness.settle()
    assert.deepEqual(bases, [0, 1, 2, 3, 4])
    assert.deepEqual(
      (await harness.read([SHARD])).map(({ payload }) => payload),
      ['0', '1', '2', '3', '4'],
    )
  })
}

function reading(scenario: Scenario): void {
  scenario('a read returns what matches any of the filters, in order, each record once', async (harness) => {
    await harness.write('a', 'a/b', 'b', '$own')
    await harness.write('a/b', 'c', 'a')
    assert.deepEqual(positions(await harness.read(['a'])), [0, 6])
    assert.deepEqual(positions(await harness.read(['a/#'])), [0, 1, 4, 6])
    assert.deepEqual(positions(await harness.read(['+', 'a', 'a/b'])), [0, 1, 2, 4, 5, 6])
    assert.deepEqual(positions(await harness.read(['#'])), [0, 1, 2, 4, 5, 6], 'a wildcard leaves out names that begin with $')
    assert.deepEqual(positions(await harness.read(['$own'])), [3])
    assert.deepEqual(await harness.read(['nobody']), [])
  })

  scenario('a read with a small limit returns at least one record, and paging returns all', async (harness) => {
    for (let at = 0; at < 30; at++) await harness.write(`t/${at % 7}`, `t/${at % 3}`, 'other')
    const whole = await harness.read(['t/+'])
    assert.equal(whole.length, 60)
    assert.deepEqual(await harness.read(['t/+'], 0, 1), whole)
    assert.deepEqual(
      await harness.read(['t/+'], 45, 1),
      whole.filter(({ position }) => position >= 45),
    )
  })

  scenario('a read reports the end of the log, and one beyond it resumes at the end', async (harness) => {
    await harness.write('a', 'b')
    const atEnd = await harness.store.read({ log: harness.log, from: 2, filters: ['#'], bytesMax: 1 })
    assert.deepEqual({ next: atEnd.next, atEnd: atEnd.atEnd, from: atEnd.from, batches: atEnd.batches.length }, END_AT_TWO)
    const beyond = await harness.store.read({ log: harness.log, from: 99, filters: ['#'], bytesMax: 1 })
    assert.equal(beyond.next, 2)
    assert.equal(beyond.atEnd, true)
  })

  scenario('fetch returns the records at the positions, whatever their topics, without those that are not there', async (harness) => {
    await harness.write('a', 'b', 'c')
    await harness.write('d', 'e')
    const fetched = recordsOf(await harness.store.fetch(harness.log, [0, 2, 4, 99]))
    assert.deepEqual(
      fetched.map(({ position, topic }) => `${position} ${topic}`),
      ['0 a', '2 c', '4 e'],
    )
  })

  scenario('timestamp lookup misses no record appended at or after that time', async (harness) => {
    for (let at = 0; at < 5; at++) {
      await harness.write('a')
      await harness.pass(1000)
    }
    const times = new Map<number, number>()
    for (const batch of (await harness.store.read({ log: harness.log, from: 0, filters: ['#'], bytesMax: 1 << 20 })).batches)
      for (const { position } of recordsOf([batch])) times.set(position, batch.appendTimeMs)
    for (const [position, timeMs] of times) {
      const found = await harness.store.positionAt(harness.log, timeMs)
      assert.ok(found <= position && found >= position - 1, `${found} for record ${position}`)
    }
    assert.equal(await harness.store.positionAt(harness.log, Number.MAX_SAFE_INTEGER), 5)
  })
}

const END_AT_TWO = { next: 2, atEnd: true, from: 2, batches: 0 }

function readingByKey(scenario: Scenario): void {
  scenario('a read by key returns the records of one shard that have it, in order, each once, page by page', async (harness) => {
    await harness.append(
      { topic: SHARD, key: 'k', payload: '0' },
      { topic: SHARD, payload: '1' },
      { topic: SHARD, key: 'kk', payload: '2' },
    )
    await harness.append(
      { topic: 'other', key: 'k', payload: '3' },
      { topic: SHARD, key: 'k', payload: '4' },
      { topic: SHARD, key: '', payload: '5' },
    )
    for (let at = 6; at < 30; at++) await harness.append({ topic: SHARD, key: at % 3 === 0 ? 'k' : 'l', payload: String(at) })
    const wanted = [0, 4, 6, 9, 12, 15, 18, 21, 24, 27]
    assert.deepEqual(positions(await harness.readKey('k')), wanted)
    assert.deepEqual(positions(await harness.readKey('k', 10, 1)), [12, 15, 18, 21, 24, 27])
    assert.deepEqual(positions(await harness.readKey('')), [5])
    assert.deepEqual(positions(await harness.readKey('nothing')), [])
    if (!harness.traits.survives) return
    await harness.restart()
    assert.deepEqual(positions(await harness.readKey('k', 0, 1)), wanted, 'after a crash too')
  })
}

function following(scenario: Scenario): void {
  scenario('a registered filter gets every record from its start position in order, and none once fully deregistered', async (harness) => {
    const sink = new RecordingSink()
    harness.store.attach(sink)
    await harness.write('a/1')
    await harness.store.register('a/+')
    const [started] = (await harness.store.register('a/+')).filter(({ log }) => log === harness.log)
    // The filter would not match the topic of a dedicated log. Only this suite writes other topics to such a log.
    assert.equal(started?.position, harness.traits.model === 'shared' ? 1 : undefined)
    await harness.write('a/1', 'b')
    await harness.write('c')
    harness.store.deregister('a/+')
    await harness.write('a/2')
    harness.store.deregister('a/+')
    await harness.write('a/3')
    assert.deepEqual(
      sink.of(harness.log).filter(({ topic }) => topic.startsWith('a/')),
      [
        { position: 1, topic: 'a/1', payload: 'a/1' },
        { position: 4, topic: 'a/2', payload: 'a/2' },
      ],
    )
  })

  scenario('a record is delivered and readable before its append is acknowledged', async (harness) => {
    const order: string[] = []
    harness.store.attach({ onCommitted: () => order.push('handed on') })
    await harness.store.register('#')
    harness.store.append(harness.log, batchOf([{ topic: 'a' }]), () => order.push(`answered at ${harness.store.extent(harness.log).end}`))
    await harness.settle()
    assert.deepEqual(order, ['handed on', 'answered at 1'])
  })
}

function remembering(scenario: Scenario): void {
  const once: Sample = { topic: 'a', payload: 'once', publisher: 7, sequence: 11 }

  scenario('Q4: a sequence of a publisher is appended once, until it is released', async (harness) => {
    assert.equal((await harness.append(once)).kind, 'appended')
    assert.equal((await harness.append(once, { ...once, sequence: 12 })).kind, 'appended')
    assert.equal((await harness.append({ ...once, publisher: 8 })).kind, 'appended')
    assert.equal((await harness.read(['a'])).length, 3)
    assert.deepEqual(await harness.store.unreleased(7), [
      { sequence: 11, log: harness.log },
      { sequence: 12, log: harness.log },
    ])
    assert.equal(await finished(harness, harness.store.release(7, 11, undefined)), true)
    assert.equal(await finished(harness, harness.store.release(7, 11, harness.log)), false)
    await harness.append(once)
    assert.equal((await harness.read(['a'])).length, 4)
  })

  scenario("forgetting one publisher's sequences keeps those of others", async (harness) => {
    await harness.append(once, { ...once, sequence: 12 }, { ...once, publisher: 8 })
    await finished(harness, harness.store.forget([7, 9]))
    assert.deepEqual(await harness.store.unreleased(7), [])
    assert.deepEqual(await harness.store.unreleased(8), [{ sequence: 11, log: harness.log }])
  })
}

function surviving(scenario: Scenario): void {
  scenario('R8: acknowledged records survive a crash with their order, timestamps and sequences', async (harness) => {
    await harness.write('a', 'b')
    await harness.append({ topic: 'a', publisher: 7, sequence: 11 })
    const before = await harness.read(['#'])
    await harness.restart()
    assert.deepEqual(await harness.read(['#']), before)
    assert.equal(harness.store.extent(harness.log).end, 3)
    assert.deepEqual(await harness.store.unreleased(7), [{ sequence: 11, log: harness.log }])
    assert.deepEqual(await harness.append({ topic: 'a' }), { kind: 'appended', basePosition: 3 })
  })
}

async function finished<Result>(harness: Harness, work: Promise<Result>): Promise<Result> {
  await harness.settle()
  return await work
}

class RecordingSink implements TailSink {
  readonly #seen: { readonly log: LogId; readonly record: Seen }[] = []

  onCommitted(log: LogId, batch: RecordBatch): void {
    for (const record of recordsOf([batch])) this.#seen.push({ log, record })
  }

  of(log: LogId): readonly Seen[] {
    return this.#seen.filter((seen) => seen.log === log).map(({ record }) => record)
  }
}

function batchOf(samples: readonly Sample[]): RecordBatch {
  const builder = new RecordBatchBuilder(64)
  for (const { topic, payload = 'x', publisher = 1, sequence = -1, key } of samples) {
    const bytes = Buffer.from(payload)
    const attributes = (sequence < 0 ? 1 : 2 | ATTRIBUTE.sequence) | (key === undefined ? 0 : ATTRIBUTE.key)
    const recordKey = Buffer.from(key ?? '')
    const delta = builder.recordCount
    builder.append(builder.topic(topic), attributes, publisher, 0, sequence, NO_HEADERS, bytes, 0, bytes.length, delta, recordKey)
  }
  return builder.build()
}

/** Validates each batch as if it were read from disk. */
function recordsOf(batches: readonly RecordBatch[]): readonly Seen[] {
  const seen: Seen[] = []
  const cursor = new RecordCursor()
  for (const batch of batches) {
    const parsed = RecordBatch.parse(batch.bytes)
    cursor.reset(parsed)
    while (cursor.next()) {
      const payload = parsed.bytes.toString('utf8', cursor.payloadStart, cursor.end)
      seen.push({ position: cursor.position, topic: parsed.topics[cursor.topic] as string, payload })
    }
  }
  return seen
}

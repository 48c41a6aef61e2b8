// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { stringifyValue } from '#base/value/json'
import type { Coverage, FoundMessage, InvalidQuery, MessageQuery, SeriesQuery } from '#contract/client/search-client'
import { Searches } from '#search'
import { SeriesMerger } from '../../../src/cli/admin/series-merger.ts'
import { READ_GRACE_MS } from '../../../src/search/scan.ts'
import { PAYLOAD_BYTES_MAX } from '../../../src/search/search-evaluator.ts'
import { IDLE_MS, JOB_MS_MAX } from '../../../src/search/search-worker.ts'
import { REQUESTS_MAX } from '../../../src/search/searches.ts'
import { TOPICS_MAX } from '../../../src/search/series.ts'
import { depth } from '../../depth.ts'
import { Seeded } from '../../fuzz/seeded.ts'
import { HandClock } from '../hand-clock.ts'
import { LocalThreads, MemoryLogs } from './search-fixture.ts'

const BUDGET_MS = 3000
const ALL = { fromMs: 0, toMs: 1_000_000, fromOffset: 0, isNewestFirst: false }
const COMMON = { filter: '#', range: ALL, where: undefined, after: undefined, isAbandoned: () => false }
const never = (): Promise<never> => new Promise(() => {})

/** A manual clock on which yielding to other work completes automatically. */
class YieldingClock extends HandClock {
  override after(delayMs: number, fire: () => void): { cancel(): void } {
    if (delayMs > 0) return super.after(delayMs, fire)
    const immediate = setImmediate(fire)
    return { cancel: () => clearImmediate(immediate) }
  }
}

function accepted<T extends Coverage>(outcome: T | InvalidQuery): T {
  assert.ok(!('mistakeIn' in outcome), stringifyValue(outcome))
  return outcome
}

function open(bytes = Number.POSITIVE_INFINITY) {
  const [clock, logs, threads] = [new YieldingClock(), new MemoryLogs(), new LocalThreads()]
  const budget = { timeMs: BUDGET_MS, bytes }
  const searches = new Searches(
    { clock, threads },
    logs,
    { properties: () => ({}), schemas: () => assert.fail('nothing is decoded'), isBirthCovered: () => false, quota: undefined },
    {
      part: { ...budget, allowsPartial: true },
      whole: { ...budget, allowsPartial: false },
    },
  )
  const tryFind = (asked: Partial<MessageQuery> = {}) => searches.find({ ...COMMON, limit: 1000, payloadBytesMax: 65_536, ...asked })
  const trySeries = (asked: Partial<SeriesQuery> = {}) =>
    searches.series({ ...COMMON, value: undefined, aggregate: 'count', everyMs: 100_000, isByTopic: false, takesParts: false, ...asked })
  const find = async (asked?: Partial<MessageQuery>) => accepted(await tryFind(asked))
  const series = async (asked?: Partial<SeriesQuery>) => accepted(await trySeries(asked))
  const fill = (count: number, payload = '{"n":1}'): void => {
    for (let at = 0; at < count; at++) logs.add(0, 't', at, payload)
  }
  return { clock, logs, threads, searches, tryFind, trySeries, find, series, fill }
}

/** Three logs with stretches of other topics, large payloads, equal times, and payloads that are no JSON. */
function fillAtRandom(logs: MemoryLogs, random: Seeded): void {
  for (let timeMs = 0, stretch = 0; stretch < 12; stretch++) {
    const [place, padding] = [stretch % 3 === 1 ? 'other' : 'plant', random.pick([0, 0, 3000])]
    for (let left = random.below(500); left > 0; left--) {
      const log = random.below(3)
      timeMs += random.pick([0, 0, 7, 40])
      const payload = random.below(10) === 0 ? 'text' : JSON.stringify({ n: random.below(100), padding: 'x'.repeat(padding) })
      logs.add(log, `${place}/${log}/${random.below(2)}`, timeMs, payload)
    }
  }
}

const numberIn = (payload: string): number | undefined => (payload === 'text' ? undefined : JSON.parse(payload).n)
const placeOf = ({ log, offset }: { readonly log: number; readonly offset: number }): string => `${log}-${offset}`

describe('a search for messages', () => {
  for (let seed = 1; seed <= depth(4, 12); seed++) {
    const [isNewestFirst, isCut] = [seed % 2 === 0, seed % 4 >= 2]
    it(`finds and counts each message once over all its pages (seed ${seed})`, async () => {
      const random = new Seeded(seed)
      const { logs, find } = open(isCut ? 1 : undefined)
      fillAtRandom(logs, random)
      if (seed > 6) logs.earlyMs = 9000
      const range = { fromMs: random.below(5000), toMs: 15_000 + random.below(20_000), fromOffset: random.below(50), isNewestFirst }
      const [least, limit] = random.pick([
        [97, 5],
        [60, 70],
        [0, 1000],
      ] as const)
      const looked = logs.records
        .flat()
        .filter(
          ({ topic, timeMs, offset }) =>
            topic.startsWith('plant') && timeMs >= range.fromMs && timeMs < range.toMs && offset >= range.fromOffset,
        )

      const found: FoundMessage[] = []
      let [scanned, skipped, cuts] = [0, 0, 0]
      let after: string | undefined
      do {
        // The range of a later request does not count.
        const page = await find({
          filter: 'plant/#',
          range: after === undefined ? range : ALL,
          where: `payload.n >= ${least}`,
          limit,
          after,
        })
        assert.ok(page.messages.length <= limit)
        found.push(...page.messages)
        scanned += page.scanned
        skipped += page.skipped
        cuts += Number(page.cutShort !== undefined)
        after = page.next
      } while (after !== undefined)

      if (isNewestFirst) found.reverse()
      assert.ok(found.length > 0)
      assert.deepEqual(
        found.toSorted((a, b) => a.log - b.log).map(placeOf),
        looked.filter(({ payload }) => (numberIn(payload) ?? -1) >= least).map(placeOf),
      )
      assert.deepEqual([scanned, skipped], [looked.length, looked.filter(({ payload }) => payload === 'text').length])
      assert.equal(cuts > 0, isCut)
      const times = found.map(({ storedMs }) => storedMs)
      if (!isCut)
        assert.deepEqual(
          times,
          times.toSorted((a, b) => a - b),
        )
    })
  }

  it('reads only the end of a long log for the newest messages', async () => {
    const { logs, find, fill } = open()
    fill(20_000)
    const { messages } = await find({ range: { ...ALL, isNewestFirst: true }, limit: 2 })
    assert.deepEqual([messages.map(({ offset }) => offset), logs.reads], [[19_999, 19_998], 1])
  })

  it('ends a page of large messages early, gives their beginning, and does not parse the largest', async () => {
    const { logs, find, fill } = open()
    fill(40, JSON.stringify({ n: 1, padding: 'x'.repeat(100_000) }))
    logs.add(0, 't', 50, JSON.stringify({ n: 1, padding: 'x'.repeat(PAYLOAD_BYTES_MAX) }))
    const first = await find({ where: 'payload.n == 1' })
    assert.deepEqual([first.messages.length, first.messages[0]?.payload.length, first.messages[0]?.payloadBytes], [32, 65_536, 100_020])
    const second = await find({ where: 'payload.n == 1', after: first.next })
    assert.deepEqual([second.messages.length, second.skipped, second.next], [8, 1, undefined])
    assert.equal((await find({ where: 'topic == "t"', after: first.next })).messages.length, 9)
  })
})

describe('a series', () => {
  for (const aggregate of ['count', 'sum', 'avg', 'min', 'max'] as const) {
    it(`has the ${aggregate} of each interval and topic, whole or put together from parts`, async () => {
      const [whole, cut] = [open(), open(1)]
      for (const { logs } of [whole, cut]) fillAtRandom(logs, new Seeded(5))
      const range = { ...ALL, fromMs: 1234, toMs: 23_456 }
      const asked = { filter: 'plant/#', range, where: 'payload.n > 9', value: 'payload.n', aggregate, everyMs: 5000, isByTopic: true }
      const values = new Map<string, number[]>()
      for (const { topic, timeMs, payload } of whole.logs.records.flat()) {
        const [key, n = 0] = [`${timeMs - (timeMs % 5000)} ${topic}`, numberIn(payload)]
        if (topic.startsWith('plant') && timeMs >= range.fromMs && timeMs < range.toMs && n > 9)
          values.set(key, [...(values.get(key) ?? []), n])
      }
      const expected = [...values].map(([key, all]) => {
        const sum = all.reduce((a, b) => a + b)
        const results = { count: all.length, sum, avg: sum / all.length, min: Math.min(...all), max: Math.max(...all) }
        return `${key} ${results[aggregate].toFixed(6)}`
      })

      for (const { series } of [whole, cut]) {
        const parts = new SeriesMerger()
        let after: string | undefined
        do {
          const { points, next } = await series({ ...asked, takesParts: true, after })
          parts.add(
            points.map(({ timeMs, topic = '', value, count }) => ({ time: String(timeMs), topic, value, count })),
            aggregate,
          )
          after = next
        } while (after !== undefined)
        const rows = parts.rows
          .filter(({ count }) => count > 0)
          .map(({ time, topic, value }) => `${time} ${topic} ${Number(value).toFixed(6)}`)
        assert.deepEqual(rows.sort(), expected.sort())
      }
      await assert.rejects(cut.series(asked), { code: ERROR_CODES.tooLarge, message: /not complete.*partial=true/ })
    })
  }

  it('counts 0 in an empty interval, and has no average there', async () => {
    const { logs, series } = open()
    logs.add(0, 't', 2500, '4')
    const asked = { range: { ...ALL, toMs: 4000 }, everyMs: undefined }
    assert.deepEqual(
      (await series(asked)).points.map(({ value }) => value),
      [0, 0, 1, 0],
    )
    assert.deepEqual((await series({ ...asked, value: 'payload', aggregate: 'avg' })).points, [
      { timeMs: 2000, topic: undefined, value: 4, count: 1 },
    ])
  })

  it('is refused with too many intervals, rows or topics', async () => {
    const { logs, series, trySeries } = open()
    assert.match(JSON.stringify(await trySeries({ everyMs: 10 })), /"every".*take 1s or more/)
    for (let at = 0; at < TOPICS_MAX; at++) logs.add(0, `t/${at}`, at, '1')
    assert.equal((await series({ isByTopic: true })).points.length, 10 * TOPICS_MAX)
    await assert.rejects(series({ isByTopic: true, everyMs: 1000 }), /at most 50000 rows/)
    logs.add(0, 'one more', 1000, '1')
    await assert.rejects(series({ isByTopic: true }), /at most 200 topics/)
  })
})

describe('a request', () => {
  it('ends when its time is used up, and says so', async () => {
    const { clock, logs, find, fill } = open()
    fill(1000)
    logs.beforeRead = () => clock.pass(BUDGET_MS / 2)
    const { scanned, cutShort } = await find()
    assert.deepEqual([scanned, cutShort], [600, 'a request reads for at most 3 s'])
  })

  it('returns partial results while an archive is down, and continues once it is back', async () => {
    const { logs, find, series, fill } = open()
    fill(500)
    logs.beforeRead = ({ from }) => {
      if (from < 200) throw new PlatformError(ERROR_CODES.notReady, 'the archive does not answer')
    }
    const down = { code: ERROR_CODES.notReady, message: /try again later: the archive does not answer/ }
    const first = await find({ range: { ...ALL, isNewestFirst: true } })
    assert.equal(first.messages.length, 256)
    assert.match(first.cutShort ?? '', down.message)
    await assert.rejects(find({ after: first.next }), down)
    await assert.rejects(series(), down)
    logs.beforeRead = () => {}
    assert.equal((await find({ after: first.next })).messages.length, 244)
  })

  it('times out a hanging read, and never skips corruption', async () => {
    const { clock, logs, find, fill } = open()
    fill(500)
    logs.beforeRead = () => {
      clock.pass(BUDGET_MS + READ_GRACE_MS)
      return never()
    }
    await assert.rejects(find(), { code: ERROR_CODES.notReady, message: /takes too long/ })
    logs.beforeRead = ({ from }) => {
      if (from > 0) throw new PlatformError(ERROR_CODES.dataDamaged, 'a pack is missing')
    }
    await assert.rejects(find(), { code: ERROR_CODES.dataDamaged })
  })

  it('reads no more when its caller has gone', async () => {
    const { logs, series, fill } = open()
    fill(3000)
    await assert.rejects(series({ isAbandoned: () => logs.reads === 2 }), /was aborted/)
    assert.equal(logs.reads, 2)
  })

  it('is refused while too many are running', async () => {
    const { find, fill } = open()
    fill(1)
    const running = Array.from({ length: REQUESTS_MAX }, () => find())
    await assert.rejects(find(), { code: ERROR_CODES.quotaExceeded })
    await Promise.all(running)
    await find()
  })

  it('names the invalid part of a query', async () => {
    const { tryFind, trySeries } = open()
    const outcomes = [await tryFind({ where: 'temp >' }), await trySeries({ value: 'temp' }), await tryFind({ after: '0-1' })]
    assert.deepEqual(
      outcomes.map((outcome) => 'mistakeIn' in outcome && outcome.mistakeIn),
      ['where', 'value', 'after'],
    )
  })
})

describe('the thread of searches', () => {
  it('starts at the first use, and ends when it is idle or the node stops', async () => {
    const { clock, threads, searches, find, fill } = open()
    fill(1)
    await searches.start()
    assert.equal(threads.started, 0)
    await find()
    clock.pass(IDLE_MS - 1)
    await find()
    clock.pass(IDLE_MS - 1)
    assert.deepEqual([threads.started, threads.ended], [1, 0])
    clock.pass(1)
    assert.equal(threads.ended, 1)
    await find()
    await searches.stop()
    assert.deepEqual([threads.started, threads.ended, clock.timerCount], [2, 2, 0])
  })

  it('may take longer to start than a job may run', async () => {
    const { clock, threads, find, fill } = open()
    fill(5)
    threads.beforeJob = async () => {
      threads.beforeJob = async () => {}
      await turn()
      clock.pass(JOB_MS_MAX)
      await turn()
    }
    await find()
    assert.deepEqual([threads.started, threads.ended], [1, 0])
  })

  for (const failure of ['dies', 'overruns']) {
    it(`fails only the offending request when it ${failure}`, async () => {
      const { clock, threads, find, fill } = open()
      fill(700)
      threads.beforeJob = async ({ kind, criteria }) => {
        if (kind === 'check' || criteria.where !== 'false') return
        await turn()
        if (failure === 'dies') throw new Error('the thread has ended')
        clock.pass(JOB_MS_MAX)
        await never()
      }
      const [before, faulty, behind] = [find({ limit: 5 }), find({ where: 'false' }), find({ where: 'true', limit: 5 })]
      await assert.rejects(faulty, failure === 'dies' ? /has ended/ : /make them simpler/)
      assert.deepEqual([(await before).messages.length, (await behind).messages.length], [5, 5])
      assert.deepEqual([threads.started, threads.ended], [2, 1])
    })
  }
})

it('filters and series are exact on 64-bit integers, also after a byte order mark', async () => {
  const { logs, series } = open()
  for (const n of ['9007199254740992', '9007199254740993', '2.0']) logs.add(0, 't', 1, `\ufeff{"n":${n}}`)
  for (const [aggregate, value] of [
    ['min', 2],
    ['max', 9_007_199_254_740_993n],
    ['sum', 9_007_199_254_740_995n],
  ] as const)
    assert.equal((await series({ where: 'payload.n != 9007199254740992', value: 'payload.n', aggregate })).points[0]?.value, value)
})

it("a time range is searched while the archive of the log's other topics is down", async () => {
  const { logs, find, fill } = open()
  fill(3000)
  logs.beforeRead = ({ filters }) => {
    if (filters.includes('#')) throw new PlatformError(ERROR_CODES.notReady, 'the archive is down')
  }
  for (const isNewestFirst of [false, true]) {
    const { messages } = await find({ filter: 't', range: { ...ALL, fromMs: 500, toMs: 503, isNewestFirst } })
    assert.deepEqual(messages.map(({ offset }) => offset).sort(), [500, 501, 502])
  }
})

it('a log that has never responded is not taken for an empty one', async () => {
  const { logs, find } = open()
  logs.add(1, 't', 1, '{}')
  Object.assign(logs, { confirm: async () => new Map([[1, { kind: 'stale', first: 0, end: 1 }]]) })
  assert.equal((await find()).messages.length, 1)
  Object.assign(logs, { confirm: async () => new Map([[0, { kind: 'unknown' }]]) })
  await assert.rejects(find(), { code: ERROR_CODES.notReady })
})

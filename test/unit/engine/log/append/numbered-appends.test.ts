// SPDX-License-Identifier: Apache-2.0
// Deduplication of the numbered batches that cluster nodes send to a log's leader.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { RecordBatch } from '#contract/record/record-batch'
import type { Entry } from '#raft'
import type { AppendNumber, NumberedOutcome } from '../../../../../src/engine/log/append/append-number.ts'
import type { Stripe } from '../../../../../src/engine/log/stripe.ts'
import { batchOf, FakeMeta, ManualClock, recordsOf, type SampleRecord, settled } from '../../engine-node.ts'
import { ManualGroup } from '../../manual-group.ts'
import { ModelKv } from '../../model-kv.ts'
import { standaloneStripe } from '../standalone-stripe.ts'

class Log {
  readonly kv: ModelKv
  readonly clock = new ManualClock()
  readonly meta = new FakeMeta()
  readonly stripe: Stripe
  readonly group: ManualGroup
  readonly #storage: 'rocksdb' | 'segment'

  constructor(storage: 'rocksdb' | 'segment', kv = new ModelKv(), entries: readonly Entry[] = []) {
    this.#storage = storage
    this.kv = kv
    this.stripe = standaloneStripe({ storage, kv, clock: this.clock, meta: this.meta, tailBytes: 0 })
    this.group = new ManualGroup(this.stripe.machine, entries)
    this.stripe.connect(this.group, this.group)
  }

  async start(): Promise<this> {
    await this.group.start()
    return this
  }

  /** Restarts as after a process crash. */
  restart(): Promise<Log> {
    return new Log(this.#storage, this.kv.fork(), this.group.entries).start()
  }

  send(number: Partial<AppendNumber> & { readonly number: number }, batch: RecordBatch): { outcome?: NumberedOutcome } {
    const answer: { outcome?: NumberedOutcome } = {}
    this.stripe.appendNumbered({ node: 2, boot: 1, lowest: number.number, ...number }, batch, (outcome) => {
      assert.equal(answer.outcome, undefined, 'an append is answered once')
      answer.outcome = outcome
    })
    assert.equal(answer.outcome, undefined, 'an append is answered after it has returned')
    return answer
  }

  async payloads(): Promise<readonly string[]> {
    await this.clock.pass(50)
    const { batches } = await this.stripe.machine.catchUp.read({ from: 0, filters: ['#'], bytesMax: 1 << 20 })
    return recordsOf(batches).map(({ payload }) => payload)
  }
}

const one = (payload: string, more: Partial<SampleRecord> = {}): RecordBatch => batchOf([{ topic: 'a', payload, ...more }])
const appended = (basePosition: number): NumberedOutcome => ({ kind: 'appended', basePosition })
const refused = (reason: 'notLeader' | 'outOfOrder' | 'fenced'): NumberedOutcome => ({ kind: 'refused', reason })

for (const storage of ['rocksdb', 'segment'] as const) {
  describe(`numbered appends to a log of type ${storage}`, () => {
    test("a duplicate batch is stored once and gets the original's reply: in flight, committed and after a restart", async () => {
      const log = await new Log(storage).start()
      const first = log.send({ number: 1 }, one('first'))
      const again = log.send({ number: 1 }, one('first'))
      const other = log.send({ node: 3, number: 1 }, one('other'))
      await settled()
      assert.deepEqual([first.outcome, again.outcome], [undefined, undefined])
      await log.group.commit()
      assert.deepEqual([first.outcome, again.outcome, other.outcome], [appended(0), appended(0), appended(1)])
      const later = log.send({ number: 1 }, one('first'))
      await settled()
      assert.deepEqual(later.outcome, appended(0))
      assert.deepEqual(await log.payloads(), ['first', 'other'])
      // Recover once from the store, and once from the log alone.
      for (const next of [await log.restart(), await new Log(storage, undefined, log.group.entries).start()]) {
        const known = next.send({ number: 1 }, one('first'))
        const following = next.send({ number: 2 }, one('second'))
        await next.group.commit()
        assert.deepEqual([known.outcome, following.outcome], [appended(0), appended(2)])
        assert.deepEqual(await next.payloads(), ['first', 'other', 'second'])
      }
    })

    test("only the next or the writer's lowest pending number is accepted, and a new writer incarnation fences the old one", async () => {
      const log = await new Log(storage).start()
      const outcomes = async (...sent: readonly { outcome?: NumberedOutcome }[]) => {
        await log.group.commit()
        await settled()
        return sent.map(({ outcome }) => outcome)
      }
      assert.deepEqual(await outcomes(log.send({ number: 2, lowest: 1 }, one('x'))), [refused('outOfOrder')])
      assert.deepEqual(await outcomes(log.send({ number: 1 }, one('1')), log.send({ number: 2, lowest: 1 }, one('2'))), [
        appended(0),
        appended(1),
      ])
      assert.deepEqual(await outcomes(log.send({ number: 4, lowest: 3 }, one('x'))), [refused('outOfOrder')])
      // The writer abandoned batch 3.
      assert.deepEqual(await outcomes(log.send({ number: 4, lowest: 4 }, one('4'))), [appended(2)])
      assert.deepEqual(await outcomes(log.send({ number: 3, lowest: 3 }, one('x'))), [refused('outOfOrder')])
      const nextIncarnation = log.send({ boot: 2, number: 1 }, one('new'))
      assert.deepEqual(await outcomes(nextIncarnation, log.send({ boot: 1, number: 5 }, one('x'))), [appended(3), refused('fenced')])
      assert.deepEqual(await outcomes(log.send({ boot: 1, number: 4 }, one('4'))), [refused('fenced')])
      for (let number = 2; number <= 12; number++) await outcomes(log.send({ boot: 2, number }, one(`new ${number}`)))
      assert.deepEqual(await outcomes(log.send({ boot: 2, number: 5 }, one('new 5')), log.send({ boot: 2, number: 4 }, one('x'))), [
        appended(7),
        refused('outOfOrder'),
      ])
      assert.equal((await log.payloads()).includes('x'), false)
    })

    test('a fence rejects earlier boot epochs once applied, also behind an in-flight batch and after a restart', async () => {
      const log = await new Log(storage).start()
      const fenced = log.stripe.fence([{ node: 2, boot: 2 }])
      const before = log.send({ number: 1 }, one('before'))
      await log.group.commit(1)
      await fenced
      const behind = log.send({ number: 2, lowest: 1 }, one('x'))
      await log.group.commit()
      assert.deepEqual([before.outcome, behind.outcome], [appended(0), refused('fenced')])
      await log.stripe.fence([{ node: 2, boot: 2 }])
      await log.stripe.machine.persist()

      const restarted = await log.restart()
      const sent = [restarted.send({ number: 2 }, one('x')), restarted.send({ boot: 2, number: 3 }, one('next life'))]
      await restarted.group.commit()
      assert.deepEqual([sent[0]?.outcome, sent[1]?.outcome], [refused('fenced'), appended(1)])
      assert.deepEqual(await restarted.payloads(), ['before', 'next life'])
    })

    test('a leader with unapplied commits does not treat a message as a duplicate, since its sequence may have been released', async () => {
      const log = await new Log(storage).start()
      const message = { qos: 2, publisher: 7, sequence: 5 }
      log.send({ number: 1 }, one('first', message))
      await log.group.commit()
      // The leader's followers have applied the release.
      const released = log.stripe.release(7, 5)
      await settled()
      log.group.progress = { commit: 3, applied: 2 }
      const early = log.send({ number: 2 }, one('second', message))
      await settled()
      assert.deepEqual(early.outcome, refused('notLeader'))
      await log.group.commit()
      assert.equal(await released, true)
      log.group.progress = { commit: 9, applied: 3 }
      const again = log.send({ number: 2 }, one('second', message))
      await log.group.commit()
      assert.deepEqual(again.outcome, appended(1))
      assert.deepEqual(await log.payloads(), ['first', 'second'])
    })

    test('a batch consisting only of duplicates still consumes its number, also for the next leader', async () => {
      const log = await new Log(storage).start()
      const message = { qos: 2, publisher: 7, sequence: 5 }
      const original = log.send({ node: 3, number: 1 }, one('original', message))
      const repeated = log.send({ number: 1 }, one('repeated', message))
      const following = log.send({ number: 2, lowest: 1 }, one('following'))
      await log.group.commit()
      assert.deepEqual([original.outcome, repeated.outcome, following.outcome], [appended(0), appended(0), appended(1)])
      const next = await log.restart()
      const again = [next.send({ number: 1 }, one('repeated', message)), next.send({ number: 2, lowest: 1 }, one('following'))]
      await settled()
      assert.deepEqual(
        again.map(({ outcome }) => outcome),
        [appended(0), appended(1)],
      )
      assert.deepEqual(await next.payloads(), ['original', 'following'])
    })

    test('Q1: a duplicate batch is answered when its retained values are in the metadata', async () => {
      const log = await new Log(storage).start()
      const release = log.meta.hold()
      const first = log.send({ number: 1 }, one('kept', { retain: true }))
      await log.group.commit()
      const again = log.send({ number: 1 }, one('kept', { retain: true }))
      await settled()
      assert.deepEqual([first.outcome, again.outcome], [undefined, undefined])
      release()
      await settled()
      assert.deepEqual([first.outcome, again.outcome], [appended(0), appended(0)])
    })

    test('a batch that is sent again after a change of leader leaves its first entry as it was', async () => {
      const log = await new Log(storage).start()
      const proposed: Buffer[] = []
      const { propose } = log.group
      log.group.propose = (data, waiter) => {
        proposed.push(data)
        propose.call(log.group, data, waiter)
      }
      const batch = one('message')
      const lost = log.send({ number: 1 }, batch)
      const before = Buffer.from(proposed[0] as Buffer)
      await log.group.lose()
      assert.deepEqual(lost.outcome, { kind: 'unknown' })
      log.clock.nowMs += 1000
      const again = log.send({ number: 1 }, batch)
      await log.group.commit()
      assert.deepEqual(again.outcome, appended(0))
      assert.deepEqual(proposed[0], before)
      assert.notDeepEqual(proposed[1], before)
    })

    test('a batch appended only in a later term is void, and readers skip it', async () => {
      const log = await new Log(storage).start()
      await log.send({ number: 1 }, one('before'))
      await log.group.commit()
      const late = log.send({ number: 2 }, one('late', { qos: 2, publisher: 7, sequence: 5 }))
      // The proposal waited for capacity until the same replica was leader again.
      log.group.machine.onFollower?.()
      log.group.term++
      log.group.machine.onLeader?.(log.group.term)
      const timely = log.send({ number: 2 }, one('timely'))
      await log.group.commit()
      assert.deepEqual([late.outcome, timely.outcome], [refused('notLeader'), appended(1)])
      assert.deepEqual(await log.payloads(), ['before', 'timely'])
      assert.equal(log.stripe.machine.tables.sequences.size, 0)
      assert.deepEqual(await (await log.restart()).payloads(), ['before', 'timely'])
    })
  })
}

test('a follower rejects appends, and so does a leader that learns it was deposed', async () => {
  const log = new Log('rocksdb')
  const early = log.send({ number: 1 }, one('x'))
  await log.start()
  log.group.refusal = new PlatformError(ERROR_CODES.notLeader, 'another replica leads')
  const late = log.send({ number: 1 }, one('x'))
  await settled()
  assert.deepEqual([early.outcome, late.outcome], [refused('notLeader'), refused('notLeader')])
  log.group.refusal = undefined
  log.group.machine.onFollower?.()
  const deposed = log.send({ number: 1 }, one('x'))
  await settled()
  assert.deepEqual(deposed.outcome, refused('notLeader'))
})

test("a new leader with a slow clock continues from the last record's timestamp", async () => {
  const log = await new Log('rocksdb').start()
  log.send({ number: 1 }, one('first'))
  await log.group.commit()
  await log.clock.pass(50)
  const next = new Log('rocksdb', log.kv.fork(), log.group.entries)
  next.clock.nowMs = 10
  await next.start()
  next.send({ number: 2 }, one('second'))
  await next.group.commit()
  const { batches } = await next.stripe.machine.catchUp.read({ from: 0, filters: ['#'], bytesMax: 1 << 20 })
  const [first, second] = batches.map(({ appendTimeMs }) => appendTimeMs)
  assert.ok(first !== undefined && second !== undefined && first <= second, `${first} ${second}`)
})

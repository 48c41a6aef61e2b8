// SPDX-License-Identifier: Apache-2.0
// Packed records from idempotent producers that retry.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { SEQUENCE_MAX } from '#contract/record/packed-record'
import type { RecordBatch } from '#contract/record/record-batch'
import type { Entry } from '#raft'
import { decodeReplies, encodeReplies } from '../../../../../src/engine/cluster/append-wire.ts'
import type { NumberedOutcome } from '../../../../../src/engine/log/append/append-number.ts'
import { MISSING_MS_MAX } from '../../../../../src/engine/log/append/missing-batches.ts'
import { Retention } from '../../../../../src/engine/log/maintenance/retention.ts'
import { PRODUCER_AGE_MS_MAX, PRODUCERS_MAX, ProducerTable } from '../../../../../src/engine/log/state/producer-table.ts'
import type { Stripe } from '../../../../../src/engine/log/stripe.ts'
import { ManualClock, settled } from '../../engine-node.ts'
import { ManualGroup } from '../../manual-group.ts'
import { ModelKv } from '../../model-kv.ts'
import { packedBatch } from '../../packed-samples.ts'
import { METRICS, standaloneStripe } from '../standalone-stripe.ts'

/** Two messages of a producer. */
const two = (firstSequence: number, producerEpoch = 0, producer = 7): RecordBatch =>
  packedBatch('t', ['a=1', 'b=2'], { producer, producerEpoch, firstSequence })

class Log {
  readonly clock = new ManualClock()
  readonly kv: ModelKv
  readonly stripe: Stripe
  readonly group: ManualGroup
  /** Base positions and reasons, in the order of the appends; undefined while there is no answer. */
  readonly answers: (number | string | undefined)[] = []
  /** Undefined on a standalone node. */
  #number: number | undefined

  constructor(number: number | undefined, kv = new ModelKv(), entries: readonly Entry[] = []) {
    this.#number = number
    this.kv = kv
    this.stripe = standaloneStripe({ storage: 'segment', kv, clock: this.clock })
    this.group = new ManualGroup(this.stripe.machine, entries)
    this.stripe.connect(this.group, this.group)
  }

  async start(): Promise<this> {
    await this.group.start()
    return this
  }

  restart(): Promise<Log> {
    return new Log(this.#number, this.kv.fork(), this.group.entries).start()
  }

  send(batch: RecordBatch, number = this.#number === undefined ? undefined : ++this.#number, lowest = number): void {
    const at = this.answers.push(undefined) - 1
    const done = (outcome: NumberedOutcome): void => {
      this.answers[at] = outcomeText(outcome)
    }
    if (number === undefined) this.stripe.append(batch, done)
    else this.stripe.appendNumbered({ node: 2, boot: 1, number, lowest: lowest ?? number }, batch, done)
    assert.equal(this.answers[at], undefined, 'an append is answered after it has returned')
  }

  /** Sends the batches together, commits, and gives their answers. */
  async write(...batches: readonly RecordBatch[]): Promise<unknown[]> {
    for (const batch of batches) this.send(batch)
    await this.group.commit()
    await settled()
    return this.answers.splice(0)
  }
}

const outcomeText = (outcome: NumberedOutcome): number | string =>
  outcome.kind === 'appended' ? outcome.basePosition : 'reason' in outcome ? outcome.reason : outcome.kind

for (const [where, number] of [
  ['on a node alone', undefined],
  ['in a cluster', 0],
] as const)
  describe(`producers ${where}`, () => {
    const start = (): Promise<Log> => new Log(number).start()

    test("a duplicate batch gets the original's offset once that is committed", async () => {
      const log = await start()
      for (const batch of [two(0), two(2), two(0), two(2)]) log.send(batch)
      await settled()
      assert.deepEqual(log.answers, [undefined, undefined, undefined, undefined])
      assert.deepEqual(await log.write(), [0, 2, 0, 2])
      assert.deepEqual(await log.write(two(2), two(0), two(4)), [2, 0, 4])
    })

    test('the last five batches are remembered, after a restart and when their records are gone', async () => {
      const first = await start()
      await first.write(...[0, 2, 4, 6, 8, 10].map((sequence) => two(sequence)))
      await first.clock.pass(50)
      await new Retention(first.stripe.machine, { maxAgeMs: 0, maxBytes: 1 }, METRICS).run(0, () => false)
      const log = await first.restart()
      assert.equal(log.stripe.machine.start, 12)
      assert.deepEqual(await log.write(two(0), two(2), two(10), two(12)), ['sequence', 2, 10, 12])
    })

    test('a gap and an old epoch are rejected, and a new epoch begins at 0', async () => {
      const log = await start()
      assert.deepEqual(await log.write(two(100, 1), two(104, 1), two(102, 0), two(102, 2)), [0, 'sequence', 'producer-epoch', 'sequence'])
      assert.deepEqual(await log.write(two(0, 2), two(100, 1), two(2, 2), two(0, 0, 8)), [2, 'producer-epoch', 4, 6])
    })

    test('the sequence number wraps to 0', async () => {
      const log = await start()
      assert.deepEqual(await log.write(two(SEQUENCE_MAX), two(1), two(SEQUENCE_MAX)), [0, 2, 0])
    })

    test('a batch that was in flight when leadership was lost is accepted as new', async () => {
      const log = await start()
      await log.write(two(0))
      log.send(two(2))
      log.send(two(4))
      await log.group.lose()
      assert.deepEqual(await log.write(two(4), two(2), two(4)), ['unknown', 'unknown', 'sequence', 2, 4])
    })

    test("a new producer's second batch does not overtake a first one rejected as busy, unless that is never resent", async () => {
      const log = await start()
      log.group.refusal = new PlatformError(ERROR_CODES.proposalDropped, 'too much')
      log.send(two(0))
      log.send(two(0, 0, 8))
      log.group.refusal = undefined
      assert.deepEqual(await log.write(two(2)), ['busy', 'busy', 'busy'])
      assert.deepEqual(await log.write(two(0), two(2), two(2, 0, 8)), [0, 2, 'busy'])
      await log.clock.pass(MISSING_MS_MAX)
      assert.deepEqual(await log.write(two(2, 0, 8)), [4])
    })

    test('a producer is forgotten when another one writes seven days later, in the store too', async () => {
      const first = await start()
      await first.write(two(0), two(0, 0, 8))
      await first.clock.pass(PRODUCER_AGE_MS_MAX)
      await first.write(two(2, 0, 8))
      assert.deepEqual(await first.write(two(0)), [0])
      await first.clock.pass(1)
      await first.write(two(0, 0, 9))
      await first.clock.pass(50)
      const log = await first.restart()
      assert.deepEqual(log.stripe.machine.tables.producers.all(), first.stripe.machine.tables.producers.all())
      assert.deepEqual(await log.write(two(50), two(50, 0, 8)), [8, 'sequence'])
    })
  })

test('numbers of rejected and repeated batches are used up, and the next leader answers them in the same way', async () => {
  const first = await new Log(0).start()
  const batches = (): RecordBatch[] => [two(0, 1), two(4, 1), two(0, 1), two(0, 0), two(2, 1)]
  const expected = [0, 'sequence', 0, 'producer-epoch', 2]
  for (const [at, batch] of batches().entries()) first.send(batch, at + 1, 1)
  assert.deepEqual(await first.write(), expected)
  const log = await first.restart()
  for (const [at, batch] of [...batches(), two(4, 1)].entries()) log.send(batch, at + 1, 1)
  assert.deepEqual(await log.write(), [...expected, 4])
})

test('a deposed leader does not reject a batch based on its stale producer table', async () => {
  const log = await new Log(0).start()
  await log.write(two(0))
  log.send(two(4))
  await log.group.lose()
  assert.deepEqual(log.answers, ['notLeader'])
})

test('no batch number is accepted after one that could not be proposed', async () => {
  const log = await new Log(0).start()
  log.group.refusal = new PlatformError(ERROR_CODES.proposalDropped, 'too much')
  log.send(two(0), 1, 1)
  log.group.refusal = undefined
  log.send(two(0, 0, 8), 2, 1)
  assert.deepEqual(await log.write(), ['busy', 'outOfOrder'])
})

test('producer rejection reasons round-trip through the wire format', () => {
  const answers = (['sequence', 'producer-epoch'] as const).map((reason) => ({
    log: 1,
    number: 2,
    outcome: { kind: 'rejected', reason } as const,
  }))
  assert.deepEqual(decodeReplies(encodeReplies(answers)), answers)
})

test('the table is bounded, and batches that are applied again change nothing in it', () => {
  const table = new ProducerTable(0, { isStored: false })
  const note = (producer: number, base: number): void => {
    const batch = two(0, 0, producer)
    batch.stamp(base, 1, 1)
    table.applyBatch(batch)
  }
  for (let producer = 1; producer <= PRODUCERS_MAX + 1; producer++) note(producer, 2 * producer)
  note(1, 2)
  assert.deepEqual([table.all().length, table.get(1), table.get(2)?.id], [PRODUCERS_MAX, undefined, 2])
})

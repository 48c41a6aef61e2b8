// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withPointers } from '#contract/record/external-record'
import type { RecordBatch } from '#contract/record/record-batch'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { EpochCloser } from '../../../../../src/engine/archive/intake/epoch-closer.ts'
import { IntakeEpochs } from '../../../../../src/engine/external/intake-epochs.ts'
import type { NumberedOutcome } from '../../../../../src/engine/log/append/append-number.ts'
import { RootKv } from '../../archive/root-kv.ts'
import { batchOf, settled } from '../../engine-node.ts'
import { ManualGroup } from '../../manual-group.ts'
import { standaloneStripe } from '../standalone-stripe.ts'

const OWNER = 'a1b2c3d4e5f6'

const inline = (): RecordBatch => batchOf([{ topic: 'a' }])
const external = (epoch: number, owner = OWNER): RecordBatch =>
  withPointers(inline(), { archive: 1, owner, tenant: DEFAULT_TENANT, epoch, stamp: '0'.repeat(20) }, 0)

async function setUp() {
  const root = new RootKv(OWNER)
  const epochs = new IntakeEpochs(root, { get: async () => `plant-${OWNER}` })
  await epochs.current()
  const stripe = standaloneStripe({ storage: 'rocksdb', pins: epochs })
  const group = new ManualGroup(stripe.machine, [])
  stripe.connect(group)
  await group.start()
  const outcomes: string[] = []
  const note = (name: string) => (outcome: NumberedOutcome) =>
    void outcomes.push(
      `${name} ${outcome.kind === 'appended' ? outcome.basePosition : 'reason' in outcome ? outcome.reason : outcome.kind}`,
    )
  return {
    ...{ root, epochs, stripe, group },
    closer: new EpochCloser({ reached: () => {}, fault: () => false }, epochs),
    append: (name: string, batch: RecordBatch): void => stripe.append(batch, note(name)),
    appendNumbered: (number: number, batch: RecordBatch, lowest = 1): void =>
      stripe.appendNumbered({ node: 2, boot: 1, number, lowest }, batch, note(String(number))),
    /** Commits, and returns the outcomes since the last call. */
    async outcomes(): Promise<readonly string[]> {
      await settled()
      await group.commit()
      return outcomes.splice(0)
    },
    async advanceTo(epoch: number): Promise<void> {
      for (let counter = await epochs.counter(); counter !== undefined && counter.epoch < epoch; counter = await epochs.counter())
        await epochs.advance(counter)
    },
    /** Transactions of the root store wait until the returned function is called. */
    holdRoot(): () => void {
      let release = (): void => {}
      const held = new Promise<void>((resolve) => {
        release = resolve
      })
      root.delay = () => held
      return release
    },
  }
}

test('batches keep their order while an epoch is being pinned', async () => {
  const { epochs, append, outcomes, holdRoot, advanceTo } = await setUp()
  await advanceTo(2)
  const release = holdRoot()
  append('a', external(1))
  append('b', inline())
  append('c', external(2))
  append('d', external(1))
  assert.deepEqual(await outcomes(), [])
  release()
  assert.deepEqual(await outcomes(), ['a 0', 'b 1', 'c 2', 'd 3'])
  assert.deepEqual(await epochs.pins(), [
    { epoch: 1, log: 0 },
    { epoch: 2, log: 0 },
  ])
})

test('a batch that cannot be pinned is refused with those behind it', async () => {
  const { root, epochs, append, outcomes, advanceTo } = await setUp()
  await advanceTo(3)
  for (const refused of [external(1), external(1), external(3, 'f'.repeat(12))]) {
    append('refused', refused)
    append('next', external(3))
    assert.deepEqual(await outcomes(), ['refused busy', 'next busy'])
  }
  root.isDown = true
  append('refused', external(3))
  append('next', inline())
  assert.deepEqual(await outcomes(), ['refused busy', 'next busy'])
  root.isDown = false
  assert.deepEqual(await epochs.pins(), [])
  append('retry', external(3))
  assert.deepEqual(await outcomes(), ['retry 0'])
})

test('a pin that loses the race against the sealing of its epoch fails', async () => {
  const { epochs, append, outcomes, holdRoot, advanceTo } = await setUp()
  const release = holdRoot()
  append('late', external(1))
  await settled()
  await advanceTo(3)
  release()
  assert.deepEqual([await outcomes(), await epochs.pins()], [['late busy'], []])
})

test('numbered batches are resent after the pin, and a late one is not overtaken', async () => {
  const { appendNumbered, outcomes, advanceTo } = await setUp()
  await advanceTo(3)
  const send = (): void => {
    appendNumbered(1, external(3))
    appendNumbered(2, external(1))
    appendNumbered(3, external(3))
  }
  send()
  assert.deepEqual((await outcomes()).toSorted(), ['1 notLeader', '2 notLeader', '3 notLeader'])
  send()
  assert.deepEqual(await outcomes(), ['2 busy', '3 outOfOrder', '1 0'])
})

test('a batch in flight keeps the pin of an epoch that is being closed, and no later batch enters it', async () => {
  const { epochs, stripe, group, closer, append, outcomes, advanceTo } = await setUp()
  append('in flight', external(1))
  await settled()
  await advanceTo(3)
  const unpinning = closer.unpin(stripe, { epoch: 1, log: 0 })
  await settled()
  append('late', external(1))
  assert.deepEqual(await outcomes(), ['late busy', 'in flight 0'])
  await unpinning
  assert.deepEqual([stripe.machine.tables.intake.closedBefore(OWNER), await epochs.pins()], [2, [{ epoch: 1, log: 0 }]])
  await group.lose()
  append('after an election', external(1))
  assert.deepEqual(await outcomes(), ['after an election busy'])
})

test('a leader that is deposed before its closing commits does not unpin', async () => {
  const { epochs, stripe, group, closer, advanceTo } = await setUp()
  await epochs.pin({ epoch: 1, log: 0 })
  await advanceTo(3)
  const unpinning = assert.rejects(closer.unpin(stripe, { epoch: 1, log: 0 }))
  await settled()
  await group.lose()
  await unpinning
  assert.equal((await epochs.pins()).length, 1)
})

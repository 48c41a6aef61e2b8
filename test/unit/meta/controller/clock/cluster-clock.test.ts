// SPDX-License-Identifier: Apache-2.0
// The expiry time and the timer clock of a standalone node whose wall clock jumps, or is wrong when it starts.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Alarms } from '#base/alarms'
import { ageCutoff, ageOf, hasExpired } from '#base/clock-correction'
import { acrossHold } from '#base/clock-hold'
import { expiryTime, lifetimeBase } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { ClockCheckpoints, ClusterClock } from '#meta'
import { PrometheusMetrics } from '#runtime'
import { mergeCorrections } from '../../../../../src/meta/controller/clock/correction-history.ts'
import { ManualClock } from '../../../raft/log/manual-clock.ts'
import { createMetaNode, NOW_MS } from '../../meta-node.ts'

const SILENT: Logger = { log: () => undefined, scope: () => SILENT }
const MINUTE_MS = 60_000
const HOLD_MS = 10 * MINUTE_MS
const MONTH_MS = 30 * 86_400_000

/** `start` ends the previous process and starts another on the same metadata. */
async function createNode() {
  const meta = await createMetaNode()
  let stop = async (): Promise<void> => undefined
  return async (wallMs: number) => {
    await stop()
    const machine = new ManualClock()
    machine.set(wallMs)
    const clock = new ClusterClock(machine, { isStandalone: true, holdMs: HOLD_MS })
    const { tables, duties } = meta.another(() => true, clock).defaultTenant
    const checkpoints = new ClockCheckpoints(clock, tables, () => true)
    await checkpoints.start()
    await duties.start()
    stop = () => checkpoints.stop()
    const alarms = new Alarms(machine, SILENT, new PrometheusMetrics())
    const pass = async (minutes: number): Promise<void> => {
      for (let left = minutes; left > 0; left--) {
        machine.advance(MINUTE_MS)
        await meta.idle()
      }
    }
    const alarm = (): string | undefined => {
      checkpoints.reportAlarms(alarms)
      return alarms.raised[0]?.message
    }
    const step = (byMs: number): void => machine.set(machine.realtime() + byMs)
    return { clock, timers: duties.clock, pass, step, alarm, times: () => [clock.realtime() - NOW_MS, expiryTime(clock) - NOW_MS] }
  }
}

test('expiry follows a small step at once, and a jump only after the hold, during which an alarm is raised', async () => {
  const node = await (await createNode())(NOW_MS)
  node.step(MINUTE_MS)
  assert.deepEqual([node.times(), node.alarm()], [[MINUTE_MS, MINUTE_MS], undefined])
  node.step(MONTH_MS)
  assert.deepEqual(node.times(), [MONTH_MS + MINUTE_MS, MINUTE_MS])
  await node.pass(9)
  assert.deepEqual(node.times(), [MONTH_MS + 10 * MINUTE_MS, 10 * MINUTE_MS])
  assert.match(node.alarm() ?? '', /jumped 720.0 h forward.* another 1 min/)
  await node.pass(1)
  assert.deepEqual([node.times(), node.alarm()], [[MONTH_MS + 11 * MINUTE_MS, MONTH_MS + 11 * MINUTE_MS], undefined])
})

test('a jump that is undone ends the hold, and a further jump restarts it', async () => {
  const node = await (await createNode())(NOW_MS)
  node.step(MONTH_MS)
  await node.pass(2)
  node.step(-MONTH_MS)
  assert.deepEqual([node.times(), node.alarm()], [[2 * MINUTE_MS, 2 * MINUTE_MS], undefined])
  for (let jumps = 0; jumps < 2; jumps++) {
    node.step(MONTH_MS)
    await node.pass(8)
  }
  assert.equal(node.times()[1], 18 * MINUTE_MS)
})

test('after a jump backward, data is still stamped with the previous time', async () => {
  const node = await (await createNode())(NOW_MS)
  node.step(-MONTH_MS)
  await node.pass(2)
  assert.deepEqual(node.times(), [2 * MINUTE_MS, 2 * MINUTE_MS])
  assert.match(node.alarm() ?? '', /backward/)
})

test('downtime of less than a day counts at once', async () => {
  const start = await createNode()
  await (await start(NOW_MS)).pass(1)
  const node = await start(NOW_MS + 1_200 * MINUTE_MS)
  assert.deepEqual([node.times()[1], node.timers.now() - NOW_MS, node.alarm()], [1_200 * MINUTE_MS, 1_200 * MINUTE_MS, undefined])
})

test('a start with a wrong clock expires nothing and moves no timer, also once the clock is corrected', async () => {
  const start = await createNode()
  await (await start(NOW_MS)).pass(1)
  const node = await start(NOW_MS + MINUTE_MS + MONTH_MS)
  await node.pass(2)
  assert.deepEqual([node.times()[1], node.timers.now() - NOW_MS], [3 * MINUTE_MS, 3 * MINUTE_MS])
  node.step(-MONTH_MS)
  await node.pass(12)
  assert.deepEqual([node.times()[1], node.timers.now() - NOW_MS, node.alarm()], [15 * MINUTE_MS, 15 * MINUTE_MS, undefined])
})

test('a long downtime counts after the hold, which restarts neither end nor prolong', async () => {
  const start = await createNode()
  await (await start(NOW_MS)).pass(1)
  await (await start(NOW_MS + MINUTE_MS + MONTH_MS)).pass(6)
  const node = await start(NOW_MS + 7 * MINUTE_MS + MONTH_MS)
  await node.pass(3)
  assert.equal(node.times()[1], 10 * MINUTE_MS)
  await node.pass(1)
  assert.deepEqual([node.times()[1], node.timers.now() - NOW_MS], [MONTH_MS + 11 * MINUTE_MS, MONTH_MS + 11 * MINUTE_MS])
})

test('a duration that starts during a hold keeps its length, whether it ends before the hold or after', async () => {
  const start = await createNode()
  await (await start(NOW_MS)).pass(1)
  const { clock, timers, pass } = await start(NOW_MS + MINUTE_MS + MONTH_MS)
  const deadlines = [2, 15].map((minutes) => ({
    expiryMs: expiryTime(clock) + acrossHold(minutes * MINUTE_MS, clock.hold()),
    timerMs: timers.now() + timers.acrossHold(minutes * MINUTE_MS),
  }))
  const leftOf = (at: number): unknown => [(deadlines[at]?.expiryMs ?? 0) - expiryTime(clock), (deadlines[at]?.timerMs ?? 0) - timers.now()]
  await pass(2)
  assert.deepEqual(leftOf(0), [0, 0])
  await pass(13)
  assert.deepEqual(leftOf(1), [0, 0])
})

test('a restart during the hold does not turn a step of the running clock into downtime', async () => {
  const start = await createNode()
  const first = await start(NOW_MS)
  await first.pass(1)
  first.step(MONTH_MS)
  await first.pass(2)
  const { timers, pass } = await start(NOW_MS + 3 * MINUTE_MS + MONTH_MS)
  assert.equal(timers.acrossHold(15 * MINUTE_MS), 15 * MINUTE_MS)
  await pass(10)
  assert.equal(timers.now() - NOW_MS, 13 * MINUTE_MS)
})

const minutesSince = (clock: ClusterClock, stampMs: number): number => ageOf(clock, expiryTime(clock), stampMs) / MINUTE_MS

for (const [name, wrongMs] of [
  ['in 1970', MINUTE_MS],
  ['a month behind', NOW_MS - MONTH_MS],
] as const)
  test(`data from a clock ${name} keeps its age and lifetime, through restarts during and after the hold`, async () => {
    const start = await createNode()
    const first = await start(wrongMs)
    const deadlineMs = wrongMs + 20 * MINUTE_MS
    await first.pass(1)
    first.step(NOW_MS - wrongMs)
    first.clock.realtime()
    await first.pass(2)
    await (await start(NOW_MS + 3 * MINUTE_MS)).pass(10)
    const { clock, pass, alarm } = await start(NOW_MS + 15 * MINUTE_MS)
    assert.deepEqual([minutesSince(clock, wrongMs), minutesSince(clock, NOW_MS + 2 * MINUTE_MS), alarm()], [15, 13, undefined])
    assert.equal(ageCutoff(clock, expiryTime(clock), 15 * MINUTE_MS), wrongMs)
    assert.equal(deadlineMs - lifetimeBase(clock, deadlineMs), 5 * MINUTE_MS)
    const expired = () => [deadlineMs, NOW_MS + 2 * MINUTE_MS].map((timeMs) => hasExpired(clock, expiryTime(clock), timeMs))
    assert.deepEqual(expired(), [false, true])
    await pass(5)
    assert.deepEqual(expired(), [true, true])
  })

test('a clock that starts in 1970 every time is not followed, and may be set while the node is down', async () => {
  const start = await createNode()
  await (await start(NOW_MS)).pass(1)
  const unset = await start(0)
  await unset.pass(15)
  const stampMs = unset.clock.realtime()
  assert.equal(stampMs, NOW_MS + 16 * MINUTE_MS)
  assert.match(unset.alarm() ?? '', /until you set it/)
  const { clock, pass } = await start(NOW_MS + MONTH_MS)
  await pass(12)
  assert.deepEqual([expiryTime(clock), minutesSince(clock, stampMs)], [NOW_MS + MONTH_MS + 12 * MINUTE_MS, 12])
})

test('downtime, a jump that is undone and a jump without a hold are no corrections', async () => {
  const start = await createNode()
  await (await start(NOW_MS)).pass(1)
  const { clock, pass, step } = await start(NOW_MS + MONTH_MS)
  for (const stepMs of [0, MONTH_MS, -MONTH_MS]) {
    step(stepMs)
    await pass(12)
    assert.equal(clock.corrections.length, stepMs > 0 ? 1 : 0)
  }
  clock.holdMs = 0
  step(MONTH_MS)
  assert.equal(minutesSince(clock, NOW_MS), (2 * MONTH_MS) / MINUTE_MS + 36)
})

test('a correction that several nodes noticed counts once, and a long history keeps its total', () => {
  const daily = Array.from({ length: 1000 }, (_, day) => ({ fromMs: day * 1e6 + 1e5, toMs: (day + 1) * 1e6 }))
  const noticedLater = daily.map(({ fromMs, toMs }) => ({ fromMs: fromMs + 2, toMs: toMs + 2 }))
  const corrections = mergeCorrections(daily, noticedLater, 2e9)
  assert.deepEqual([corrections.length, ageOf({ expiry: { corrections } }, 1e9, 0)], [256, 1e8])
})

// SPDX-License-Identifier: Apache-2.0
// Which publishers are refused as the room on a disk shrinks.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RefusedFilter } from '#contract/client/cluster/disk-pressure'
import { backlogsByFilter, chooseRefusals } from '../../../../src/engine/unread/refusals.ts'
import type { Backlog } from '../../../../src/engine/unread/unread-usage.ts'

const owed = (filter: string, topic: string, bytes: number, tenant = 0): Backlog => ({
  tenant,
  topic,
  bytes,
  isPartitioned: false,
  holders: [{ filter, readers: [] }],
})
const spread = (filter: string, count: number, bytes: number): Backlog[] =>
  Array.from({ length: count }, (_, at) => owed(filter, filter.replace('#', `${at}`), bytes / count))

const choose = (backlogs: readonly Backlog[], roomBytes: number, current: readonly RefusedFilter[] = []) =>
  chooseRefusals(backlogsByFilter(backlogs), { roomBytes, slackBytes: 0, reservePart: 1 / 4, backlogBytesMin: 5 }, current)
const refusedAt = (backlogs: readonly Backlog[], ...rooms: number[]) =>
  rooms.map((room) => choose(backlogs, room).map(({ filter }) => filter))

test('the largest backlog stops first, and a tiny one never', () => {
  const backlogs = [...spread('plant/#', 20, 100), ...spread('orders/#', 20, 20), owed('alerts', 'alerts', 4)]
  assert.deepEqual(refusedAt(backlogs, 26, 11, 9, -100), [[], ['plant/#'], ['orders/#', 'plant/#'], ['orders/#', 'plant/#']])
})

test('under a wide filter, the topic that has most of the backlog stops before the others', () => {
  const backlogs = [owed('#', 'camera', 90), ...spread('#', 10, 10)]
  assert.deepEqual(refusedAt(backlogs, 26, 24, 12), [[], ['camera'], ['#']])
})

test('publishers resume only when there is clearly more room', () => {
  const backlogs = spread('plant/#', 20, 100)
  const refused = choose(backlogs, 24)
  assert.deepEqual([choose(backlogs, 30, refused), choose(backlogs, 32, refused)], [refused, []])
})

test('many devices with a filter each count as one filter, which spares other topics and tenants', () => {
  const devices = Array.from({ length: 500 }, (_, at) => owed(`fleet/${at}/commands`, `fleet/${at}/commands`, 0.2))
  const others = [owed('fleet/1/commands', 'fleet/1/commands', 6, 7), owed('orders/eu/new', 'orders/eu/new', 6)]
  assert.deepEqual(choose([...devices, ...others], 20), [{ tenant: 0, filter: 'fleet/+/commands', isPartitioned: false }])
})

test('a long name is announced as a filter that covers it', () => {
  const topic = `plant/${'x'.repeat(1000)}/1`
  assert.deepEqual(refusedAt([owed(topic, topic, 100)], 0), [['plant/#']])
})

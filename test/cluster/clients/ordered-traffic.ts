// SPDX-License-Identifier: Apache-2.0
// One publisher's numbered messages on the topics ROOT/g/TYPE/n/DEVICE, which agree in the levels 2 and 4.
import assert from 'node:assert/strict'
import { numbers, type Peer } from '../bridging/bridge-fixture.ts'
import { until } from '../eventually.ts'
import type { Input } from '../transform/transform-fixture.ts'

/** The messages take the levels of `qos` in turn. */
export const numbered = (root: string, from: number, to: number, qos: readonly (0 | 1)[] = [1]): readonly Input[] =>
  numbers(from, to).map((n) => [`${root}/g/t${n % 2}/n/d${n % 7}`, String(n), { qos: qos[n % qos.length] ?? 1 }])

export async function assertInOrder({ packets }: Peer, root: string, count: number): Promise<void> {
  const received = () => packets.filter(({ topic }) => topic.startsWith(`${root}/`)).map(({ payload }) => Number(String(payload)))
  await until(() => received().length >= count, { what: () => `${received().length} of ${count} under ${root}`, timeoutMs: 60_000 })
  assert.deepEqual(received(), numbers(0, count), root)
}

// SPDX-License-Identifier: Apache-2.0
// What the cells of the matrix share. A cell sends its control after the forbidden message and by the same route, so the control's arrival
// shows that the other one is not merely late.
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { until } from '../eventually.ts'
import { AMQP, type Driver, type EntryPoint, type Reader } from './drivers.ts'
import { type Login, type MatrixNode, ROOT, uniqueName } from './matrix-node.ts'

export interface Cell<Entry extends EntryPoint = Driver> {
  readonly node: MatrixNode
  readonly entry: Entry
  /** Only this cell uses it. */
  readonly topic: string
}

export type Rules<Entry extends EntryPoint = Driver> = Readonly<Record<string, (cell: Cell<Entry>) => Promise<void>>>

export async function newCell<Entry extends EntryPoint>(node: MatrixNode, entry: Entry): Promise<Cell<Entry>> {
  const topic = uniqueName('topic')
  await entry.createTopic?.(node, topic)
  return { node, entry, topic }
}

/** Runs every rule against every entry point, as concurrently as `context` allows. */
export const runCells = <Entry extends EntryPoint>(
  context: TestContext,
  node: MatrixNode,
  entries: readonly Entry[],
  rules: Rules<Entry>,
): Promise<unknown> =>
  Promise.all(
    Object.entries(rules).flatMap(([rule, check]) =>
      entries.map((entry) => context.test(`${entry.name}: ${rule}`, async () => check(await newCell(node, entry)))),
    ),
  )

export const publishAs = async ({ node, entry, topic }: Cell<EntryPoint>, login: Login, value: string): Promise<void> =>
  (await entry.connect(node, login)).publish(topic, value)

export const subscribeAs = async ({ node, entry, topic }: Cell, login: Login): Promise<Reader> =>
  (await entry.connect(node, login)).subscribe(topic)

/** A queue bound to amq.topic sees the messages of every route, including those that are not stored in the topic. */
export const watch = (cell: Cell<EntryPoint>): Promise<Reader> => subscribeAs({ ...cell, entry: AMQP }, ROOT)

/** Waits for all of `expected`, and fails if anything else has arrived by then. */
export async function assertReceives({ values }: Reader, ...expected: readonly string[]): Promise<void> {
  await until(() => expected.every((value) => values.includes(value)), { what: () => `${expected}, after ${values}`, timeoutMs: 60_000 })
  assert.deepEqual(values, expected)
}

// SPDX-License-Identifier: Apache-2.0
// Two nodes whose configuration files change one after the other.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorHolds, type HoldDeps } from '../../../../src/connector/run/hold/connector-holds.ts'
import { createMetaNode } from '../../meta/meta-node.ts'
import { ManualClock } from '../../raft/log/manual-clock.ts'

test('a table is held once no living node has it, and stays held until it is confirmed', async () => {
  const meta = await createMetaNode()
  const clock = new ManualClock()
  const dead = new Set<number>()
  const nodeOf = async (node: number) => {
    const file = new Map([['sink', { filters: ['a/#'] }]])
    const holds = new ConnectorHolds({
      ports: { clock, random: { stream: () => ({ bytes: () => Buffer.of(node) }) }, logger: { log() {} } },
      tables: meta.another(() => true, clock).tables,
      progress: { readStale: async () => undefined },
      file: () => file,
      isKnown: (name: string) => file.has(name),
      incarnation: () => ({ node, bootEpoch: 1 }),
      isDead: (owner: { node: number }) => dead.has(owner.node),
    } as unknown as HoldDeps)
    await holds.watch(() => {})
    return { file, holds }
  }
  const [first, second] = [await nodeOf(1), await nodeOf(2)]
  const heldAfter = async (...nodes: readonly (typeof first)[]) => {
    for (const { holds } of nodes) {
      await holds.reconcile()
      await meta.idle()
    }
    return first.holds.changes.map(({ change }) => [change.origin, ...change.filters])
  }

  assert.deepEqual(await heldAfter(first, second), [])
  first.file.set('sink', { filters: ['typo'] })
  assert.deepEqual(await heldAfter(first, second, first, second), [['file', 'a/#']])
  first.file.set('sink', { filters: ['a/#'] })
  assert.deepEqual(await heldAfter(first), [])
  first.file.clear()
  assert.deepEqual(await heldAfter(first, second, first), [])
  dead.add(2)
  assert.deepEqual(await heldAfter(first), [['removal', 'a/#']])
  clock.advance(400 * 86_400_000)
  assert.deepEqual(await heldAfter(first), [['removal', 'a/#']])
  for (const held of first.holds.changes) await first.holds.end(held)
  assert.deepEqual([await heldAfter(first), first.holds.selections], [[], []])
})

test('an edit beyond the limit of held filters is refused, and ends no earlier hold', async () => {
  const meta = await createMetaNode()
  const clock = new ManualClock()
  let count = 0
  const holds = new ConnectorHolds({
    ports: { clock, random: { stream: () => ({ bytes: () => Buffer.of(count++) }) }, logger: { log() {} } },
    tables: meta.another(() => true, clock).tables,
    progress: { readStale: async () => undefined },
  } as unknown as HoldDeps)
  await holds.watch(() => {})
  const selection = (prefix: string) => ({ filters: Array.from({ length: 200 }, (_, at) => `${prefix}/${at}`) })
  await holds.record('sink', { origin: 'api', before: selection('a'), after: selection('b') })
  const edit = { origin: 'api', before: selection('b'), after: selection('c') } as const
  await assert.rejects(holds.effectsOfEdit('sink', edit), /confirm some/)
  await assert.rejects(holds.record('sink', edit), /confirm some/)
  assert.deepEqual([holds.keeps('sink', 'a/0'), holds.keeps('sink', 'b/0')], [true, true])
  for (const held of holds.changes) await holds.end(held)
  await holds.record('sink', edit)
  assert.deepEqual([holds.keeps('sink', 'a/0'), holds.keeps('sink', 'b/0')], [false, true])
})

// SPDX-License-Identifier: Apache-2.0
// Two nodes whose configuration files change one after the other.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorHolds, type HoldDeps } from '../../../../src/connector/run/hold/connector-holds.ts'
import { createMetaNode } from '../../meta/meta-node.ts'
import { ManualClock } from '../../raft/log/manual-clock.ts'

test('a table is held once no living node has it, and any node ends the hold', async () => {
  const meta = await createMetaNode()
  const clock = new ManualClock()
  const dead = new Set<number>()
  const nodeOf = async (node: number) => {
    const file = new Map([['sink', { filters: ['a/#'] }]])
    const holds = new ConnectorHolds({
      ports: { clock, random: { stream: () => ({ bytes: () => Buffer.of(node) }) }, logger: { log() {} } },
      tables: meta.another(() => true, clock).tables,
      progress: { readStale: async () => undefined },
      holdMs: () => 1000,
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
  clock.advance(1000)
  assert.deepEqual([await heldAfter(first), first.holds.selections], [[], []])
})

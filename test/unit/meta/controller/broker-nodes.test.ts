// SPDX-License-Identifier: Apache-2.0
// Ids of nodes without data: no two nodes ever have the same.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { ClusterTable } from '#contract/client/cluster/cluster-table'
import { BrokerNodes } from '../../../../src/meta/controller/broker-nodes.ts'
import { HandClock } from '../../hand-clock.ts'

/** What the cluster has; a node knows of it once it has followed the table. */
class Stored {
  readonly entries = new Map<string, unknown>()

  /** As one node has it. */
  table(): ClusterTable<unknown> {
    let known = new Map<string, unknown>()
    const { entries } = this
    return {
      get entries() {
        return known
      },
      add: async (name, entry) => !entries.has(name) && entries.set(name, entry) !== undefined,
      put: async (name, entry) => void entries.set(name, entry),
      remove: async (name) => entries.delete(name),
      refresh: async () => undefined,
      follow: async (follower) => {
        await null
        known = entries
        follower([...entries.keys()])
      },
    }
  }
}

function nodeOf(stored: Stored): BrokerNodes {
  const logger = { log: () => undefined, scope: () => logger }
  const addresses = { setAddress: async () => undefined, removeAddress: async () => undefined }
  const lives = { lives: async () => [], isFenced: () => false }
  const tables = { table: () => stored.table() } as never
  return new BrokerNodes({ clock: new HandClock(), logger }, 1, tables, addresses, lives, [])
}

it('a node that is asked before it has started gives no id that others have had', async () => {
  const stored = new Stored()
  const first = nodeOf(stored)
  const ids = [await first.admit('a'), await first.admit('b'), await first.admit('c')]
  for (const id of ids) await first.dismiss(id)
  const next = await nodeOf(stored).admit('d')
  assert.ok(next > Math.max(...ids))
  assert.equal(new Set([...ids, next]).size, 4)
})

it('ids of nodes that are gone are forgotten, but for the last ones', async () => {
  const stored = new Stored()
  const node = nodeOf(stored)
  const ids: number[] = []
  for (let at = 0; at < 250; at++) {
    ids.push(await node.admit('a'))
    await node.dismiss(ids.at(-1) as number)
  }
  assert.equal(new Set(ids).size, 250)
  assert.equal(stored.entries.size, 100)
})

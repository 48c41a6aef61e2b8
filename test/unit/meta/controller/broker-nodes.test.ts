// SPDX-License-Identifier: Apache-2.0
// Broker-only nodes: their ids are unique, and only dead ones are evicted.
import assert from 'node:assert/strict'
import { it, mock } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClusterTable } from '#contract/client/cluster/cluster-table'
import { type AdmittedNode, BrokerNodes } from '../../../../src/meta/controller/broker-nodes.ts'
import { INITIAL_STATUS } from '../../../../src/raft/raft-group.ts'
import { HandClock } from '../../hand-clock.ts'

/** The cluster's stored rows. A node sees them once it follows the table. */
class Stored {
  readonly entries = new Map<string, unknown>()

  /** One node's view of the table. */
  table(): ClusterTable<unknown> {
    let known = new Map<string, unknown>()
    const { entries } = this
    return {
      get entries() {
        return known
      },
      add: async (name, entry) => {
        assert.equal(known, entries, 'a node chooses an id only when it knows the table')
        return !entries.has(name) && entries.set(name, entry) !== undefined
      },
      put: async (name, entry) => void entries.set(name, entry),
      remove: async (name) => entries.delete(name),
      read: () => assert.fail(),
      update: () => assert.fail(),
      refresh: async () => undefined,
      watch: async (follower) => {
        await null
        known = entries
        follower([...entries.keys()])
      },
    }
  }
}

function nodeOf(stored: Stored, clock = new HandClock(), answering: ReadonlySet<number> = new Set()): BrokerNodes {
  const logger = { log: () => undefined, scope: () => logger }
  const addresses = { setAddress: async () => undefined, removeAddress: async () => undefined }
  const incarnations = { incarnations: async () => [], isFenced: () => false }
  const tables = { table: () => stored.table() } as never
  const probe = async (node: number): Promise<object> => {
    if (!answering.has(node)) throw new PlatformError(ERROR_CODES.unreachable, 'no answer')
    return {}
  }
  const metadata = {
    isLeader: true,
    status: () => ({ id: 0, ...INITIAL_STATUS }),
    changeMembers: async () => undefined,
    abandonRequests() {},
  }
  return new BrokerNodes({ clock, logger }, 1, tables, addresses, incarnations, probe, () => [metadata])
}

it('a node asked for an id before it has started never reuses one', async () => {
  const stored = new Stored()
  const first = nodeOf(stored)
  const ids = [await first.admit('a'), await first.admit('b'), await first.admit('c')]
  for (const id of ids) await first.dismiss(id)
  const next = await nodeOf(stored).admit('d')
  assert.ok(next > Math.max(...ids))
  assert.equal(new Set([...ids, next]).size, 4)
})

it('ids of departed nodes are forgotten, except the most recent', async () => {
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

it('a broker that is still catching up stays while it answers, and is evicted a minute after it stops', async () => {
  const [stored, clock, answering] = [new Stored(), new HandClock(), new Set<number>()]
  const leader = nodeOf(stored, clock, answering)
  await leader.start()
  const [slow, dead] = [await leader.admit('slow'), await leader.admit('dead')]
  const evictedAfter = async (seconds: number): Promise<readonly number[]> => {
    for (let second = 0; second < seconds; second++) {
      clock.pass(1_000)
      await setImmediate()
    }
    return [slow, dead].filter((node) => (stored.entries.get(String(node)) as AdmittedNode).isGone)
  }
  answering.add(slow)
  assert.deepEqual(await evictedAfter(600), [dead])
  answering.clear()
  assert.deepEqual(await evictedAfter(50), [dead])
  assert.deepEqual(await evictedAfter(15), [slow, dead])
})

it('a broker stops in time although it is dropped from the root group before its leave is confirmed', async () => {
  const [stored, clock] = [new Stored(), new HandClock()]
  const self = await nodeOf(stored).admit('a')
  const logger = { log: () => undefined, scope: () => logger }
  const addresses = { setAddress: async () => undefined, removeAddress: () => new Promise<void>(() => {}) }
  const incarnations = { incarnations: async () => [], isFenced: () => false }
  const [tables, probe] = [{ table: () => stored.table() } as never, async () => ({})]
  const root = { isLeader: false, abandonRequests: mock.fn() }
  const broker = new BrokerNodes({ clock, logger }, self, tables, addresses, incarnations, probe, () => [root] as never)
  await broker.start()
  const stopped = broker.stop().then(() => 'stopped')
  await setImmediate()
  clock.pass(4_000)
  assert.equal(await Promise.race([stopped, setImmediate('waiting')]), 'stopped')
  assert.equal(root.abandonRequests.mock.callCount(), 1)
})

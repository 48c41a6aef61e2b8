// SPDX-License-Identifier: Apache-2.0
// The control of splits on two nodes that share a root group.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { GroupSplitter, SplitRequest } from '#contract/client/cluster/group-split'
import { clusterStripeSplitter } from '#engine'
import { GroupSplits, isClusterSpecificKey, META_RANGE } from '#meta'
import { AllNodes } from '#server'
import { SILENT } from '../../../../roles/wiring/silent-logger.ts'
import { HandClock } from '../../hand-clock.ts'
import { createMetaNode } from '../meta-node.ts'
import { RpcMesh } from '../rpc-mesh.ts'

const data = (to: number): SplitRequest => ({ kind: 'data', to, force: false })

async function cluster() {
  const meta = await createMetaNode()
  const clock = new HandClock()
  const mesh = new RpcMesh()
  const gauges = new Map<string, () => number>()
  const state = { groups: 1, driver: 1, error: '', refusal: undefined as string | undefined, steps: [] as number[] }
  const start = async (node: number): Promise<GroupSplits> => {
    const splitter: GroupSplitter = {
      drivesHere: () => state.driver === node,
      progress: async () => ({ groups: state.groups }),
      refusal: async () => state.refusal,
      advance: async ({ to }) => {
        state.steps.push(node)
        if (state.error !== '') throw new PlatformError(ERROR_CODES.notLeader, state.error)
        state.groups = Math.min(to, state.groups + 1)
        return state.groups === to
      },
    }
    const metrics = {
      counter: () => ({ add: () => {} }),
      histogram: () => ({ observe: () => {} }),
      gauge: (name: string, _: string, read: () => number, labels?: { kind?: string }) =>
        gauges.set(`${node} ${name} ${labels?.kind}`, read),
    }
    const view = {
      tables: meta.another(() => false).tables,
    }
    const nodes = new AllNodes(node, clock, { ...mesh.endpoint(node), others: () => [3 - node] } as never)
    const splits = new GroupSplits({ clock, logger: SILENT, metrics, crash: assert.ifError }, view, nodes, { data: splitter })
    await splits.start()
    return splits
  }
  const pass = async (ms: number): Promise<void> => {
    for (let at = 0; at < ms; at += 250) {
      clock.pass(250)
      await meta.idle()
    }
  }
  const [one, two] = [await start(1), await start(2)]
  const status = async () => {
    const [first] = await two.status()
    return [first?.groups, first?.split?.state, first?.problem]
  }
  return { one, two, meta, mesh, state, gauges, start, pass, status }
}

describe('a split request', () => {
  it('is carried out by the driving node alone, and can be repeated', async () => {
    const { two, state, pass, status } = await cluster()
    await two.request(data(4))
    await two.request(data(4))
    await pass(2000)
    assert.deepEqual(await status(), [4, 'done', undefined])
    await two.request(data(4))
    await pass(1000)
    assert.deepEqual(state.steps, [1, 1, 1])
  })

  it('is refused with the reason', async () => {
    const { one, state, status } = await cluster()
    state.groups = 2
    await assert.rejects(one.request(data(1)), /has 2 data groups, and they cannot be merged/)
    await assert.rejects(one.request(data(257)), /from 1 to 256/)
    await assert.rejects(one.request({ ...data(8), kind: 'stripes' }), /cannot split stripes/)
    state.refusal = 'not today'
    await assert.rejects(one.request(data(4)), /not today/)
    assert.deepEqual(await status(), [2, undefined, undefined])
  })

  it('can be cancelled while it waits, without failing the snapshot that it waits for', async () => {
    const { one, two, pass, status } = await cluster()
    const hold = await two.hold('snapshot')
    await one.request(data(4))
    await one.cancel()
    await hold.verify()
    hold.release()
    await pass(2000)
    assert.deepEqual(await status(), [1, undefined, undefined])
  })

  it('wins against a concurrent one, or names it', async () => {
    const { one, two } = await cluster()
    const outcomes = await Promise.allSettled([one.request(data(4)), two.request(data(8))])
    const reasons = outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [outcome.reason.message] : []))
    assert.deepEqual(reasons, [`a split to ${(await one.status())[0]?.split?.to} data groups is in progress, and only one runs at a time`])
  })

  it('shows the error of a failing step on every node, backs off, and survives a restart of the driver', async () => {
    const { one, state, gauges, start, pass, status } = await cluster()
    state.error = 'no leader'
    await one.request(data(3))
    await pass(10_000)
    assert.deepEqual(await status(), [1, 'running', 'node 1 is retrying: no leader'])
    assert.ok(state.steps.length < 20, `${state.steps.length} attempts`)
    const sampled = () => ['target', 'remaining'].map((name) => gauges.get(`1 robustmq_split_${name}_groups data`)?.())
    assert.deepEqual(sampled(), [3, 2])
    await one.stop()
    state.error = ''
    await pass(2000)
    assert.equal(state.groups, 1)
    await start(1)
    await pass(2000)
    assert.deepEqual(await status(), [3, 'done', undefined])
    assert.deepEqual(sampled(), [0, 0])
  })
})

describe('splits and backups', () => {
  it('a backup refuses a split, and a split a backup', async () => {
    const { one, two, pass } = await cluster()
    const hold = await two.hold('backup')
    await assert.rejects(one.request(data(2)), /node 2 is making a backup/)
    hold.release()
    await one.request(data(2))
    await assert.rejects(two.hold('backup'), /a split to 2 data groups is in progress/)
    await pass(2000)
    await (await two.hold('backup')).verify()
  })

  it('a split waits for a snapshot, from which a restore drops the request', async () => {
    const { one, two, meta, pass, status } = await cluster()
    const hold = await two.hold('snapshot')
    await one.request(data(2))
    await pass(2000)
    assert.deepEqual(await status(), [1, 'waiting', 'waiting for the snapshot on node 2'])
    const dropped = (await meta.kv.iterate(META_RANGE).next(1000)).filter(({ key }) => isClusterSpecificKey(key))
    assert.deepEqual(
      dropped.map(({ value }) => value.includes('"to":2')),
      [true],
    )
    await hold.verify()
    hold.release()
    await pass(2000)
    assert.deepEqual(await status(), [2, 'done', undefined])
  })

  it('a backup on an unreachable node delays no split, and fails', async () => {
    const { one, two, mesh, state, pass } = await cluster()
    const hold = await two.hold('backup')
    mesh.cut.add(2)
    await one.request(data(2))
    await pass(2000)
    assert.equal(state.groups, 2)
    await assert.rejects(hold.verify(), /a split started during the backup/)
  })
})

it('a split of stripes needs force while a tenant is suspended, whose readers are unknown', async () => {
  const local = { splitter: { isRunning: true, obstacle: async () => undefined }, lineage: { unorderedReaders: async () => [] } }
  const refusal = (state: 'active' | 'suspended', force: boolean) => {
    const tenants = { all: () => [{ id: 1, name: 'acme', state, isUsed: true, createdAtMs: 0, settings: {} }] }
    return clusterStripeSplitter(new AllNodes(1, new HandClock()), local as never, tenants).refusal({ kind: 'stripes', to: 2, force })
  }
  assert.match((await refusal('suspended', false)) ?? '', /suspended tenant 'acme'/)
  assert.deepEqual([await refusal('suspended', true), await refusal('active', false)], [undefined, undefined])
})

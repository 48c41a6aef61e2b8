// SPDX-License-Identifier: Apache-2.0
// The alarm that advises a split, and the measurements behind it.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { Alarms } from '#base/alarms'
import type { GroupLoad } from '#contract/client/cluster/group-load'
import { metaLoadProbe, SplitAdvisor } from '#meta'
import { AllNodes } from '#server'
import { SILENT } from '../../../../roles/wiring/silent-logger.ts'
import { HandClock } from '../../hand-clock.ts'
import { createMetaNode, opening, retainedWrite } from '../meta-node.ts'
import { RpcMesh } from '../rpc-mesh.ts'

const BUSY = { cores: 1, otherCores: 0.3, otherMayLead: true, rate: 1_200, hottestShare: 0.01, groups: 2, isSplitting: false }

/** Node 1 leads a data group. */
async function twoNodes(changes: Partial<typeof BUSY> = {}) {
  const state = { ...BUSY, ...changes, measurements: 0 }
  const clock = new HandClock()
  const mesh = new RpcMesh()
  const cpu = { own: 0, other: 0 }
  const probe = async (elapsed: Promise<void>): Promise<GroupLoad[]> => {
    state.measurements++
    await elapsed
    return [{ kind: 'data', group: 512, writes: 5 * state.rate, bytes: 0, hottestShare: state.hottestShare }]
  }
  const splits = Object.assign(state, { groupsOf: async () => state.groups })
  const nodes = [1, 2].map((node) => ({
    alarms: new Alarms(clock, SILENT, { gauge: () => {} } as never),
    advisor: new SplitAdvisor(
      { clock, crash: assert.ifError },
      splits,
      new AllNodes(node, clock, { ...mesh.endpoint(node), others: () => [3 - node] } as never),
      { cpuSeconds: () => (node === 1 ? cpu.own : cpu.other), probes: node === 1 ? [probe] : [], mayLead: () => state.otherMayLead },
    ),
  }))
  for (const { advisor } of nodes) await advisor.start()
  const alarmAfter = async (seconds: number): Promise<string | undefined> => {
    for (let second = 0; second < seconds; second++) {
      cpu.own += state.cores
      cpu.other += state.otherCores
      clock.pass(1000)
      for (const { advisor, alarms } of nodes) advisor.reportAlarms(alarms)
      await turn()
    }
    return nodes[0]?.alarms.raised[0]?.message
  }
  return { state, mesh, alarmAfter }
}

describe('the alarm group_load', () => {
  it('names the command after a minute of load, and stays until the load is well below the threshold', async () => {
    const { state, alarmAfter } = await twoNodes()
    assert.equal(await alarmAfter(60), undefined)
    assert.equal(
      await alarmAfter(30),
      'the data group with Raft group id 512 writes 1200 sessions and retained messages a second, while this node uses 100 % of a core and node 2 30 %: run robustmq ctl cluster split data --to 4',
    )
    Object.assign(state, { rate: 800, cores: 0.7, otherCores: 0.6 })
    assert.match((await alarmAfter(200)) ?? '', /writes 800/)
    state.rate = 700
    assert.equal(await alarmAfter(90), undefined)
    state.rate = 800
    assert.equal(await alarmAfter(200), undefined)
  })

  for (const [reason, changes] of Object.entries({
    'the load has another cause': { rate: 900 },
    'one key takes most writes': { hottestShare: 0.6 },
    'every node is busy': { otherCores: 0.8 },
    'the idle node cannot lead': { otherMayLead: false },
    'the limit of groups is reached': { groups: 256 },
    'a split is running': { isSplitting: true },
  }))
    it(`is not raised if ${reason}`, async () => assert.equal(await (await twoNodes(changes)).alarmAfter(200), undefined))

  it('measures and asks nothing while the node has CPU time to spare', async () => {
    const { state, mesh, alarmAfter } = await twoNodes({ cores: 0.8 })
    assert.deepEqual([await alarmAfter(200), state.measurements, mesh.calls], [undefined, 0, []])
  })
})

it('the load of a data group counts sessions and retained messages, and finds a hot topic', async () => {
  const { service, dataSignals } = await createMetaNode()
  const probe = metaLoadProbe(() => dataSignals.map((signal) => ({ id: 200, kind: 'data', signal })))
  const work = async (): Promise<void> => {
    for (const clientId of ['a', 'b']) await service.defaultTenant.openSession(opening(clientId))
    for (let position = 0; position < 6; position++) await service.retain([retainedWrite('hot', position, 'value')])
  }
  assert.deepEqual(await probe(work()), [{ kind: 'data', group: 200, writes: 8, bytes: 0, hottestShare: 0.75 }])
})

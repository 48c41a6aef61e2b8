// SPDX-License-Identifier: Apache-2.0
// A run must leave a healthy cluster able to meet the liveness deadline.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Cluster } from '../../../sim/cluster/cluster.ts'
import { drawClusterConfiguration, type HostSettings, isSlow } from '../../../sim/cluster/cluster-configuration.ts'
import { MembershipActor } from '../../../sim/cluster/membership-actor.ts'
import { calm } from '../../../sim/cluster/network/conditions.ts'
import { LogCollector } from '../../../sim/port/logger.ts'
import { SimProbe } from '../../../sim/port/probe.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { World } from '../../../sim/world/world.ts'

const SYNCS_EACH_ENTRY: Readonly<Record<string, (host: HostSettings) => boolean>> = {
  'writes single entries': ({ writeBytesMax }) => writeBytesMax === 1,
  'receives one entry per round trip': ({ messageBytesMax, inflightMessagesMax }) => messageBytesMax === 1 && inflightMessagesMax === 1,
}

for (const [what, applies] of Object.entries(SYNCS_EACH_ENTRY))
  it(`clients can leave only a small backlog to a slow disk that ${what}`, () => {
    const drawn = Array.from({ length: 2_000 }, (_, seed) => drawClusterConfiguration(new SimRandom(seed)))
    const backlogs = drawn.filter(({ host, machine }) => isSlow(machine) && applies(host)).map(({ host }) => host.uncommittedBytesMax)
    assert.deepEqual([...new Set(backlogs)], [1024])
  })

it('the operator replaces a lost voter when the faults end, however late its next change was planned', async () => {
  const world = new World({ seed: 1 })
  const drawn = drawClusterConfiguration(world.random)
  const fast = { delayMs: 0.1, syncDelayMs: 1 }
  const configuration = { ...drawn, voters: 3, faults: {}, peers: calm(drawn.peers), machine: { kv: fast, disk: fast } }
  const probe = new SimProbe(world.random.stream('probe'), { enabledRatio: 0, firesRatio: 0 })
  const cluster = new Cluster(world, configuration, new LogCollector(world), probe)
  const operator = new MembershipActor(cluster, world.random.stream('operator'), { membershipMs: 1e12, transferMs: undefined })
  assert.ok(await world.reaches(60_000, 100, () => cluster.leader() !== undefined))
  const lost = cluster.nodes().find((node) => node !== cluster.leader()) ?? assert.fail()
  world.schedule('fault', undefined, 0, () => cluster.loseData(lost))

  operator.settle()

  assert.ok(await world.reaches(120_000, 100, () => cluster.conf()?.voters.includes(lost.id) === false))
})

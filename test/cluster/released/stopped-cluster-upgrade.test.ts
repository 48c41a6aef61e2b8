// SPDX-License-Identifier: Apache-2.0
// The data of earlier formats after a clean stop, on a cluster that is upgraded all at once.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { RELEASED_COMMITS } from './commits.ts'
import { buildReleased } from './program.ts'
import { SETTINGS, statesOf } from './release-states.ts'
import { topicTables } from './stored-states.ts'

/** Resolves with whether every node finished its shutdown. The last one has no quorum, and may wait for one until its deadline. */
async function stopAll(cluster: MetaCluster): Promise<boolean> {
  // Node 1 has the clients, and needs a quorum to save their sessions.
  assert.equal(await cluster.process(1).stop(), 0)
  const others = cluster.nodes.slice(1).map((node) => cluster.process(node))
  const codes = await Promise.all(others.map((node) => node.stop()))
  for (const [at, { stderr }] of others.entries()) if (codes[at] !== 0) assert.match(stderr, /not stopped cleanly: .* did not stop within/)
  return codes.every((code) => code === 0)
}

async function startAll(cluster: MetaCluster): Promise<void> {
  await Promise.all(cluster.nodes.map(async (node) => (await cluster.spawn(node)).untilReady()))
  await eventually(async () => assert.equal((await cluster.admin(1).members()).clusterVersion, VERSION_FLOOR))
}

for (const release of RELEASED_COMMITS) {
  const { commit, hasKafka = false } = release
  test(`a cluster of the released ${commit.slice(0, 7)} keeps its data when it is upgraded all at once`, async (context) => {
    const { executable } = buildReleased(commit)
    // The first release, which also lacks Kafka, replicates only metadata.
    const { states, settings } = hasKafka ? await statesOf(context, release, 'stopped') : { states: [], settings: [] }
    const settingsOf = (node: number) => (hasKafka ? ['roles=meta,broker,engine', ...(node === 1 ? settings : SETTINGS)] : [])
    const cluster = await MetaCluster.start(context, { executable, settingsOf, config: topicTables() })
    for (const state of states) await state.write(cluster.process(1))

    const isClean = await stopAll(cluster)
    await startAll(cluster)

    // The chart history is saved late in a shutdown. Everything else must survive an unfinished one.
    const kept = states.filter(({ what }) => isClean || what !== 'the chart history')
    for (const state of kept) await context.test(state.what, () => state.read(cluster.process(1)))
  })
}

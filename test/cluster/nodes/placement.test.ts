// SPDX-License-Identifier: Apache-2.0
// Six engines with three replicas: each receives and stores half of the bytes, and replicas move without losing a message or session.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { test } from 'node:test'
import type { ClusterStatus } from '../../../src/cli/cluster/cluster-inspector.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { picture } from '../operator-command.ts'
import { assertDelivery, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'

const LAYOUT = { founders: Array<string>(4).fill('meta,engine'), joiners: ['engine', 'engine'], brokers: 1 }
const PAYLOAD_BYTES = 32_000
const MESSAGES_EACH = 16
const LONG_WAIT = { timeoutMs: 180_000 }

test('six engines share the logs, and three of four meta nodes the sessions', { timeout: 600_000 }, async (context) => {
  const cluster = await MetaCluster.startLayout(context, LAYOUT, {
    settings: ['meta.replicas=3', 'engine.segment_bytes=1MiB', 'engine.scrub_rate=0'],
  })
  const [broker] = cluster.brokers
  assert.ok(broker)
  const publishers = Array.from({ length: 64 }, (_, at) => new Publisher(`p${at}`, { qos: 1, window: 1, payloadBytes: PAYLOAD_BYTES }))
  await subscribeAndLeave(broker.port, 'reader', 1)
  const balanced = await untilLogsPerNode(cluster, [4, 4, 4, 4, 4, 4])

  await context.test('every group runs on its three voters only', () => {
    for (const { group, voters, learners, votesMax } of balanced.groups.slice(1)) {
      const hosts = balanced.nodes.filter(({ groups }) => groups.some((own) => own.group === group)).map(({ node }) => node)
      assert.deepEqual([voters.length, learners, hosts], [3, [], voters], `group ${group}`)
      assert.ok(votesMax > 0 || voters.every((node) => node <= 4))
    }
  })

  await context.test('each engine receives and stores about half of the bytes', async (step) => {
    const measure = (node: number) => ({
      received: bytesRead(cluster.process(node).pid),
      stored: sizeOf(`${cluster.directoryOf(node)}/segments`),
    })
    const before = cluster.nodes.map(measure)
    await Promise.all(
      publishers.map(async (publisher) => {
        await publisher.connect(broker.port)
        await publisher.untilAcknowledged(MESSAGES_EACH)
        publisher.stopping = true
        await publisher.untilAcknowledged(publisher.sent)
        publisher.destroy()
      }),
    )
    await cluster.mustCtl('wait')
    const published = publishers.reduce((sum, { sent }) => sum + sent, 0) * PAYLOAD_BYTES
    for (const kind of ['received', 'stored'] as const) {
      const shares = cluster.nodes.map((node, at) => (measure(node)[kind] - (before[at]?.[kind] ?? 0)) / published)
      const text = `${kind}: ${shares.map((share) => share.toFixed(2)).join(' ')}`
      step.diagnostic(text)
      assert.ok(
        shares.every((share) => share > 0.4 && share < 0.65),
        text,
      )
    }
  })

  await context.test('a drained node keeps only the root group, restarts, and gets its share back', async () => {
    await cluster.mustCtl('drain', '2', '--timeout', '180s')
    await eventually(async () =>
      assert.deepEqual(
        (await cluster.status(2)).map(({ group }) => group),
        [1],
      ),
    )
    await cluster.process(2).kill()
    await (await cluster.spawn(2)).untilReady()
    await cluster.mustCtl('drain', '2', '--undo')
    await untilLogsPerNode(cluster, [4, 4, 4, 4, 4, 4])
    await cluster.mustCtl('transfer', '2')
    assertDelivery(publishers, await readAll(broker.port, 'reader', lastReached(publishers)), { qos: 1 })
  })

  await context.test('a log whose hosts are all down is reported by the nodes without a replica', async () => {
    const log = (await picture(cluster)).groups.find(({ votesMax, voters }) => votesMax > 0 && voters.some((node) => node > 4))
    assert.ok(log)
    for (const node of log.voters) await cluster.process(node).kill()
    const reported = (await picture(cluster)).groups.find(({ group }) => group === log.group)
    assert.deepEqual([reported?.leader, reported?.voters.toSorted()], [0, log.voters])
    await eventually(async () => {
      const response = await fetch(`http://127.0.0.1:${broker.httpPort}/health/ready`)
      assert.match(await response.text(), new RegExp(`no leader for the logs of raft groups [0-9, ]*${log.group}`))
      assert.equal(response.status, 503)
    })
  })
})

/** Resolves when all moves are complete and the engines have these numbers of log replicas. */
async function untilLogsPerNode(cluster: MetaCluster, expected: readonly number[]): Promise<ClusterStatus> {
  await eventually(async () => {
    const assignments = await cluster.admin(1).assignments()
    assert.deepEqual(
      assignments.flatMap(({ leaving }) => leaving),
      [],
    )
    const replicas = await Promise.all(cluster.nodes.map((node) => cluster.status(node)))
    assert.deepEqual(
      replicas.map((groups) => groups.filter(({ votesMax }) => votesMax > 0).length),
      expected,
    )
    assert.equal(replicas.flat().length, cluster.nodes.length + 3 * assignments.length)
  }, LONG_WAIT)
  return await picture(cluster)
}

/** Counts reads from sockets and files, which is why the scrubber is off. */
const bytesRead = (pid: number): number => Number(/rchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1])

const sizeOf = (directory: string): number =>
  readdirSync(directory).reduce((sum, name) => sum + (statSync(`${directory}/${name}`, { throwIfNoEntry: false })?.size ?? 0), 0)

// SPDX-License-Identifier: Apache-2.0
// Follows docs/cluster/placement.md and membership.md: finds topics, watches and limits moves, and removes a node by the admin API.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { GroupReplicas, ReplicaMove } from '#contract/client/cluster/replica-directory'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { eventually, until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { picture } from '../operator-command.ts'
import { assertDelivery, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import type { ServerProcess } from '../server-process.ts'
import { ctlAt, fill, type Location, listAt, locate, MIB, memberAt, movesAt } from './placement-api.ts'

const CONFIG = `[[topic]]
filter = "load/once"
model = "independent"
replicas = 1
copies = 1

[[topic]]
filter = "load/rocks"
storage = "rocksdb"

[[topic]]
filter = "volatile/#"
storage = "memory"

[[rocketmq.topic]]
name = "Rocks"
filter = "load/rocks"
`
const SLOW = { timeoutMs: 240_000 }

test('an operator finds topics, watches and limits moves, and drains and removes a node', { timeout: 1_200_000 }, async (context) => {
  const settings = ['roles=meta,broker,engine', ADMIN_PASSWORD_SETTING, 'engine.stripes=2']
  const cluster = await MetaCluster.start(context, { settings, config: CONFIG })
  const api = cluster.process(1)
  await cluster.mustCtl('wait')
  await subscribeAndLeave(api.port, 'reader', 1)
  const publishers = [await fill(api.port, 'once', 8), await fill(api.port, 'rocks', 24)]
  for (const name of ['a', 'b', 'c', 'd']) publishers.push(await fill(api.port, name, 12))

  await context.test('every protocol resolves its names to the groups of ctl cluster status', async () => {
    await adminCall(api, 'POST', '/kafka/topics', { name: 'orders', partitions: 3 })
    await adminCall(api, 'POST', '/kafka/topics/orders/messages', { partition: 1, payload: 'x' })
    const queue = await adminCall<{ group: number }>(api, 'POST', '/amqp/queues', { name: 'jobs' })
    const assertAsStatus = async (protocol: string, name: string, query = ''): Promise<Location> =>
      await eventually(async () => {
        const [found, ...others] = await locate(cluster.process(2), protocol, name, query)
        const group = (await picture(cluster)).groups.find((some) => some.group === found?.group)
        assert.ok(found && group)
        assert.deepEqual([found.leader, found.voters, found.current, others], [group.leader, group.voters, true, []])
        return found
      }, SLOW)
    const [stored] = await listAt<{ group: number }>(api, '/topics?filter=load/rocks')
    assert.equal((await assertAsStatus('mqtt', 'load/rocks')).group, stored?.group)
    assert.equal((await assertAsStatus('rocketmq', 'Rocks')).group, stored?.group)
    assert.equal((await assertAsStatus('amqp', 'jobs')).group, queue.body.group)
    assert.equal((await assertAsStatus('kafka', 'orders', '?partition=1')).content, 'partition 1 of orders')
    assert.equal((await assertAsStatus('mqtt', 'load/once')).voters?.length, 1)
    assert.deepEqual(await locate(api, 'kafka', 'orders', '?limit=1&after=2'), [
      { partition: 2, current: true, content: 'nothing stored yet' },
    ])
    assert.deepEqual(await locate(api, 'mqtt', 'volatile/x'), [{ current: true, content: 'in the memory of each broker' }])
    assert.match(await ctlAt(api, 'locate kafka orders'), /^ +1 +yes +\d+ +\d +1, 2, 3 .* partition 1 of orders$/m)
    for (const [path, status] of [
      ['kafka/none', 404],
      ['kafka/orders?partition=3', 404],
      ['amqp/jobs?vhost=other', 404],
      ['mqtt/a%2F%23%2Fb', 400],
      ['rocketmq/a%20b', 400],
    ] as const)
      assert.equal((await adminCall(api, 'GET', `/locations/${path}`)).status, status, path)
    const listed = JSON.parse(await ctlAt(api, 'raft-groups list --all --output json')) as readonly GroupReplicas[]
    const ids = (await picture(cluster)).groups.map(({ group }) => group)
    assert.deepEqual(
      listed.map(({ group }) => group),
      ids,
    )
    assert.equal((await listAt<GroupReplicas>(api, `/groups?limit=1&after=${ids[2]}`))[0]?.group, ids[3])
  })

  await context.test('partitions that share a log, and a topic whose stripe was split, are found', async () => {
    await adminCall(api, 'POST', '/kafka/topics', { name: 'wide', partitions: 5000, settings: { 'robustmq.model': 'shared' } })
    await adminCall(api, 'POST', '/kafka/topics/wide/messages', { partition: 4999, payload: 'x' })
    const [last, ...beyond] = await locate(api, 'kafka', 'wide', '?after=4999')
    assert.deepEqual([last?.partition, last?.content, last?.voters, beyond], [4999, 'shared partitions', [1, 2, 3], []])

    const names = ['a', 'b', 'c', 'd'].map((name) => `load/${name}`)
    const groupsOf = async (name: string) => (await locate(api, 'mqtt', name)).map(({ group, current }) => ({ group, current }))
    const before = await Promise.all(names.map(groupsOf))
    assert.equal((await adminCall(api, 'POST', '/splits', { kind: 'stripes', to: 4 })).status, 200)
    const isSplit = async () =>
      (await listAt<{ kind: string; groups: number }>(api, '/splits')).some(({ kind, groups }) => kind === 'stripes' && groups === 4)
    await until(isSplit, { what: 'the stripes are split', ...SLOW })
    const after = await Promise.all(names.map(groupsOf))
    const moved = names.filter((_, at) => after[at]?.length === 2)
    assert.ok(moved.length > 0)
    for (const [at, name] of names.entries())
      assert.deepEqual(after[at]?.at(-1), { group: before[at]?.[0]?.group, current: !moved.includes(name) })
  })

  await context.test('a paused node is slow until it misses its heartbeats, and keeps its roles and build when it is down', async () => {
    const { groups } = await picture(cluster)
    const paused = groups[0]?.leader === 3 ? 2 : 3
    const { version, commit, build } = (await memberAt(api, paused)) ?? {}
    assert.match(build ?? '', /^[0-9a-f]{10}$/)
    process.kill(cluster.process(paused).pid, 'SIGSTOP')
    try {
      assert.equal((await memberAt(api, paused))?.state, 'slow')
      const down = await until(
        async () => {
          const member = await memberAt(api, paused)
          return member?.state === 'down' && member
        },
        { what: 'the node is down', ...SLOW },
      )
      assert.deepEqual(down, { nodeId: paused, answers: false, state: 'down', roles: ['meta', 'broker', 'engine'], version, commit, build })
    } finally {
      process.kill(cluster.process(paused).pid, 'SIGCONT')
    }
    await cluster.mustCtl('wait', '--timeout', '180s')
  })

  await context.test('only an admin drains, and the checks of ctl cluster apply', async () => {
    const { body: key } = await adminCall<{ secret: string }>(api, 'POST', '/api-keys', { name: 'ops', role: 'operator' })
    const headers = { authorization: `Bearer ops:${key.secret}` }
    assert.equal((await fetch(`http://127.0.0.1:${api.httpPort}/api/v1/nodes/3/drain`, { method: 'PUT', headers })).status, 403)
    assert.match(await conflictOf(api, 'PUT', '/nodes/9/drain'), /node 9 is not a member/)
    assert.match(await conflictOf(api, 'DELETE', '/nodes/1'), /cannot remove itself/)
  })

  const steady = new Publisher('steady', { qos: 1, window: 1 })
  await context.test('the moves to a new node keep to the rate, and go on after it is killed', async (step) => {
    await ctlAt(api, 'config set engine.move_rate=2MiB')
    await cluster.spawnJoiner(4, 1)
    await cluster.mustCtl('add', '4', cluster.addressOf(4))
    await cluster.process(4).untilReady()
    await ctlAt(api, 'nodes drain 3')
    // The drain moves the leadership, if node 3 has it.
    await eventually(async () => {
      const leader = cluster.admin((await picture(cluster)).groups[0]?.leader ?? 1)
      await leader.changeMembers(1, 'promote', [4]).catch((error: unknown) => {
        assert.ok(!isPlatformError(error, ERROR_CODES.notLeader), 'the leader has changed')
        throw error
      })
    })
    await steady.connect(api.port)
    const [first, rate] = await measureMoves(api, 4)
    step.diagnostic(
      `node 4 received ${(rate / MIB).toFixed(2)} MiB/s in ${first.length} moves from ${new Set(first.map(({ leader }) => leader)).size} senders`,
    )
    assert.ok(rate <= 2.5 * MIB, `${rate} bytes per second`)
    assert.ok(first.every(({ source }) => source === 3))
    await adminCall(api, 'PATCH', '/config', { values: { 'engine.move_rate': '1MiB' } })
    const [status, listed] = await Promise.all([cluster.mustCtl('status'), ctlAt(api, 'replica-moves list')])
    assert.match(status, /^3 +\S+ +up .* meta,broker,engine +[\d.]+ +\S+ +[0-9a-f]{10} +by operator$/m)
    assert.match(status, /^\d+ +3 +4 +copying +[\d.]+ \w+ +[\d.]+ MiB +[\d.]+ \w+\/s +\d/m)
    assert.match(listed, /^ *\d+ +3 +4 +copying /m)

    await cluster.process(4).kill()
    assert.equal((await memberAt(api, 4))?.state, 'down')
    const stalled = (await movesAt(api)).filter(({ target, phase }) => target === 4 && phase !== 'finishing')
    assert.deepEqual(new Set(stalled.map(({ phase }) => phase)), new Set(['waiting']))
    await cluster.spawnJoiner(4, 1)
    await ctlAt(api, 'config set engine.move_rate=64MiB')
    const groupsOfDrained = async () => (await listAt<GroupReplicas>(api, '/groups?host=3')).map(({ group }) => group)
    await eventually(async () => assert.deepEqual(await groupsOfDrained(), [1, 256, 512]), SLOW)
  })

  await context.test('the drained node is removed, with audit lines, and no message is lost', async () => {
    assert.match(await ctlAt(api, 'nodes remove 3 --wait 50'), /node 3 is no longer a member/)
    assert.equal(await cluster.process(3).exited, 1)
    assert.equal(await memberAt(api, 3), undefined)
    assert.match(api.stderr, /audit.*PUT.*\/nodes\/3\/drain.*done/)
    assert.match(api.stderr, /audit.*DELETE.*\/nodes\/3\b.*done/)
    assert.match([1, 2, 3].map((node) => cluster.process(node).stderr).join(''), /audit.*cluster command.*setAddress/)
    steady.destroy()
    await steady.finish(api.port)
    const all = [...publishers, steady]
    assertDelivery(all, await readAll(cluster.process(4).port, 'reader', lastReached(all)), { qos: 1 })
  })
})

async function conflictOf(node: ServerProcess, method: string, path: string): Promise<string> {
  const { status, body } = await adminCall<{ detail: string }>(node, method, path)
  assert.equal(status, 409)
  return body.detail
}

/** The large moves to `target`, and their total rate while they copy 12 MiB. */
async function measureMoves(node: ServerProcess, target: number): Promise<readonly [readonly ReplicaMove[], number]> {
  const copied = new Map<number, number>()
  const sampleAt = (bytes: number) =>
    until(
      async () => {
        const beforeMs = performance.now()
        const moves = (await movesAt(node)).filter((move) => move.target === target && (move.totalBytes ?? 0) > MIB)
        for (const { group, copiedBytes } of moves) copied.set(group, Math.max(copied.get(group) ?? 0, copiedBytes))
        const total = [...copied.values()].reduce((sum, some) => sum + some, 0)
        return total >= bytes && { moves, total, beforeMs, afterMs: performance.now() }
      },
      { what: `${bytes} bytes are copied`, ...SLOW },
    )
  const start = await sampleAt(4 * MIB)
  const end = await sampleAt(start.total + 12 * MIB)
  return [start.moves, (1000 * (end.total - start.total)) / (end.afterMs - start.beforeMs)]
}

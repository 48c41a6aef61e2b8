// SPDX-License-Identifier: Apache-2.0
// The audit log of a cluster: through kills, without a quorum, and on nodes with one role.
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { Seeded } from '../../fuzz/seeded.ts'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { auditEntries, summariesOf } from '../audit-entries.ts'
import { eventually, until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'

const CHANGES = 1000
const KILLS = 5
const WRITERS = 6
const SECRET = 'Hunter2-must-not-leak'

test('a cluster of three nodes', async (context) => {
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine', ADMIN_PASSWORD_SETTING] })
  const serving = new Map<number, ServerProcess>()
  const admit = async (node: number): Promise<void> => {
    await cluster.process(node).untilReady()
    await adminCall(cluster.process(node), 'GET', '/me')
    serving.set(node, cluster.process(node))
  }
  await Promise.all(cluster.nodes.map(admit))

  await context.test(`each of ${CHANGES} changes has an entry while nodes are killed`, async () => {
    const random = new Seeded(1)
    const acknowledged: string[] = []
    let [attempts, allowed] = [0, 0]
    const write = async (): Promise<void> => {
      while (acknowledged.length < CHANGES) {
        await until(() => acknowledged.length < allowed)
        const username = `user-${attempts++}`
        // A hash is cheaper to store than a password, and no less secret.
        const user =
          attempts % 50 === 0 ? { password: SECRET } : { passwordHash: `scrypt$32768$8$1$Hunter2${'A'.repeat(15)}==$${'A'.repeat(43)}=` }
        const reply = await adminCall(random.pick([...serving.values()]), 'POST', '/users', {
          username,
          allowAnonymous: true,
          ...user,
        }).catch(() => undefined)
        assert.ok(reply === undefined || reply.status < 300 || reply.status >= 500, JSON.stringify(reply))
        if (reply !== undefined && reply.status < 300) acknowledged.push(username)
      }
    }
    const kill = async (): Promise<void> => {
      for (let round = 1; round <= KILLS; round++) {
        const dueAt = (round * CHANGES) / (KILLS + 1)
        allowed = dueAt + 100
        await until(() => acknowledged.length >= dueAt, { intervalMs: 2 })
        const node = round % 2 === 1 ? await cluster.leader() : random.pick(cluster.nodes)
        serving.delete(node)
        await cluster.process(node).kill()
        await cluster.spawn(node)
        await admit(node)
      }
      allowed = Number.POSITIVE_INFINITY
    }
    await Promise.all([kill(), ...Array.from({ length: WRITERS }, write)])

    await eventually(async () => {
      const entries = await auditEntries(cluster.process(1), 'action=POST /users')
      const outcomes = new Map(entries.map(({ target, outcome }) => [target.slice('/users/'.length), outcome]))
      assert.equal(outcomes.size, entries.length)
      const applied: string[] = []
      for (let digit = 0; digit <= 9; digit++) {
        const { body } = await adminCall<{ data: { username: string }[] }>(cluster.process(2), 'GET', `/users?username=user-${digit}`)
        applied.push(...body.data.map(({ username }) => username))
      }
      assert.deepEqual(
        acknowledged.filter((name) => !applied.includes(name) || outcomes.get(name) !== 'done'),
        [],
      )
      assert.deepEqual(
        applied.filter((name) => !['done', 'unknown'].includes(outcomes.get(name) ?? '')),
        [],
      )
      assert.doesNotMatch(JSON.stringify(entries), /Hunter2/)
      const unknown = entries.filter(({ outcome }) => outcome === 'unknown').length
      context.diagnostic(`${attempts} attempts, ${acknowledged.length} acknowledged, ${applied.length} applied, ${unknown} entries unknown`)
    })
  })

  await context.test('a change without a quorum is applied, and its entry survives a kill', async () => {
    await Promise.all([2, 3].map((node) => cluster.process(node).kill()))
    assert.equal((await adminCall(cluster.process(1), 'PUT', '/log-level', { level: 'debug' })).status < 300, true)
    const spool = `${cluster.directoryOf(1)}/audit-spool`
    assert.ok(existsSync(spool))
    await cluster.process(1).kill()
    await Promise.all(cluster.nodes.map((node) => cluster.spawn(node)))
    await Promise.all(cluster.nodes.map(admit))
    await until(() => !existsSync(spool))
    assert.deepEqual(summariesOf(await auditEntries(cluster.process(3), 'action=log-level')), ['PUT /log-level /log-level done'])
  })
})

test('nodes with one role each', async (context) => {
  const options = { settings: [ADMIN_PASSWORD_SETTING, 'engine.retention.check_interval=1s'] }
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine'] }, options)
  const broker = await cluster.spawnBroker('broker', { ...options, config: '' })
  await broker.untilReady()
  const [meta, engine] = [cluster.process(1), cluster.process(2)]
  const brokerId = (await adminCall<{ nodeId: number }>(broker, 'GET', '/node')).body.nodeId

  for (const [at, node] of [meta, engine, broker].entries()) {
    await adminCall(node, 'POST', '/api-keys', { name: `local-${at}`, role: 'viewer' })
    await until(
      async () =>
        (await adminCall(node, 'POST', '/users', { username: `forwarded-${at}`, password: SECRET, allowAnonymous: true })).status < 300,
    )
  }
  await broker.reload('[log]\nlevel = "debug"\n')
  await eventually(async () => {
    const entries = (await auditEntries(meta, 'outcome=done')).filter(({ api, action }) => api !== 'cluster' && action !== 'login')
    assert.deepEqual(entries.map(({ target, node }) => `${target} ${node}`).sort(), [
      '/api-keys/local-0 1',
      '/api-keys/local-1 2',
      `/api-keys/local-2 ${brokerId}`,
      ...[0, 1, 2].map((at) => `/users/forwarded-${at} ${brokerId}`),
      `log.level ${brokerId}`,
    ])
  })
  assert.ok(summariesOf(await auditEntries(broker, 'api=cluster')).includes(`setAddress node=2 address=${cluster.addressOf(2)} done`))

  await adminCall(meta, 'PATCH', '/config', { values: { 'audit.max_age': '1s' } })
  await eventually(async () => assert.deepEqual(await auditEntries(meta), []))

  await engine.kill()
  assert.ok((await adminCall(broker, 'DELETE', '/api-keys/local-0')).status < 300)
  assert.deepEqual(summariesOf(await auditEntries(meta, 'action=DELETE')), ['DELETE /api-keys/{name} /api-keys/local-0 done'])
})

test('a node with workers records their logins, and a reload once', async (context) => {
  const settings = [ADMIN_PASSWORD_SETTING, 'audit.client_logins=true', 'broker.workers=2', `grpc_port=${await freePortsFrom(3)}`]
  const node = await ServerProcess.start({ directory: temporaryDirectory(context), settings, config: '', context })
  await (await connectAsync(`mqtt://127.0.0.1:${node.port}`)).endAsync()
  await node.reload('[log]\nlevel = "debug"\n')
  await until(() => node.stderr.split('reloaded').length > 3)
  await eventually(async () => {
    const entries = (await auditEntries(node)).filter(({ api }) => api === 'client' || api === 'node')
    assert.deepEqual(summariesOf(entries), ['login mqtt done', 'reload log.level done'])
  })
})

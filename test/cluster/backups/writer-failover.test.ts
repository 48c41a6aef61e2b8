// SPDX-License-Identifier: Apache-2.0
// Backups of three nodes continue through restarts and failures, without copying anything again.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { done } from '../operator-command.ts'
import { ProtocolTraffic } from '../protocol-traffic.ts'
import { temporaryDirectory } from '../server-process.ts'
import { byTopic, publishAll, readStored } from '../transform/transform-fixture.ts'
import { Deployment, type Point } from './deployment.ts'
import { backupSection, directoryVault, filesIn } from './stores.ts'

const ONE_COPY = '[[topic]]\nfilter = "steps/cheap"\nmodel = "independent"\nreplicas = 1\ncopies = 1\n'

test('rolling restarts and failovers cause no new base, and the last point has everything', async (context) => {
  const store = temporaryDirectory(context)
  const cluster = await Deployment.start(context, 'combined', directoryVault(store))
  let serving = cluster
  const traffic = new ProtocolTraffic(context, 'steady', () => [serving.broker])
  await traffic.progress()
  await cluster.reload(cluster.tables + backupSection())
  await cluster.untilNextPoint()
  const bases = (): readonly string[] => [...filesIn(store).keys()].filter((name) => name.includes('/bases/'))
  const firstBases = bases()
  assert.notDeepEqual(firstBases, [])

  await traffic.during(async () => {
    for (const node of cluster.nodes) await cluster.restart(node)
    await cluster.untilNextPoint()
  }, 300)
  assert.deepEqual(bases(), firstBases)

  const writer = await until(async () => (await cluster.status()).node)
  const witness = writer === 1 ? 2 : 1
  await traffic.during(async () => {
    await cluster.process(writer).kill()
    await until(async () => ((await cluster.status(witness)).node ?? writer) !== writer)
    await cluster.untilNextPoint(witness)
    await cluster.startNodes([writer])
  }, 300)
  await cluster.writePoint()
  assert.deepEqual(bases(), firstBases)

  await cluster.destroy()
  serving = await Deployment.plan(context, 'standalone', directoryVault(store))
  await serving.restoreAndStart('--take-over')
  await traffic.progress()
  await traffic.verify()
})

test('while a log with one copy is unavailable, points are partial', async (context) => {
  const tables = directoryVault(temporaryDirectory(context)) + ONE_COPY
  const cluster = await Deployment.start(context, 'combined', tables + backupSection())
  await publishAll(cluster.process().port, [
    ['steps/cheap', 'early'],
    ['steps/safe', 'early'],
  ])
  await cluster.writePoint()
  const host = await until(() => cluster.nodes.find((node) => filesIn(cluster.dataPath(node), 'logs/').size > 0))
  const other = host === 1 ? 2 : 1
  await cluster.process(host).kill()
  await publishAll(cluster.process(other).port, [['steps/safe', 'late']])
  const partial = await eventually(() => cluster.ask<Point>('POST', '/backups/points', undefined, other))
  assert.equal(partial.state, 'partial')
  const writer = await until(async () => (await cluster.status(other)).node)
  await eventually(async () => assert.match((await cluster.alarm(writer)) ?? '', /steps\/cheap.* is unavailable/))
  const copy = await Deployment.plan(context, 'standalone', tables)

  await context.test('a restore takes the last complete point, and mentions the partial one', async () => {
    assert.match(await done(copy.restore(['--check'])), /warning: point \S+ of \S+ is later, but partial: --allow-partial takes it/)
    const { code, stderr } = await copy.restore(['--point', partial.id])
    assert.match(stderr, /lacks the newest messages of .*steps\/cheap.*pass --allow-partial/)
    assert.equal(code, 2)
  })

  await context.test('--allow-partial restores the other logs in full, and the earlier messages of that one', async () => {
    assert.match(await copy.restoreAndStart('--allow-partial'), /warning: .*steps\/cheap.* was unavailable/)
    await publishAll(copy.process().port, [['steps/cheap', 'new']])
    const stored = await readStored(await ConnectorApi.login(copy.process().httpPort), 'steps/#')
    assert.deepEqual(byTopic(stored), { 'steps/cheap': ['early', 'new'], 'steps/safe': ['early', 'late'] })
  })

  await context.test('points are complete again when the log returns', async () => {
    await cluster.startNodes([host])
    await cluster.untilNextPoint()
    await until(async () => (await cluster.alarm()) === undefined)
  })
})

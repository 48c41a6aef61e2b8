// SPDX-License-Identifier: Apache-2.0
// docker-compose.split.yml without Docker, through the procedures of docs/start/containers.md.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { test } from 'node:test'
import type { ClusterStatus } from '../../../src/cli/cluster/cluster-inspector.ts'
import { eventually } from '../eventually.ts'
import { Containers, IMAGE_CONFIG, servicesOf } from './compose-containers.ts'
import { NamedHosts } from './named-hosts.ts'
import { type Broker, StoredMessages } from './stored-messages.ts'

test('the split layout keeps every message while engines are added, moved, emptied and removed', async (context) => {
  const services = servicesOf('docker-compose.split.yml')
  const initial = Object.entries(services).flatMap(([name, { deploy }]) =>
    deploy === undefined ? [name] : Array.from({ length: deploy.replicas }, (_, index) => `${name}-${index + 1}`),
  )
  const names = [...initial, 'engine-4', 'broker-3']
  const hosts = NamedHosts.open(context, names)
  if (hosts === undefined) return context.skip('hosts of their own take Linux, root and iproute2')
  const addressOf = (name: string): string => `10.213.0.${names.indexOf(name) + 1}`
  for (const name of names) hosts.join(name, addressOf(name))
  const containers = new Containers(context, services, hosts)
  const up = (...some: readonly string[]): Promise<unknown> =>
    Promise.all(some.map(async (name) => (await containers.start(name)).untilReady()))
  const broker = (name: string): Broker => ({ prefix: hosts.commandOn(name), port: containers.process(name).port })
  const ctl = (...words: readonly (string | number)[]): Promise<string> =>
    containers.exec('meta1', ['ctl', 'cluster', '--timeout', '150s', ...words.map(String)])
  const status = async (): Promise<ClusterStatus> => JSON.parse(await ctl('status', '--json')) as ClusterStatus
  const idOf = (name: string): number => Number(/"node_id":([0-9]*)/.exec(readFileSync(`${containers.dataOf(name)}/identity`, 'utf8'))?.[1])
  const engineIds = (): ReadonlySet<number> => new Set(['engine-1', 'engine-2', 'engine-3'].map(idOf))
  const directoryOf = (name: string): string => readlinkSync(containers.dataOf(name))
  const directories = (): readonly string[] => readdirSync(dirname(directoryOf('engine-1'))).sort()
  const deleteUnlessLocked = (directory: string): number | null =>
    spawnSync('flock', ['--verbose', '-n', directory, 'rm', '-r', directory]).status
  const remove = (...some: readonly string[]): Promise<unknown> => Promise.all(some.map((name) => containers.remove(name)))
  const untilVoting = (...engines: readonly number[]): Promise<void> =>
    eventually(
      async () => {
        const logs = (await status()).groups.filter(({ votesMax }) => votesMax > 0)
        assert.deepEqual(new Set(logs.flatMap(({ voters }) => voters)), new Set(engines.map((number) => idOf(`engine-${number}`))))
        for (const { voters } of logs) assert.equal(voters.length, 3)
      },
      { intervalMs: 4_000, timeoutMs: 150_000 },
    )

  await up(...initial.toReversed())
  await untilVoting(1, 2, 3)
  for (const name of ['meta1', 'engine-1', 'broker-1']) containers.checkHealth(name)
  const messages = await StoredMessages.subscribe(broker('broker-1'))
  await messages.publish(broker('broker-2'), 'at first')

  await context.test('each engine holds the lock of its own directory, and ctl finds its credentials there', async () => {
    assert.equal(deleteUnlessLocked(directoryOf('engine-1')), 1)
    assert.deepEqual(directories(), ['1', '2', '3'])
    const settings = await containers.exec('engine-2', ['ctl', 'config', '--output', 'json', '--config', IMAGE_CONFIG])
    assert.match(settings, /engine-2\/home\/node\/data/)
  })

  await context.test('scaling up needs no command', async () => {
    await up('engine-4', 'broker-3')
    await untilVoting(1, 2, 3, 4)
    await messages.publish(broker('broker-3'), 'scaled up')
  })

  await context.test('a recreated replica prefers the directory last in use to a lower one left by a scale-down', async () => {
    const ids = ['engine-4', 'engine-1'].map(idOf)
    await remove('engine-1')
    await remove('engine-4')
    await up('engine-1')
    await up('engine-4')
    assert.deepEqual(['engine-1', 'engine-4'].map(idOf), ids)
  })

  const removedDirectory = directoryOf('engine-4')
  await context.test('scaling down takes a drain', async () => {
    const id = idOf('engine-4')
    await ctl('drain', id)
    await remove('engine-4', 'broker-3')
    await ctl('remove', id)
    await untilVoting(1, 2, 3)
    await messages.publish(broker('broker-1'), 'scaled down')
  })

  await context.test('after down and up the same engines are back', async () => {
    const ids = engineIds()
    await remove(...initial)
    const early = await containers.start('engine-1')
    await early.untilWritten('waiting for the meta nodes')
    assert.equal(await early.stop(), 0)
    await up(...initial)
    assert.deepEqual(engineIds(), ids)
    await messages.publish(broker('broker-1'), 'down and up')
  })

  await context.test('scaling up skips the directory of a removed engine', async () => {
    await up('engine-4')
    assert.equal(idOf('engine-4'), 1_000_005)
    assert.deepEqual(directories(), ['1', '2', '3', '4', '5'])
    assert.equal(deleteUnlessLocked(removedDirectory), 0)
  })

  await context.test('the replica of a wrongly removed engine idles, then takes the directory that the scale-down frees', async () => {
    await ctl('drain', idOf('engine-2'))
    await ctl('remove', idOf('engine-2'))
    await containers.process('engine-2').stop()
    const restarted = await containers.start('engine-2')
    await restarted.untilWritten('this replica is idle')
    assert.throws(() => containers.checkHealth('engine-2'), /ECONNREFUSED/)
    await remove('engine-4')
    await restarted.untilReady()
    assert.equal(idOf('engine-2'), 1_000_005)
    await untilVoting(1, 2, 3)
  })

  await context.test('two engines swap addresses and keep their ids', async () => {
    const swapped = ['engine-1', 'engine-2']
    const ids = swapped.map(idOf)
    await Promise.all(swapped.map((name) => containers.process(name).kill()))
    hosts.join('engine-1', addressOf('engine-2'))
    hosts.join('engine-2', addressOf('engine-1'))
    await up(...swapped)
    await ctl('wait')
    const { nodes } = await status()
    assert.deepEqual(
      ids.map((id) => nodes.find(({ node }) => node === id)?.address),
      swapped.toReversed().map((name) => `${addressOf(name)}:1228`),
    )
    await messages.publish(broker('broker-2'), 'swapped')
  })

  await context.test('an engine whose directory is lost joins under a new id, and the old id can be removed', async () => {
    const old = idOf('engine-3')
    await containers.process('engine-3').kill()
    rmSync(directoryOf('engine-3'), { recursive: true })
    await up('engine-3')
    assert.equal(idOf('engine-3'), 1_000_006)
    assert.match(await ctl('status'), new RegExp(`node ${old} does not answer: .*another node now has its last address`))
    await messages.publish(broker('broker-1'), 'emptied')
    await ctl('drain', old)
    await ctl('remove', old)
    await untilVoting(1, 2, 3)
  })

  await messages.verify(broker('broker-2'))
})

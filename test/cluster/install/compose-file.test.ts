// SPDX-License-Identifier: Apache-2.0
// Tests the Compose files without Docker: each service runs with its environment, command, volumes and host name.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServerProcess } from '../server-process.ts'
import { Containers, servicesOf } from './compose-containers.ts'
import { NamedHosts } from './named-hosts.ts'

test('the three services form a cluster in any start order, and find a node that returns at another address', async (context) => {
  const services = servicesOf('docker-compose.cluster.yml')
  const names = Object.keys(services)
  const hosts = NamedHosts.open(context, names)
  if (hosts === undefined) return context.skip('hosts of their own take Linux, root and iproute2')
  const containers = new Containers(context, services, hosts)

  // As in Docker, a name resolves only once its container has started.
  const processes: ServerProcess[] = []
  for (const [index, name] of names.entries()) {
    hosts.join(name, `10.213.0.${index + 1}`)
    processes.push(await containers.start(name))
    if (index === 0) await processes[0]?.untilWritten('cannot communicate with another node')
  }
  await Promise.all(processes.map((process) => process.untilReady()))
  for (const name of names) containers.checkHealth(name)
  const drew = processes.filter(({ stderr }) => stderr.includes('wrote a new secret for the cluster'))
  assert.deepEqual(drew, [processes[0]], 'the secret is drawn once')

  const [first] = names as [string]
  await processes[0]?.kill()
  hosts.join(first, '10.213.0.11')
  const back = await containers.start(first)
  await back.untilReady()
  containers.checkHealth(first)
})

test('no service depends on another, which would deadlock the start', () => {
  for (const file of ['docker-compose.cluster.yml', 'docker-compose.scaled.yml', 'docker-compose.split.yml'])
    for (const [name, service] of Object.entries(servicesOf(file))) assert.equal(service.depends_on, undefined, name)
})

test('the broker service scales: each replica joins automatically, and only brokers serve clients', async (context) => {
  const services = servicesOf('docker-compose.scaled.yml')
  const storageNodes = Object.keys(services).filter((name) => name !== 'broker')
  const brokers = ['broker-1', 'broker-2']
  const hosts = NamedHosts.open(context, [...storageNodes, ...brokers])
  if (hosts === undefined) return context.skip('hosts of their own take Linux, root and iproute2')
  const containers = new Containers(context, services, hosts)
  for (const [index, name] of [...storageNodes, ...brokers].entries()) hosts.join(name, `10.213.0.${index + 21}`)
  const processes = await Promise.all([
    ...storageNodes.map((name) => containers.start(name)),
    ...brokers.map((name) => containers.start(name)),
  ])
  await Promise.all(processes.map((process) => process.untilReady()))
  for (const name of storageNodes) containers.checkHealth(name)
  for (const name of brokers) containers.checkHealth(name)
  assert.deepEqual(
    processes.map(({ stdout }) => / mqtt /.test(stdout)),
    [false, false, false, true, true],
    'only brokers serve clients',
  )
  for (const process of processes.slice(3)) assert.equal(await process.stop(), 0)
})

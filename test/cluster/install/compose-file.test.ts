// SPDX-License-Identifier: Apache-2.0
// The files for docker compose without Docker: their services run with their environment, command and volumes, on hosts that have their names.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { parse } from 'yaml'
import { ServerProcess, type TestLife, temporaryDirectory } from '../server-process.ts'
import { IMAGE_ENVIRONMENT } from './image-environment.ts'
import { NamedHosts } from './named-hosts.ts'

const repositoryFile = (name: string): string => fileURLToPath(new URL(`../../../../${name}`, import.meta.url))

interface Service {
  readonly command?: readonly string[]
  readonly environment: Readonly<Record<string, string>>
  /** 'volume:/path' */
  readonly volumes: readonly string[]
  /** '/path:options' */
  readonly tmpfs?: readonly string[]
  readonly depends_on?: unknown
}

type Services = Readonly<Record<string, Service>>

const servicesOf = (file: string): Services =>
  (parse(readFileSync(repositoryFile(file), 'utf8'), { merge: true }) as { readonly services: Services }).services

class Containers {
  readonly #context: TestLife
  readonly #services: Services
  readonly #hosts: NamedHosts
  readonly #directory: string
  readonly #processes = new Map<string, ServerProcess>()

  constructor(context: TestLife, services: Services, hosts: NamedHosts) {
    this.#context = context
    this.#services = services
    this.#hosts = hosts
    this.#directory = temporaryDirectory(context)
  }

  /** `service`: one that may have several containers. */
  async start(name: string, service = name): Promise<ServerProcess> {
    const { command = [] } = this.#services[service] as Service
    const environment = this.#environment(name, service)
    const process = await ServerProcess.spawn({
      directory: environment['ROBUSTMQ_DATA_PATH'] as string,
      environment,
      options: command,
      prefix: this.#hosts.commandOn(name),
      context: this.#context,
    })
    this.#processes.set(name, process)
    return process
  }

  /** Runs the health check of the image on the host of a service. Throws when the node is not healthy. */
  checkHealth(name: string, service = name): void {
    const [program, ...words] = [...this.#hosts.commandOn(name), process.execPath, repositoryFile('scripts/container-health.mjs')]
    const pid = this.#processes.get(name)?.pid
    execFileSync(program as string, [...words, String(pid)], {
      env: { ...process.env, ...this.#environment(name, service) },
      stdio: 'pipe',
    })
  }

  /** With the volumes in a directory of the test. */
  #environment(name: string, service: string): Readonly<Record<string, string>> {
    const { environment, volumes, tmpfs = [] } = this.#services[service] as Service
    const own = tmpfs.map((place) => [`${name}${place.split(':')[0]}`, place.split(':')[0]] as [string, string])
    const places = [...volumes.map((volume) => volume.split(':') as [string, string]), ...own]
    for (const [volume] of places) mkdirSync(`${this.#directory}/${volume}`, { recursive: true })
    const inVolume = (value: string): string => {
      const place = places.find(([, path]) => value === path || value.startsWith(`${path}/`))
      return place === undefined ? value : `${this.#directory}/${place[0]}${value.slice(place[1].length)}`
    }
    const all = Object.entries({ ...IMAGE_ENVIRONMENT, ...environment })
    return Object.fromEntries(all.map(([variable, value]) => [variable, inVolume(value as string)]))
  }
}

test('the three services form a cluster, whichever is there first, and find one that comes back with another address', async (context) => {
  const services = servicesOf('docker-compose.cluster.yml')
  const names = Object.keys(services)
  const hosts = NamedHosts.open(context, names)
  if (hosts === undefined) return context.skip('hosts of their own take Linux, root and iproute2')
  const containers = new Containers(context, services, hosts)

  // As in Docker, a name is known from the start of its container on.
  const processes: ServerProcess[] = []
  for (const [index, name] of names.entries()) {
    hosts.join(name, `10.213.0.${index + 1}`)
    processes.push(await containers.start(name))
    if (index === 0) await processes[0]?.untilWritten('cannot talk to another node')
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

test('no service waits for another, or none would begin', () => {
  for (const file of ['docker-compose.cluster.yml', 'docker-compose.scaled.yml'])
    for (const [name, service] of Object.entries(servicesOf(file))) assert.equal(service.depends_on, undefined, name)
})

test('of the service of brokers there may be several: each joins by itself, and they alone serve clients', async (context) => {
  const services = servicesOf('docker-compose.scaled.yml')
  const keepers = Object.keys(services).filter((name) => name !== 'broker')
  const brokers = ['broker-1', 'broker-2']
  const hosts = NamedHosts.open(context, [...keepers, ...brokers])
  if (hosts === undefined) return context.skip('hosts of their own take Linux, root and iproute2')
  const containers = new Containers(context, services, hosts)
  for (const [index, name] of [...keepers, ...brokers].entries()) hosts.join(name, `10.213.0.${index + 21}`)
  const processes = await Promise.all([
    ...keepers.map((name) => containers.start(name)),
    ...brokers.map((name) => containers.start(name, 'broker')),
  ])
  await Promise.all(processes.map((process) => process.untilReady()))
  for (const name of keepers) containers.checkHealth(name)
  for (const name of brokers) containers.checkHealth(name, 'broker')
  assert.deepEqual(
    processes.map(({ stdout }) => / mqtt /.test(stdout)),
    [false, false, false, true, true],
    'only brokers serve clients',
  )
  for (const process of processes.slice(3)) assert.equal(await process.stop(), 0)
})

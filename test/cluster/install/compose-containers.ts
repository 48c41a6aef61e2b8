// SPDX-License-Identifier: Apache-2.0
// Runs the services of a Compose file as processes. The replicas of a service are named SERVICE-1, SERVICE-2 and so on.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parse } from 'yaml'
import { ServerProcess, type TestLife, temporaryDirectory } from '../server-process.ts'
import { IMAGE_ENVIRONMENT } from './image-environment.ts'
import type { NamedHosts } from './named-hosts.ts'
import { runOn } from './stored-messages.ts'

const repositoryFile = (name: string): string => fileURLToPath(new URL(`../../../../${name}`, import.meta.url))

interface Service {
  readonly command?: readonly string[]
  readonly environment: Readonly<Record<string, string>>
  /** 'volume:/path', or '/path' for an anonymous volume. */
  readonly volumes: readonly string[]
  /** '/path:options' */
  readonly tmpfs?: readonly string[]
  readonly deploy?: { readonly replicas: number }
  readonly depends_on?: unknown
}

type Services = Readonly<Record<string, Service>>

export const servicesOf = (file: string): Services =>
  (parse(readFileSync(repositoryFile(file), 'utf8'), { merge: true }) as { readonly services: Services }).services

export class Containers {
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

  async start(name: string): Promise<ServerProcess> {
    const { command = [] } = this.#serviceOf(name)
    const environment = this.#environment(name)
    const process = await ServerProcess.spawn({
      directory: this.dataOf(name),
      environment,
      options: command,
      prefix: this.#hosts.commandOn(name),
      context: this.#context,
    })
    this.#processes.set(name, process)
    return process
  }

  /** Runs the health check of the image on the host of a service. Throws when the node is not healthy. */
  checkHealth(name: string): void {
    const [program, ...words] = [...this.#hosts.commandOn(name), process.execPath, repositoryFile('scripts/container-health.mjs')]
    const pid = this.#processes.get(name)?.pid
    execFileSync(program as string, [...words, String(pid)], {
      env: { ...process.env, ...this.#environment(name) },
      stdio: 'pipe',
    })
  }

  process(name: string): ServerProcess {
    return this.#processes.get(name) ?? assert.fail(`${name} was never started`)
  }

  dataOf(name: string): string {
    return this.#environment(name)['ROBUSTMQ_DATA_PATH'] as string
  }

  /** Runs `robustmq` as `docker compose exec` would. */
  exec(name: string, words: readonly string[]): Promise<string> {
    return runOn(this.#hosts.commandOn(name), words, this.#environment(name))
  }

  #serviceOf(name: string): Service {
    return this.#services[name.replace(/-\d+$/, '')] as Service
  }

  /** With the volumes in a directory of the test. */
  #environment(name: string): Readonly<Record<string, string>> {
    const { environment, volumes, tmpfs = [] } = this.#serviceOf(name)
    const isNamed = (volume: string): boolean => volume.includes(':')
    const own = [...tmpfs, ...volumes.filter((volume) => !isNamed(volume))].map(
      (place) => [`${name}${place.split(':')[0]}`, place.split(':')[0]] as [string, string],
    )
    const places = [...volumes.filter(isNamed).map((volume) => volume.split(':') as [string, string]), ...own]
    for (const [volume] of places) mkdirSync(`${this.#directory}/${volume}`, { recursive: true })
    const inVolume = (value: string): string => {
      const place = places.find(([, path]) => value === path || value.startsWith(`${path}/`))
      return place === undefined ? value : `${this.#directory}/${place[0]}${value.slice(place[1].length)}`
    }
    const all = Object.entries({ ...IMAGE_ENVIRONMENT, ...environment })
    return Object.fromEntries(all.map(([variable, value]) => [variable, inVolume(value as string)]))
  }
}

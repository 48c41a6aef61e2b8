// SPDX-License-Identifier: Apache-2.0
// Runs the services of a Compose file as processes. The replicas of a service are named SERVICE-1, SERVICE-2 and so on.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parse } from 'yaml'
import { ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { IMAGE_ENVIRONMENT } from './image-environment.ts'
import type { NamedHosts } from './named-hosts.ts'
import { runOn } from './stored-messages.ts'

const repositoryFile = (name: string): string => fileURLToPath(new URL(`../../../../${name}`, import.meta.url))

/** `/app/config.toml` of the image. */
export const IMAGE_CONFIG = repositoryFile('config.toml')

/** Stands for the writable layer of a container, which survives a restart but not a removal. */
const HOME = '/home/node'

interface Service {
  /** A shell script of the image, which wraps the node. */
  readonly entrypoint?: readonly [shell: string, script: string, volume: string, ...node: string[]]
  readonly command?: readonly string[]
  readonly environment: Readonly<Record<string, string>>
  /** 'volume:/path' */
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
  readonly #context: TestScope
  readonly #services: Services
  readonly #hosts: NamedHosts
  readonly #directory: string
  readonly #processes = new Map<string, ServerProcess>()

  constructor(context: TestScope, services: Services, hosts: NamedHosts) {
    this.#context = context
    this.#services = services
    this.#hosts = hosts
    this.#directory = temporaryDirectory(context)
  }

  async start(name: string): Promise<ServerProcess> {
    const { command = [], entrypoint } = this.#serviceOf(name)
    const wrapper = entrypoint ? [entrypoint[0], repositoryFile(`scripts/${entrypoint[1]}`), this.#hostPath(name, entrypoint[2])] : []
    const config = entrypoint?.includes('--config') ? ['--config', IMAGE_CONFIG] : []
    const environment = this.#environment(name)
    const process = await ServerProcess.spawn({
      directory: this.dataOf(name),
      environment,
      options: [...config, ...command],
      prefix: [...this.#hosts.commandOn(name), ...wrapper],
      context: this.#context,
    })
    this.#processes.set(name, process)
    return process
  }

  /** Stops a container and deletes all its files but those in named volumes, as `down` and a scale-down do. */
  async remove(name: string): Promise<void> {
    await this.process(name).stop()
    rmSync(`${this.#directory}/containers/${name}`, { recursive: true })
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
    return runOn(this.#hosts.commandOn(name), words, {
      ...this.#environment(name),
      ROBUSTMQ_HTTP_PORT: String(this.process(name).httpPort),
    })
  }

  #serviceOf(name: string): Service {
    return this.#services[name.replace(/-\d+$/, '')] as Service
  }

  /** The service's environment, with its volumes mapped to the test's directory. */
  #environment(name: string): Readonly<Record<string, string>> {
    const all = Object.entries({ ...IMAGE_ENVIRONMENT, ...this.#serviceOf(name).environment })
    return Object.fromEntries(all.map(([variable, value]) => [variable, this.#hostPath(name, value)]))
  }

  /** Maps a path in a container to the test's directory. Any other value is returned as it is. */
  #hostPath(name: string, value: string): string {
    const { volumes, tmpfs = [] } = this.#serviceOf(name)
    const own = [HOME, ...tmpfs.map((mount) => mount.split(':')[0])].map((path) => `containers/${name}${path}:${path}`)
    const mounts = [...volumes, ...own].map((mount) => mount.split(':') as [string, string])
    for (const [source] of mounts) mkdirSync(`${this.#directory}/${source}`, { recursive: true })
    const mount = mounts.find(([, path]) => value === path || value.startsWith(`${path}/`))
    return mount === undefined ? value : `${this.#directory}/${mount[0]}${value.slice(mount[1].length)}`
  }
}

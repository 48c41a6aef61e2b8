// SPDX-License-Identifier: Apache-2.0
// Runs the services of a Compose file as processes. The replicas of a service are named SERVICE-1, SERVICE-2 and so on.
import assert from 'node:assert/strict'
import { execFile, execFileSync, spawn } from 'node:child_process'
import { chmodSync, mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { parse } from 'yaml'
import { ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { IMAGE_ENTRYPOINT, IMAGE_ENVIRONMENT } from './image-environment.ts'
import type { NamedHosts } from './named-hosts.ts'

export const repositoryFile = (name: string): string => fileURLToPath(new URL(`../../../../${name}`, import.meta.url))

/** `/app/config.toml` of the image. */
export const IMAGE_CONFIG = repositoryFile('config.toml')

/** Stands for the writable layer of a container, which survives a restart but not a removal. */
const HOME = '/home/node'

interface Service {
  /** A shell script of the image, which wraps the node. */
  readonly entrypoint?: readonly [shell: string, script: string, volume: string, ...node: string[]]
  readonly command?: readonly string[]
  /** '127.0.0.1:published:target' */
  readonly ports?: readonly string[]
  readonly environment?: Readonly<Record<string, string>>
  /** 'volume:/path' or './file:/path:ro' */
  readonly volumes: readonly string[]
  /** '/path:options' */
  readonly tmpfs?: readonly string[]
  readonly deploy?: { readonly replicas: number }
  readonly depends_on?: unknown
}

type Services = Readonly<Record<string, Service>>

export const parseServices = (text: string): Services => (parse(text, { merge: true }) as { readonly services: Services }).services

export const servicesOf = (file: string): Services => parseServices(readFileSync(repositoryFile(file), 'utf8'))

export class Containers {
  /** Holds the volumes, and stands for the directory of the Compose file. */
  readonly directory: string
  readonly #context: TestScope
  readonly #services: Services
  readonly #hosts: NamedHosts
  readonly #processes = new Map<string, ServerProcess>()

  constructor(context: TestScope, services: Services, hosts: NamedHosts) {
    this.#context = context
    this.#services = services
    this.#hosts = hosts
    this.directory = temporaryDirectory(context)
    const program = repositoryFile(IMAGE_ENTRYPOINT[1] ?? '')
    chmodSync(program, 0o755)
    symlinkSync(program, `${this.directory}/robustmq`)
  }

  async start(name: string): Promise<ServerProcess> {
    const { command = [], entrypoint } = this.#serviceOf(name)
    const wrapper = entrypoint ? [entrypoint[0], repositoryFile(`scripts/${entrypoint[1]}`), this.#hostPath(name, entrypoint[2])] : []
    const config = entrypoint?.includes('--config') ? ['--config', IMAGE_CONFIG] : []
    const environment = this.#environment(name)
    const process = await ServerProcess.spawn({
      directory: this.dataOf(name),
      environment,
      ...(entrypoint === undefined && { executable: 'robustmq', isSingleBinary: true }),
      ports: { port: 1883, httpPort: 58080 },
      isPreconfigured: true,
      options: [...config, ...command],
      prefix: [...this.#hosts.commandOn(name), ...wrapper],
      context: this.#context,
    })
    this.#processes.set(name, process)
    return process
  }

  /** Forwards a service's published ports from `host`, which has no other route to it, through `gateway`. */
  publish(name: string, host: string, gateway: string): void {
    const relay = (on: string, from: string, to: string): void => {
      const [program = '', ...words] = [...this.#hosts.commandOn(on), 'socat', `${from},fork`, to]
      const child = spawn(program, words, { stdio: 'ignore' })
      this.#context.after(() => void child.kill())
    }
    for (const mapping of this.#serviceOf(name).ports ?? []) {
      const [address, published, target] = mapping.split(':')
      const socket = `${this.directory}/${published}.sock`
      relay(gateway, `UNIX-LISTEN:${socket}`, `TCP4:${name}:${target}`)
      relay(host, `TCP4-LISTEN:${published},bind=${address}`, `UNIX-CONNECT:${socket}`)
    }
  }

  /** Stops a container and deletes all its files but those in named volumes, as `down` and a scale-down do. */
  async remove(name: string): Promise<void> {
    await this.process(name).stop()
    rmSync(`${this.directory}/containers/${name}`, { recursive: true })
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
  async exec(name: string, words: readonly string[]): Promise<string> {
    const [program = '', ...rest] = [...this.#hosts.commandOn(name), 'robustmq', ...words]
    return (await promisify(execFile)(program, rest, { env: this.#environment(name), timeout: 180_000 })).stdout
  }

  #serviceOf(name: string): Service {
    return this.#services[name.replace(/-\d+$/, '')] as Service
  }

  /** The service's environment, with its volumes mapped to the test's directory. */
  #environment(name: string): Readonly<Record<string, string>> {
    const PATH = `${this.directory}:${dirname(process.execPath)}:${process.env['PATH']}`
    const image = { ...IMAGE_ENVIRONMENT, HOME, ROBUSTMQ_CONFIG: `/app/${IMAGE_ENVIRONMENT['ROBUSTMQ_CONFIG']}` }
    const all = Object.entries({ ...image, ...this.#serviceOf(name).environment })
    return { PATH, ...Object.fromEntries(all.map(([variable, value]) => [variable, this.#hostPath(name, value)])) }
  }

  /** Maps a path in a container to the test's directory or the repository. Any other value is returned as it is. */
  #hostPath(name: string, value: string): string {
    const { volumes, tmpfs = [] } = this.#serviceOf(name)
    const own = [HOME, ...tmpfs.map((mount) => mount.split(':')[0])].map((path) => `containers/${name}${path}:${path}`)
    const mounts = [...volumes, ...own].map((mount) => mount.split(':') as [string, string])
    for (const [source] of mounts) if (!source.startsWith('./')) mkdirSync(`${this.directory}/${source}`, { recursive: true })
    const mount = mounts.find(([, path]) => value === path || value.startsWith(`${path}/`))
    return mount === undefined
      ? value.replace(/^\/app\//, repositoryFile(''))
      : `${this.directory}/${mount[0]}${value.slice(mount[1].length)}`
  }
}

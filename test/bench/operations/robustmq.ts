// SPDX-License-Identifier: Apache-2.0
// The measured RobustMQ: one node or three, used as `default` or as a tenant.
import assert from 'node:assert/strict'
import { copyFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { stringify } from 'smol-toml'
import { MEMORY_VARIABLES } from '#base/memory-variables'
import { PASSWORD } from '../../cluster/connector-api.ts'
import { eventually } from '../../cluster/eventually.ts'
import { MetaCluster } from '../../cluster/meta-cluster.ts'
import { chooseListeners, listenerSettings } from '../../cluster/protocol-traffic.ts'
import { cheapHash } from '../../cluster/rules/matrix-node.ts'
import { EXECUTABLE, freePort, ServerProcess, type TestScope, temporaryDirectory } from '../../cluster/server-process.ts'
import { command } from './clients/command.ts'
import { HttpClient } from './clients/http.ts'
import { times } from './operation.ts'
import { type Ports, Server } from './server.ts'

export interface Layout {
  readonly nodes: number
  readonly tenant?: string | undefined
  readonly isProfiled?: boolean
  readonly executable?: string | undefined
}

interface Page<T> {
  readonly data: readonly T[]
  readonly meta?: { readonly next?: string }
}

/** The rate limit and the delay would only add idle time. */
const SETTINGS = [`admin.password=${PASSWORD}`, 'mqtt.max_connect_rate=0', 'kafka.initial_rebalance_delay=0s']
const PROFILER = { NODE_OPTIONS: `--import ${new URL('profiler.js', import.meta.url)}` }

export class Robustmq extends Server {
  readonly layout: Layout
  readonly #nodes: readonly ServerProcess[]
  readonly #http: HttpClient
  #token = ''
  #profilerSignals = 0

  private constructor(scope: TestScope, layout: Layout, nodes: readonly ServerProcess[], listeners: readonly Ports[]) {
    super(
      scope,
      nodes.map(({ pid }) => pid),
      nodes.map(({ port, httpPort }, at) => ({ ...listeners[at], sasl: listeners[at]?.kafka, mqtt: port, http: httpPort })),
    )
    this.layout = layout
    this.#nodes = nodes
    this.#http = new HttpClient(scope, this.port('http'))
  }

  static async start(scope: TestScope, layout: Layout, tables: Readonly<Record<string, unknown>> = {}): Promise<Robustmq> {
    const { nodes: count, tenant, isProfiled, executable = EXECUTABLE } = layout
    const listeners = await Promise.all(
      times(count, async () => ({ ...(await chooseListeners()), ws: await freePort(), tls: await freePort() })),
    )
    const settingsOf = (node: number): readonly string[] => {
      const { ws, tls, ...others } = listeners[node - 1] ?? assert.fail()
      return [...SETTINGS, ...listenerSettings(others), `mqtt.ws_port=${ws}`, ...('tls' in tables ? [`mqtt.tls_port=${tls}`] : [])]
    }
    const options = { config: stringify(tables), executable }
    const nodes = await withEnvironment({ ...MEMORY_VARIABLES, ...(isProfiled && PROFILER) }, async () => {
      if (count === 1)
        return [await ServerProcess.start({ ...options, directory: temporaryDirectory(scope), settings: settingsOf(1), context: scope })]
      const cluster = await MetaCluster.start(scope, { ...options, nodes: count, settings: ['roles=meta,broker,engine'], settingsOf })
      return cluster.nodes.map((node) => cluster.process(node))
    })
    const server = new Robustmq(scope, layout, nodes, listeners)
    server.#token = (
      await eventually(() => server.clusterApi<{ token: string }>('POST', '/login', { username: 'admin', password: PASSWORD }))
    ).token
    if (tenant !== undefined) {
      await server.clusterApi('PUT', `/tenants/${tenant}`, { settings: { connector_hosts: ['127.0.0.1'] } })
      await eventually(() => server.api('POST', '/users', { username: 'bench', passwordHash: cheapHash(PASSWORD), allowAnonymous: false }))
      server.login = { username: server.qualified('bench'), password: PASSWORD }
    }
    return server
  }

  /** The name of a user, key or connector as a client gives it. */
  qualified(name: string): string {
    return this.layout.tenant === undefined ? name : `${this.layout.tenant}+${name}`
  }

  /** Resolves with the body of an administrator's request to any path. */
  request(method: string, path: string, body?: unknown): Promise<string> {
    return this.#http.send(method, path, body === undefined ? undefined : JSON.stringify(body), `Bearer ${this.#token}`)
  }

  async clusterApi<T>(method: string, path: string, body?: unknown): Promise<T> {
    return JSON.parse((await this.request(method, `/api/v1${path}`, body)) || 'null') as T
  }

  /** Calls the admin API in the measured tenant. */
  api<T>(method: string, path: string, body?: unknown): Promise<T> {
    const { tenant } = this.layout
    return this.clusterApi(method, tenant === undefined ? path : `${path}${path.includes('?') ? '&' : '?'}tenant=${tenant}`, body)
  }

  /** The items of all pages. `path` has a query. */
  async list<T>(path: string): Promise<T[]> {
    const items: T[] = []
    for (let after: string | undefined = ''; after !== undefined; ) {
      const { data, meta }: Page<T> = await this.api('GET', path + after)
      items.push(...data)
      after = meta?.next ? `&after=${encodeURIComponent(meta.next)}` : undefined
    }
    return items
  }

  /** Runs the executable as the administrator, and resolves with its output. */
  run(...words: readonly string[]): Promise<string> {
    const environment = { ROBUSTMQ_URL: `http://127.0.0.1:${this.port('http')}`, ROBUSTMQ_TOKEN: this.#token }
    return command([process.execPath, this.layout.executable ?? EXECUTABLE, ...words], { environment })
  }

  /** Runs `robustmq ctl` in the measured tenant. */
  ctl(...words: readonly string[]): Promise<string> {
    return this.run('ctl', ...words, ...(this.layout.tenant === undefined ? [] : ['--tenant', this.layout.tenant]))
  }

  /** Writes each node's profile of `work` to PREFIX-NODE.cpuprofile. */
  async profile(prefix: string, work: () => Promise<unknown>): Promise<void> {
    await this.#signalProfilers()
    try {
      await work()
    } finally {
      await this.#signalProfilers()
    }
    for (const [at, { pid }] of this.#nodes.entries()) {
      const written = join(tmpdir(), `robustmq-${pid}.cpuprofile`)
      copyFileSync(written, `${prefix}-${at + 1}.cpuprofile`)
      rmSync(written)
    }
  }

  async #signalProfilers(): Promise<void> {
    const answer = `profiler signal ${++this.#profilerSignals}\n`
    for (const { pid } of this.#nodes) process.kill(pid, 'SIGUSR2')
    await Promise.all(this.#nodes.map((node) => node.untilWritten(answer)))
  }
}

/** The processes that `start` spawns inherit the variables. */
async function withEnvironment<T>(variables: Readonly<Record<string, string>>, start: () => Promise<T>): Promise<T> {
  const inherited = process.env
  process.env = { ...inherited, ...variables }
  try {
    return await start()
  } finally {
    process.env = inherited
  }
}

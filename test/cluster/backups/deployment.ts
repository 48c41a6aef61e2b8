// SPDX-License-Identifier: Apache-2.0
// A standalone node or a cluster, described by configuration files, and the operator's commands for its backups.
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import type { CommandOutcome } from '../meta-cluster.ts'
import { done } from '../operator-command.ts'
import { type Broker, chooseListeners, type Listeners, listenerSettings } from '../protocol-traffic.ts'
import { EXECUTABLE, freePort, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'

export type Layout = keyof typeof LAYOUTS

export interface Point {
  readonly id: string
  readonly completedAt: string
  readonly state: string
}

export interface BackupStatus {
  readonly state: string
  readonly problem?: string
  readonly node?: number
  readonly oldestAt?: string
  readonly newestAt?: string
}

interface NodePlan {
  readonly roles: readonly string[]
  readonly port: number
  readonly httpPort: number
  readonly grpcPort: number
}

const ALL_ROLES = ['meta', 'broker', 'engine']
/** The roles of each node. Two meta nodes have a quorum only if both restore the same state. */
const LAYOUTS = {
  standalone: [ALL_ROLES],
  combined: [ALL_ROLES, ALL_ROLES, ALL_ROLES],
  split: [['meta'], ['meta'], ['engine'], ['engine'], ['broker']],
}
const SETTINGS = [
  `admin.password = "${PASSWORD}"`,
  'engine.stripes = 2',
  'engine.segment_bytes = "1MiB"',
  'engine.retention.check_interval = "1s"',
  'meta.data_groups = 2',
  'kafka.plain_without_tls = true',
]

export async function runCommand(words: readonly string[], executable?: string): Promise<CommandOutcome> {
  const command = await ServerProcess.run(words, executable)
  return { code: await command.exited, stdout: command.stdout, stderr: command.stderr }
}

/** Nodes count from 1. The last one serves the clients and the operator. */
export class Deployment {
  readonly nodes: readonly number[]
  /** The end of every configuration file. A change applies at the next start or reload. */
  tables: string
  /** Runs in a restore of combined nodes, while the empty ones wait to be added. */
  beforeJoining: (() => Promise<void>) | undefined
  readonly #scope: TestScope
  readonly #layout: Layout
  readonly #plans: readonly NodePlan[]
  readonly #listeners: Listeners
  readonly #directory: string
  readonly #processes = new Map<number, ServerProcess>()
  readonly #apis = new WeakMap<ServerProcess, Promise<ConnectorApi>>()
  /** Combined nodes are restored to node 1, which the others join. */
  #hasJoiners = false

  /** Starts no process. */
  static async plan(scope: TestScope, layout: Layout, tables: string): Promise<Deployment> {
    const plans: NodePlan[] = []
    for (const roles of LAYOUTS[layout])
      plans.push({ roles, port: await freePort(), httpPort: await freePort(), grpcPort: await freePort() })
    return new Deployment(scope, layout, plans, await chooseListeners(), tables)
  }

  static async start(scope: TestScope, layout: Layout, tables: string): Promise<Deployment> {
    const deployment = await Deployment.plan(scope, layout, tables)
    await deployment.startNodes()
    return deployment
  }

  private constructor(scope: TestScope, layout: Layout, plans: readonly NodePlan[], listeners: Listeners, tables: string) {
    this.#scope = scope
    this.#layout = layout
    this.#plans = plans
    this.#listeners = listeners
    this.#directory = temporaryDirectory(scope)
    this.nodes = plans.map((_, at) => at + 1)
    this.tables = tables
  }

  get broker(): Broker {
    return { ...this.#listeners, process: this.process() }
  }

  process(node = this.nodes.length): ServerProcess {
    return this.#processes.get(node) ?? assert.fail(`node ${node} was not started`)
  }

  dataPath(node = 1): string {
    return `${this.#directory}/${node}/data`
  }

  /** Writes the node's configuration file, and returns its path. */
  configFile(node = 1): string {
    mkdirSync(`${this.#directory}/${node}`, { recursive: true })
    const file = `${this.#directory}/${node}/config.toml`
    writeFileSync(file, this.#configOf(node))
    return file
  }

  /** Resolves when the nodes are ready, and all replicas are in place. */
  async startNodes(nodes = this.nodes, executable = EXECUTABLE): Promise<void> {
    for (const node of nodes) await this.#spawn(node, executable)
    await this.#untilReady(nodes)
  }

  async restart(node: number): Promise<void> {
    assert.equal(await this.process(node).stop(), 0)
    await this.startNodes([node])
  }

  /** Unlike `restart`, waits for no other node. */
  async restartAlone(node: number): Promise<void> {
    assert.equal(await this.process(node).stop(), 0)
    await this.#spawn(node)
    await this.process(node).untilReady()
  }

  async reload(tables: string): Promise<void> {
    this.tables = tables
    await Promise.all(this.nodes.map((node) => this.process(node).reload(this.#configOf(node))))
  }

  /** Kills all nodes, and deletes their data. */
  async destroy(): Promise<void> {
    await Promise.all([...this.#processes.values()].map((process) => process.kill()))
    for (const node of this.nodes) rmSync(this.dataPath(node), { recursive: true, force: true })
  }

  /** Runs `robustmq restore` for one node. */
  restore(options: readonly string[] = [], node = 1): Promise<CommandOutcome> {
    return runCommand(['restore', this.configFile(node), '--archive', 'vault', ...options])
  }

  /** Follows the manual's procedure for the layout. Resolves with the output of the last restore. */
  async restoreAndStart(...options: readonly string[]): Promise<string> {
    this.#hasJoiners = this.#layout === 'combined'
    let output = ''
    for (const node of this.#layout === 'split' ? [1, 2, 3] : [1]) output = await done(this.restore(options, node))
    for (const node of this.nodes) await this.#spawn(node)
    if (this.#hasJoiners) {
      await this.process(1).untilReady()
      await this.beforeJoining?.()
      for (const node of [2, 3]) await this.#ctlCluster('add', String(node), this.#addressOf(node))
      await this.#ctlCluster('promote', '2', '3')
    }
    await this.#untilReady(this.nodes)
    return output
  }

  ctl(...words: readonly string[]): Promise<CommandOutcome> {
    return runCommand(['ctl', ...words, '--set', `http_port=${this.process().httpPort}`, '--set', `admin.password=${PASSWORD}`])
  }

  async ask<Reply>(method: string, path: string, body?: unknown, node?: number): Promise<Reply> {
    const process = this.process(node)
    const api = this.#apis.get(process) ?? eventually(() => ConnectorApi.login(process.httpPort))
    this.#apis.set(process, api)
    return (await (await api).ask(method, path, body)) as Reply
  }

  status(node?: number): Promise<BackupStatus> {
    return eventually(() => this.ask('GET', '/backups', undefined, node))
  }

  /** Retries until a complete point has everything that was acknowledged before the call. */
  writePoint(node?: number): Promise<Point> {
    return eventually(async () => {
      const point = await this.ask<Point>('POST', '/backups/points', undefined, node)
      assert.equal(point.state, 'complete')
      return point
    })
  }

  /** Waits for a complete point that nobody has asked for. */
  async untilNextPoint(node?: number): Promise<void> {
    const sinceMs = Date.now()
    let status: BackupStatus | undefined
    const isNewer = async (): Promise<boolean> => {
      status = await this.status(node)
      return status.state === 'ok' && Date.parse(status.newestAt ?? '') > sinceMs
    }
    await until(isNewer, { what: () => `there is no new point: ${JSON.stringify(status)}`, intervalMs: 200 })
  }

  /** The message of the backup alarm, while `node` raises it, or by default any node. */
  async alarm(node?: number): Promise<string | undefined> {
    const path = node === undefined ? '/alarms' : `/alarms?node=${node}`
    const { data } = await eventually(() => this.ask<{ data: { name: string; message: string }[] }>('GET', path, undefined, node))
    return data.find(({ name }) => name === 'backup')?.message
  }

  async #spawn(node: number, executable = EXECUTABLE): Promise<void> {
    const options = ['--config', this.configFile(node)]
    const [directory, ports] = [`${this.#directory}/${node}`, this.#planOf(node)]
    this.#processes.set(
      node,
      await ServerProcess.spawn({ directory, options, ports, executable, isPreconfigured: true, context: this.#scope }),
    )
  }

  async #untilReady(nodes: readonly number[]): Promise<void> {
    await Promise.all(nodes.map((node) => this.process(node).untilReady()))
    if (this.#layout !== 'standalone') await this.#ctlCluster('wait')
  }

  #ctlCluster(...words: readonly string[]): Promise<string> {
    return done(runCommand(['ctl', 'cluster', '--config', this.configFile(1), ...words]))
  }

  #planOf(node: number): NodePlan {
    return this.#plans[node - 1] ?? assert.fail(`there is no node ${node}`)
  }

  #addressOf(node: number): string {
    return `127.0.0.1:${this.#planOf(node).grpcPort}`
  }

  #configOf(node: number): string {
    const { port, httpPort } = this.#planOf(node)
    const lines = [
      `data_path = "${this.dataPath(node)}"`,
      `http_port = ${httpPort}`,
      `mqtt = { tcp_port = ${port}, tls_port = 0, ws_port = 0, wss_port = 0 }`,
      ...SETTINGS,
      ...(node === this.nodes.length ? listenerSettings(this.#listeners) : []),
      ...(this.#layout === 'standalone' ? [] : this.#membershipOf(node)),
    ]
    return `${lines.join('\n')}\n${this.tables}`
  }

  #membershipOf(node: number): readonly string[] {
    const { roles, grpcPort } = this.#planOf(node)
    const metas = this.#hasJoiners ? [...new Set([1, node])] : this.nodes.filter((other) => this.#planOf(other).roles.includes('meta'))
    return [
      `roles = ${JSON.stringify(roles)}`,
      `grpc_port = ${grpcPort}`,
      'cluster.secret = "a_secret_of_this_test"',
      `meta_addrs = { ${metas.map((meta) => `${meta} = "${this.#addressOf(meta)}"`).join(', ')} }`,
      ...(roles.includes('meta') ? [`node_id = ${node}`] : []),
      ...(this.#hasJoiners && node > 1 ? ['join = true'] : []),
    ]
  }
}

// SPDX-License-Identifier: Apache-2.0
// A cluster of real processes that share metadata, a client of its key-value store, and histories of what several clients saw.
// Most process tests load this file, so it imports single modules: a layer's index would load hundreds.
import assert from 'node:assert/strict'
import { mkdirSync, rmSync } from 'node:fs'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvClient } from '#contract/client/kv-client'
import type { MetaGroupStatus } from '#contract/client/meta-admin-client'
import type { OperatorClient } from '#server'
import { ClusterKvClient } from '../../src/meta/remote/cluster-kv-client.ts'
import { RpcAdminClient } from '../../src/meta/remote/rpc-admin-client.ts'
import { RpcKvClient } from '../../src/meta/remote/rpc-kv-client.ts'
import { CryptoRandom } from '../../src/runtime/crypto-random.ts'
import { NodeClock } from '../../src/runtime/node-clock.ts'
import { directSocket } from '../../src/runtime/socket/direct-socket.ts'
import { createOperatorClient } from '../../src/server/grpc/operator-client.ts'
import { checkLinearizable, type Model, type Operation } from '../sim/cluster/checker/linearizability.ts'
import { eventually, until } from './eventually.ts'
import { emulationEnvironment, type Release } from './release.ts'
import { EXECUTABLE, freePort, requireRunning, ServerProcess, type TestScope, temporaryDirectory } from './server-process.ts'

const SECRET = 'a_secret_of_this_test'

export interface MetaClusterOptions {
  readonly nodes?: number
  /** The node's advertised address, if it differs from its listen address. */
  readonly reach?: (node: number, port: number) => Promise<string>
  /** Settings for every node, such as 'engine.wal_bytes=16MiB'. */
  readonly settings?: readonly string[]
  /** Per-node settings, applied after `settings`. */
  readonly settingsOf?: (node: number) => readonly string[]
  /** Text of the configuration file of every node. */
  readonly config?: string
  /** The first node runs standalone until it is restarted. */
  readonly isAlone?: boolean
  /** Called with the data directory of the first node before it starts. */
  readonly prepare?: (directory: string) => Promise<void>
  /** Overrides the built executable for the first start of all nodes. */
  readonly executable?: string
  /** The release that the nodes emulate. */
  readonly release?: Release
}

/** The roles of each node, as in 'meta,engine'. Node ids count from 1 through the founders and then the joiners. */
export interface RoleLayout {
  /** The nodes of meta_addrs. */
  readonly founders: readonly string[]
  /** Added with `ctl cluster add`, and promoted if they have the meta role. */
  readonly joiners?: readonly string[]
  /** Number of nodes with the broker role alone. */
  readonly brokers?: number
}

export const SPLIT_LAYOUT: RoleLayout = { founders: ['meta', 'meta', 'meta'], joiners: ['engine', 'engine', 'engine'], brokers: 2 }

/** The result of a `ctl` command. */
export interface CommandOutcome {
  readonly code: number | string
  readonly stdout: string
  readonly stderr: string
}

export class MetaCluster {
  readonly #context: TestScope
  readonly #directory: string
  readonly #ports: Map<number, number>
  readonly #reached: Map<number, string>
  readonly #processes = new Map<number, ServerProcess>()
  readonly #operator: OperatorClient
  readonly #settings: readonly string[]
  readonly #settingsOf: MetaClusterOptions['settingsOf']
  readonly #config: string | undefined
  readonly #reach: MetaClusterOptions['reach']
  readonly #founders: readonly number[]
  #brokers: readonly ServerProcess[] = []

  /** Chooses the addresses of the founders and starts no process. */
  static async plan(context: TestScope, options: MetaClusterOptions = {}): Promise<MetaCluster> {
    const { nodes = 3, reach } = options
    const ports = new Map<number, number>()
    const reached = new Map<number, string>()
    for (let node = 1; node <= nodes; node++) {
      const port = await freePort()
      ports.set(node, port)
      reached.set(node, (await reach?.(node, port)) ?? `127.0.0.1:${port}`)
    }
    return new MetaCluster(context, ports, reached, options)
  }

  static async start(context: TestScope, options: MetaClusterOptions = {}): Promise<MetaCluster> {
    const { release, executable } = options
    const cluster = await MetaCluster.plan(context, options)
    await options.prepare?.(cluster.directoryOf(1))
    if (options.isAlone === true) await cluster.#spawn(1, [], undefined, executable)
    else await Promise.all(cluster.nodes.map((node) => cluster.spawn(node, release, executable)))
    await Promise.all(cluster.nodes.map((node) => cluster.process(node).untilReady()))
    return cluster
  }

  /** Resolves when every node is ready and every log has a leader and all its voters. `settings` and `config` apply to the brokers too. */
  static async startLayout(
    context: TestScope,
    { founders, joiners = [], brokers = 0 }: RoleLayout,
    options: Pick<MetaClusterOptions, 'settings' | 'settingsOf' | 'config' | 'reach' | 'executable'> = {},
  ): Promise<MetaCluster> {
    const roles = [...founders, ...joiners]
    const settingsOf = (node: number): readonly string[] => [`roles=${roles[node - 1] ?? 'meta'}`, ...(options.settingsOf?.(node) ?? [])]
    const cluster = await MetaCluster.plan(context, { ...options, nodes: founders.length, settingsOf })
    const having = (role: string): readonly number[] => cluster.nodes.filter((node) => roles[node - 1]?.includes(role))
    await Promise.all(cluster.nodes.map((node) => cluster.spawn(node, undefined, options.executable)))
    await cluster.leader()
    for (let node = founders.length + 1; node <= roles.length; node++) {
      await cluster.spawnJoiner(node, 1, [], options.executable)
      await cluster.mustCtl('add', String(node), cluster.addressOf(node))
    }
    const promoted = having('meta').filter((node) => node > founders.length)
    if (promoted.length > 0) await cluster.mustCtl('promote', ...promoted.map(String))
    cluster.#brokers = await Promise.all(Array.from({ length: brokers }, (_, at) => cluster.spawnBroker(`broker${at + 1}`, options)))
    await Promise.all([...cluster.#processes.values(), ...cluster.brokers].map((process) => process.untilReady()))
    const engines = having('engine')
    await eventually(async () => {
      for (const { group, leader, voters, votesMax } of (await Promise.all(engines.map((node) => cluster.status(node)))).flat())
        assert.ok(leader !== 0 && voters.length >= Math.min(votesMax, engines.length), `group ${group} has a leader and all its voters`)
    })
    await cluster.mustCtl('wait')
    return cluster
  }

  private constructor(
    context: TestScope,
    ports: Map<number, number>,
    reached: Map<number, string>,
    { settings = [], settingsOf, config, reach }: MetaClusterOptions,
  ) {
    this.#context = context
    this.#settings = settings
    this.#settingsOf = settingsOf
    this.#config = config
    this.#reach = reach
    this.#founders = [...reached.keys()]
    this.#directory = temporaryDirectory(context)
    this.#ports = ports
    this.#reached = reached
    this.#operator = createOperatorClient(
      { clock: new NodeClock(), random: new CryptoRandom(), logger: SILENT },
      { clusterName: 'robustmq', nodeId: 1 },
      { protection: { secret: SECRET, tls: undefined }, messageBytesMax: 1 << 24, directSocket },
    )
    this.#updateOperatorPeers()
    context.after(() => this.disconnect())
  }

  get nodes(): readonly number[] {
    return [...this.#ports.keys()]
  }

  /** The broker-only nodes of the layout. */
  get brokers(): readonly ServerProcess[] {
    return this.#brokers
  }

  process(node: number): ServerProcess {
    const found = this.#processes.get(node)
    assert.ok(found, `node ${node} was started`)
    return found
  }

  directoryOf(node: number | string): string {
    return `${this.#directory}/${node}`
  }

  /** Starts the process of a node, with the data that it had, and does not wait. */
  spawn(node: number, release?: Release, executable?: string): Promise<ServerProcess> {
    return this.#spawn(node, [`meta_addrs=${this.#addresses()}`], release, executable)
  }

  /** Like `spawn`, for a joining node that knows only its own address and one member's. */
  async spawnJoiner(node: number, member: number, settings: readonly string[] = [], executable?: string): Promise<ServerProcess> {
    if (!this.#ports.has(node)) {
      const port = await freePort()
      this.#ports.set(node, port)
      if (this.#reach !== undefined) this.#reached.set(node, await this.#reach(node, port))
    }
    this.#updateOperatorPeers()
    const addresses = `${member}=${this.addressOf(member)},${node}=${this.addressOf(node)}`
    return this.#spawn(node, [`meta_addrs=${addresses}`, 'join=true', ...settings], undefined, executable)
  }

  /** Starts a broker-only node. The cluster assigns its id. */
  async spawnBroker(
    name: string,
    { settings = [], config, executable = EXECUTABLE }: Pick<MetaClusterOptions, 'settings' | 'config' | 'executable'> = {},
    environment = {},
  ): Promise<ServerProcess> {
    const directory = `${this.#directory}/${name}`
    mkdirSync(directory, { recursive: true })
    return await ServerProcess.spawn({
      directory,
      environment,
      executable,
      ...(config !== undefined && { config }),
      settings: [
        ...settings,
        'roles=broker',
        `grpc_port=${await freePort()}`,
        `cluster.secret=${SECRET}`,
        `meta_addrs=${this.#addresses()}`,
      ],
      context: this.#context,
    })
  }

  addressOf(node: number): string {
    return this.#reached.get(node) ?? `127.0.0.1:${this.#ports.get(node)}`
  }

  /** Runs `robustmq ctl cluster` with a founder's configuration. */
  ctl(...words: readonly string[]): Promise<CommandOutcome> {
    return this.ctlOf(EXECUTABLE, ...words)
  }

  /** As `ctl`, with the program of another release. */
  async ctlOf(executable: string, ...words: readonly string[]): Promise<CommandOutcome> {
    const settings = ['roles=meta', `meta_addrs=${this.#addresses()}`, `cluster.secret=${SECRET}`]
    requireRunning(this.#context)
    const command = await ServerProcess.run(['ctl', 'cluster', ...settings.flatMap((setting) => ['--set', setting]), ...words], executable)
    this.#context.after(() => command.kill())
    const code = await command.exited
    return { code, stdout: command.stdout, stderr: command.stderr }
  }

  /** As `ctl`, for a command that must succeed. Resolves with its output. */
  async mustCtl(...words: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.ctl(...words)
    assert.equal(code, 0, stderr)
    return stdout
  }

  async #spawn(node: number, settings: readonly string[], release?: Release, executable?: string): Promise<ServerProcess> {
    const directory = this.directoryOf(node)
    mkdirSync(directory, { recursive: true })
    const process = await ServerProcess.spawn({
      directory,
      settings: [
        `node_id=${node}`,
        'roles=meta',
        `grpc_port=${this.#ports.get(node)}`,
        `cluster.secret=${SECRET}`,
        ...this.#settings,
        ...(this.#settingsOf?.(node) ?? []),
        ...settings,
      ],
      ...(this.#config !== undefined && { config: this.#config }),
      ...(executable !== undefined && { executable }),
      environment: release === undefined ? {} : emulationEnvironment(release),
      context: this.#context,
    })
    this.#processes.set(node, process)
    return process
  }

  /** The founders' addresses. */
  #addresses(): string {
    return this.#founders.map((id) => `${id}=${this.#reached.get(id)}`).join(',')
  }

  /** Deletes the node's data, as if its disk had been replaced. */
  wipe(node: number): void {
    rmSync(this.directoryOf(node), { recursive: true })
  }

  /** A client that starts at the given node and follows redirects. */
  client(first = 1): KvClient {
    const order = [first, ...this.nodes.filter((node) => node !== first)]
    return new ClusterKvClient(new Map(order.map((node) => [node, new RpcKvClient(this.#operator.client, node)])), new NodeClock())
  }

  /** Closes the connections of `client`, `admin` and `status` for good. The nodes keep running. */
  disconnect(): void {
    this.#operator.close()
  }

  /** Gives the test's admin client the direct address of every node, bypassing any gates. */
  #updateOperatorPeers(): void {
    this.#operator.setPeers(new Map([...this.#ports].map(([node, port]) => [node, `127.0.0.1:${port}`])))
  }

  status(node: number): Promise<readonly MetaGroupStatus[]> {
    return new RpcAdminClient(this.#operator.client, node).status()
  }

  admin(node: number, deadlineMs?: number): RpcAdminClient {
    return new RpcAdminClient(this.#operator.client, node, deadlineMs)
  }

  /** The leader of the metadata group, according to a reachable node. */
  async leader(among: readonly number[] = this.nodes): Promise<number> {
    return await until(
      async () => {
        for (const node of among) {
          const leader = await this.#leaderKnownTo(node)
          if (leader !== undefined && among.includes(leader)) return leader
        }
        return undefined
      },
      { what: 'a leader of the metadata' },
    )
  }

  async #leaderKnownTo(node: number): Promise<number | undefined> {
    try {
      const [metadata] = await this.status(node)
      return metadata?.leader === node ? node : undefined
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.unreachable) || isPlatformError(error, ERROR_CODES.outcomeUnknown)) return undefined
      throw error
    }
  }
}

const SILENT = { log: () => undefined, scope: () => SILENT }

type Call = { readonly kind: 'read' } | { readonly kind: 'write'; readonly value: string }
/** The result of a read. Writes have none. */
type Seen = string

const REGISTER: Model<string, Call, Seen> = {
  initial: '',
  step: (state, call, seen) => {
    if (call.kind === 'write') return call.value
    return seen === undefined || seen === state ? state : undefined
  },
  keyOf: (state) => state,
}

/** Clients that read and write a few registers until they are told to stop. Keeps what each saw and when. */
export class Registers {
  readonly #histories = new Map<string, Operation<Call, Seen>[]>()
  readonly #acknowledged = new Map<string, Set<string>>()
  #stopped = false
  #running: Promise<void>[] = []
  #writes = 0
  #waiting: { readonly writes: number; readonly resolve: () => void }[] = []

  run(client: KvClient, name: string, keys: readonly string[]): void {
    this.#running.push(this.#work(client, name, keys))
  }

  /** Resolves after the given number of further acknowledged writes. */
  progress(writes: number): Promise<void> {
    return new Promise((resolve) => this.#waiting.push({ writes: this.#writes + writes, resolve }))
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await Promise.all(this.#running)
  }

  /** Asserts that every key's history is linearizable. */
  check(): number {
    let operations = 0
    for (const [key, history] of this.#histories) {
      operations += history.length
      assert.equal(checkLinearizable(REGISTER, history), 'linearizable', `the history of ${key}`)
    }
    return operations
  }

  async #work(client: KvClient, name: string, keys: readonly string[]): Promise<void> {
    for (let count = 0; !this.#stopped; count++) {
      const key = keys[count % keys.length] as string
      const call: Call = count % 3 === 0 ? { kind: 'read' } : { kind: 'write', value: `${name} ${count}` }
      const called = performance.now()
      const output = await outputOf(client, key, call)
      const returned = output === undefined ? Number.POSITIVE_INFINITY : performance.now()
      const history = this.#histories.get(key) ?? []
      this.#histories.set(key, history)
      history.push({ input: call, output, called, returned })
      if (call.kind === 'write' && output !== undefined) this.#acknowledge(key, call.value)
    }
  }

  #acknowledge(key: string, value: string): void {
    const values = this.#acknowledged.get(key) ?? new Set()
    this.#acknowledged.set(key, values.add(value))
    this.#writes++
    const due = this.#waiting.filter(({ writes }) => writes <= this.#writes)
    this.#waiting = this.#waiting.filter(({ writes }) => writes > this.#writes)
    for (const { resolve } of due) resolve()
  }
}

/** Returns undefined if the call's outcome is unknown. */
async function outputOf(client: KvClient, key: string, call: Call): Promise<Seen | undefined> {
  try {
    if (call.kind === 'write') {
      await client.put(Buffer.from(key), Buffer.from(call.value))
      return ''
    }
    const { item } = await client.get(Buffer.from(key))
    return item === undefined ? '' : item.value.toString()
  } catch (error) {
    assert.ok(isPlatformError(error), String(error))
    return undefined
  }
}

// SPDX-License-Identifier: Apache-2.0
// A node of the soak. It keeps its ports and its disk through restarts, and writes its log to a file.
import assert from 'node:assert/strict'
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { stringify } from 'smol-toml'
import { ConnectorApi, PASSWORD } from '../cluster/connector-api.ts'
import { FaultySync } from '../cluster/disk/fault-disk.ts'
import { GarbageCollection, type LiveMemory } from '../cluster/process-figures.ts'
import { EXECUTABLE, freePortsFrom, ServerProcess, type TestScope } from '../cluster/server-process.ts'

export interface SoakScope extends TestScope {
  /** Holds a folder for each node. */
  readonly directory: string
  log(line: string): void
  /** Ends the run. */
  fail(error: unknown): void
}

export interface NodeOptions {
  readonly name: string
  /** A standalone node has neither. */
  readonly role?: 'meta' | 'engine' | 'broker'
  readonly zone?: string
  readonly hasWorkers?: boolean
  /** The tables and keys of the configuration file, without ports and paths. */
  readonly config: Readonly<Record<string, unknown>>
  readonly environment?: Readonly<Record<string, string>>
  /** The program of an earlier release, which runs until `upgrade`. */
  readonly executable?: string | undefined
}

export const WORKERS = 2
const START_MS = 120_000
/** The workers' ports follow those of their node. */
const PORT_STEP = 1 + WORKERS
const PORT_NAMES = ['mqtt', 'kafka', 'amqp', 'rocketmq', 'ws', 'http', 'grpc'] as const
type Ports = Readonly<Record<(typeof PORT_NAMES)[number], number>>

export class SoakNode {
  readonly name: string
  readonly role: NodeOptions['role']
  readonly zone: string | undefined
  readonly hasWorkers: boolean
  readonly ports: Ports
  readonly dataPath: string
  readonly disk: FaultySync
  readonly #scope: SoakScope
  readonly #folder: string
  readonly #configFile: string
  readonly #environment: Readonly<Record<string, string>>
  readonly #collection: GarbageCollection
  readonly #processes: ServerProcess[] = []
  #executable: string
  #mayExit = false

  static async create(scope: SoakScope, options: NodeOptions): Promise<SoakNode> {
    const first = await freePortsFrom(PORT_NAMES.length * PORT_STEP)
    return new SoakNode(scope, options, Object.fromEntries(PORT_NAMES.map((name, at) => [name, first + at * PORT_STEP])) as Ports)
  }

  private constructor(scope: SoakScope, options: NodeOptions, ports: Ports) {
    const { name, role, zone, hasWorkers = false, config, environment, executable = EXECUTABLE } = options
    this.#executable = executable
    this.name = name
    this.role = role
    this.zone = zone
    this.hasWorkers = hasWorkers
    this.ports = ports
    this.#scope = scope
    this.#folder = join(scope.directory, name)
    this.dataPath = join(this.#folder, 'data')
    mkdirSync(this.dataPath, { recursive: true })
    this.disk = FaultySync.build(this.#folder) ?? assert.fail('the soak needs Linux and a C compiler')
    this.#collection = new GarbageCollection(scope)
    this.#environment = { ...environment, ...this.disk.environment(), ...this.#collection.environment }
    this.#configFile = join(this.#folder, 'config.toml')
    const own = { data_path: this.dataPath, http_port: ports.http, grpc_port: ports.grpc, admin: { password: PASSWORD } }
    writeFileSync(this.#configFile, stringify({ ...own, ...(role !== undefined && { roles: [role], zone }), ...config }))
    scope.after(() => this.kill())
  }

  get process(): ServerProcess {
    return this.#processes.at(-1) ?? assert.fail(`${this.name} was never started`)
  }

  /** Resolves when the node is ready. An exit that the soak has not caused fails the run. */
  async start(): Promise<void> {
    const { mqtt, kafka, amqp, rocketmq, ws, http } = this.ports
    const listeners = [`kafka.port=${kafka}`, `amqp.port=${amqp}`, `rocketmq.port=${rocketmq}`, `mqtt.ws_port=${ws}`]
    if (this.hasWorkers) listeners.push(`broker.workers=${WORKERS}`, 'kafka.worker_port_step=1')
    const started = await ServerProcess.spawn({
      directory: this.dataPath,
      executable: this.#executable,
      options: ['--config', this.#configFile],
      settings: (this.role ?? 'broker') === 'broker' ? listeners : [],
      ports: { port: mqtt, httpPort: http },
      environment: this.#environment,
    })
    this.#processes.push(started)
    this.#mayExit = false
    void started.exited.then((code) => {
      if (!this.#mayExit) this.#scope.fail(new Error(`${this.name} exited with ${code}:\n${started.stderr.slice(-4000)}`))
    })
    // Workers start once their node has, and repeat its steps.
    await started.untilReady({ timeoutMs: (this.hasWorkers ? 2 : 1) * START_MS })
  }

  /** Restarts the node on today's program, and adds `tables`, which the earlier release would refuse, to its file. */
  async upgrade(tables: Readonly<Record<string, unknown>> = {}): Promise<void> {
    this.expectExit()
    await this.process.stop()
    appendFileSync(this.#configFile, `\n${stringify(tables)}`)
    this.#executable = EXECUTABLE
    await this.start()
  }

  expectExit(): void {
    this.#mayExit = true
  }

  async kill(): Promise<void> {
    this.expectExit()
    await this.#processes.at(-1)?.kill()
    this.saveLog()
  }

  saveLog(): void {
    writeFileSync(join(this.#folder, 'log'), this.#processes.map(({ stderr }) => stderr).join('--- restarted\n'))
  }

  login(): Promise<ConnectorApi> {
    return ConnectorApi.login(this.ports.http)
  }

  /** Memory use after a full garbage collection. */
  liveMemory(snapshotPath?: string): Promise<LiveMemory> {
    return this.#collection.collect(this.process, this.process.pid, snapshotPath)
  }

  /** Runs a `robustmq` command with this node's configuration, and rejects if it fails. */
  async command(...words: readonly string[]): Promise<void> {
    const command = await ServerProcess.run([...words, '--config', this.#configFile], this.#executable)
    this.#scope.after(() => command.kill())
    assert.ok((await command.exited) === 0, command.stderr.trim())
  }
}

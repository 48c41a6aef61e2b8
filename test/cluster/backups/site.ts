// SPDX-License-Identifier: Apache-2.0
// A standalone node with MQTT, Kafka and AMQP, whose data directory may be restored before its first start.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { linesOf, runKcat } from '../kafka/kcat.ts'
import type { CommandOutcome } from '../meta-cluster.ts'
import { done } from '../operator-command.ts'
import { EXECUTABLE, freePort, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { readStored } from '../transform/transform-fixture.ts'
import { runCommand } from './deployment.ts'
import { filesIn } from './stores.ts'

const SETTINGS = ['engine.stripes=1', 'engine.intake_epoch=2s', 'engine.retention.check_interval=1s', `admin.password=${PASSWORD}`]
const TENANT_PASSWORD = 'password of ann'

export interface StartOptions {
  readonly executable?: string
  /** Added to the wall clock. */
  readonly clockOffsetMs?: number
  readonly settings?: readonly string[]
}

export const numbered = (label: string, count = 5): readonly string[] => Array.from({ length: count }, (_, at) => `${label} ${at}`)

export const directoryArchive = (name: string, path: string) => ({ name, type: 'directory', path, delete_after: '1s' })

export const pathsIn = (directory: string): readonly string[] => [...filesIn(directory).keys()]

/** Changes when a file is added, removed, rewritten or touched. */
export const fingerprintOf = (directory: string): readonly string[] =>
  pathsIn(directory).map((name) => {
    const path = `${directory}/${name}`
    return `${name} ${statSync(path).mtimeMs} ${createHash('sha256').update(readFileSync(path)).digest('hex')}`
  })

export class Site {
  readonly directory: string
  readonly ports: Readonly<Record<'port' | 'httpPort' | 'kafka' | 'amqp' | 'ws', number>>
  readonly #context: TestScope
  readonly #configFile: string
  config: string
  process!: ServerProcess
  api!: ConnectorApi

  private constructor(context: TestScope, config: string, ports: Site['ports']) {
    this.#context = context
    this.#configFile = `${temporaryDirectory(context)}/node.toml`
    this.directory = temporaryDirectory(context)
    this.config = config
    this.ports = ports
  }

  /** A node with an empty data directory, which does not run yet. */
  static async plan(context: TestScope, config = ''): Promise<Site> {
    const [port, httpPort] = [await freePort(), await freePort()]
    return new Site(context, config, { port, httpPort, kafka: await freePort(), amqp: await freePort(), ws: await freePort() })
  }

  static async start(context: TestScope, config = '', options?: StartOptions): Promise<Site> {
    const site = await Site.plan(context, config)
    await site.start(options)
    return site
  }

  async start(options?: StartOptions): Promise<void> {
    await (await this.spawn(options)).untilReady()
    this.api = await ConnectorApi.login(this.ports.httpPort)
  }

  async spawn({ executable = EXECUTABLE, clockOffsetMs = 0, settings: more = [] }: StartOptions = {}): Promise<ServerProcess> {
    const { directory, config, ports } = this
    const shift = `const now = Date.now; Date.now = () => now() + ${clockOffsetMs}`
    const environment = clockOffsetMs === 0 ? {} : { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(shift)}` }
    const listeners = [`kafka.port=${ports.kafka}`, `amqp.port=${ports.amqp}`, `mqtt.ws_port=${ports.ws}`]
    const settings = [...SETTINGS, ...listeners, 'kafka.initial_rebalance_delay=0s', ...more]
    this.process = await ServerProcess.spawn({ context: this.#context, directory, config, ports, settings, executable, environment })
    return this.process
  }

  /** Runs `robustmq restore` or `robustmq ctl archive restore` with this node's configuration. */
  async tryRestore(words: readonly string[]): Promise<CommandOutcome> {
    writeFileSync(this.#configFile, this.config)
    return await this.#run([...words, this.#configFile], [`data_path=${this.directory}`])
  }

  restore(...words: readonly string[]): Promise<string> {
    return done(this.tryRestore(words))
  }

  ctl(...words: readonly string[]): Promise<string> {
    return done(this.tryCtl(...words))
  }

  tryCtl(...words: readonly string[]): Promise<CommandOutcome> {
    return this.#run(['ctl', ...words], [`http_port=${this.ports.httpPort}`])
  }

  /** The `data` of a listing. */
  async list<Row>(path: string): Promise<readonly Row[]> {
    return ((await this.api.ask('GET', path)) as { readonly data: readonly Row[] }).data
  }

  async warnings(): Promise<string> {
    const response = await fetch(`http://127.0.0.1:${this.ports.httpPort}/health/ready`, { headers: { connection: 'close' } })
    return ((await response.json()) as { readonly warnings?: readonly string[] }).warnings?.join('\n') ?? ''
  }

  /** Writes a recovery point, and returns its id. */
  async writePoint(): Promise<string> {
    return await eventually(async () => {
      const { id, state } = (await this.api.ask('POST', '/backups/points')) as { readonly id: string; readonly state: string }
      assert.equal(state, 'complete')
      return id
    })
  }

  /** Packs everything that was acknowledged, and writes a snapshot. */
  async pack(): Promise<void> {
    await eventually(() => this.ctl('archive', 'snapshot'))
  }

  /** The tenant has the user `ann`, and its connectors may reach this machine. */
  async createTenant(tenant: string): Promise<void> {
    await this.ctl('tenants', 'update', tenant, 'connector_hosts=["127.0.0.1"]')
    await eventually(() =>
      this.api.ask('POST', `/users?tenant=${tenant}`, { username: 'ann', password: TENANT_PASSWORD, allowAnonymous: true }),
    )
  }

  async setConnector(name: string, settings: object, tenant = 'default'): Promise<void> {
    await this.api.ask('PUT', `/connectors/${name}?tenant=${tenant}`, { settings })
  }

  /** Publishes by MQTT at QoS 1. */
  async publish(topic: string, payloads: readonly string[], tenant?: string): Promise<void> {
    const login = tenant === undefined ? [] : ['-u', `${tenant}+ann`, '-P', TENANT_PASSWORD]
    const words = ['-h', '127.0.0.1', '-p', String(this.ports.port), '-q', '1', '-t', topic, '-l', ...login]
    await linesOf('mosquitto_pub', words, `${payloads.join('\n')}\n`)
  }

  async stored(filter: string, tenant = 'default'): Promise<readonly string[]> {
    return (await readStored(this.api, filter, `&tenant=${tenant}`)).map(({ payload }) => String(payload))
  }

  async produce(topic: string, values: readonly string[]): Promise<void> {
    await runKcat(`127.0.0.1:${this.ports.kafka}`, `-P -t ${topic} -X enable.idempotence=true`, `${values.join('\n')}\n`)
  }

  consume(topic: string): Promise<readonly string[]> {
    return runKcat(`127.0.0.1:${this.ports.kafka}`, `-C -q -e -t ${topic}`)
  }

  #run(words: readonly string[], settings: readonly string[]): Promise<CommandOutcome> {
    return runCommand([...words, ...[...SETTINGS, ...settings].flatMap((setting) => ['--set', setting])])
  }
}

// SPDX-License-Identifier: Apache-2.0
// The brokers that `compare` finds here, each started on a port of its own, and all on the same core.
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { startAmqpNode } from '../../cluster/amqp/amqp-nodes.ts'
import { findReferenceRabbitmq, launchRabbitmq } from '../../cluster/amqp/rabbitmq-server.ts'
import type { IssuedPair } from '../../cluster/certificates.ts'
import { until } from '../../cluster/eventually.ts'
import { MetaCluster } from '../../cluster/meta-cluster.ts'
import { EXECUTABLE, freePort, ServerProcess, type TestScope } from '../../cluster/server-process.ts'
import { idleTally, Peer } from './peer.ts'
import { newScope } from './scope.ts'

/** 'other build': RobustMQ from the executable that `--beside` names. */
export type BrokerName = Build | 'Mosquitto' | 'NATS' | 'RabbitMQ' | 'Aedes' | 'bare Node.js'
export type ClusterName = Build | 'NATS' | 'bare Node.js'
export type AmqpBrokerName = Build | 'RabbitMQ'

export const BUILDS = ['RobustMQ', 'other build'] as const
export type Build = (typeof BUILDS)[number]

export interface Contender {
  readonly port: number
  /** In a cluster, the ports of all nodes. A publisher's subscriber connects to the next node. */
  readonly ports?: readonly number[]
  /** The issuer of the certificate, if the port speaks TLS. */
  readonly ca?: Buffer | undefined
  readonly pids: readonly number[]
  stop(): Promise<void>
}

export interface StartOptions {
  /** Whether the port uses TLS. Not supported for Aedes. */
  readonly tls?: IssuedPair
  /** Tables of RobustMQ's configuration. */
  readonly config?: string
  /** RobustMQ's data directory. Defaults to a new one. */
  readonly directory?: string
}

/** Topics under this prefix are kept in memory by the nodes that `shared` starts. */
export const MEMORY_ROOT = 'memory'

const CORES = availableParallelism()
const CAN_PIN = CORES > 1 && has('taskset')
/** A command prefix that runs a broker on the first core. */
export const ONE_CORE = CAN_PIN ? ['taskset', '-c', '0'] : []
/** A command prefix that runs a broker on all cores, although this process is pinned. */
export const ALL_CORES = CAN_PIN ? ['taskset', '-c', `0-${CORES - 1}`] : []
const READY_MS_MAX = 10_000

export class Contenders {
  readonly #directory = mkdtempSync(join(tmpdir(), 'robustmq-compare-'))
  readonly #ownBuild: string
  readonly #otherBuild: string | undefined
  readonly #skipped: readonly string[]
  readonly #shared = new Map<BrokerName, Contender | undefined>()
  readonly #stops: (() => Promise<void> | void)[] = []
  readonly #kept = new Map<string, unknown>()
  readonly #row = newScope()

  /** The load, which is this process, leaves the first core to the brokers. `skipped` brokers count as not installed. */
  constructor(otherBuild: string | undefined, skipped: readonly string[], ownBuild = EXECUTABLE) {
    this.#ownBuild = ownBuild
    this.#skipped = skipped
    this.#otherBuild = otherBuild
    if (CAN_PIN) pin(process.pid, `1-${CORES - 1}`)
  }

  newDirectory(): string {
    return mkdtempSync(join(this.#directory, 'files-'))
  }

  /** A process that all rows share, warmed up once. Undefined when the broker is not installed. */
  async shared(name: BrokerName, warmUp: (contender: Contender) => Promise<unknown>): Promise<Contender | undefined> {
    if (this.#shared.has(name)) return this.#shared.get(name)
    const contender = await this.start(name, { config: `[[topic]]\nfilter = "${MEMORY_ROOT}/#"\nstorage = "memory"\n` })
    this.#shared.set(name, contender)
    if (contender !== undefined) await warmUp(contender)
    return contender
  }

  /** Creates something once for all rounds of the current row, so that they share its warm-up. `scope` ends with the row. */
  async kept<T>(key: string, create: (scope: TestScope) => Promise<T>): Promise<T> {
    if (!this.#kept.has(key)) this.#kept.set(key, await create(this.#row.context))
    return this.#kept.get(key) as T
  }

  /** Releases what `kept` has created. */
  async endRow(): Promise<void> {
    this.#kept.clear()
    await this.#row.stop()
  }

  /** Undefined when there is no other build. */
  executableOf(build: Build): string | undefined {
    return build === 'RobustMQ' ? this.#ownBuild : this.#otherBuild
  }

  /** A new process. Undefined when the broker is not installed. */
  async start(name: BrokerName, options: StartOptions = {}): Promise<Contender | undefined> {
    if (name === 'RobustMQ') return this.#startNode(options, this.#ownBuild)
    if (this.#skipped.includes(name)) return undefined
    if (name === 'RabbitMQ') return this.#startRabbitmqMqtt(options.tls)
    if (name === 'other build') return this.#otherBuild === undefined ? undefined : this.#startNode(options, this.#otherBuild)
    const port = await freePort()
    const words = await this.#commandOf(name, port, options.tls)
    return words && this.#startProgram(name, words, port)
  }

  /** Three nodes with three replicas, all on one core. Undefined when the broker is not installed. */
  async startCluster(name: ClusterName): Promise<Contender | undefined> {
    if (name === 'bare Node.js') return await this.#startBareCluster()
    if (name === 'NATS') return this.#skipped.includes(name) || !canNatsSync() ? undefined : await this.#startNatsCluster()
    const executable = this.executableOf(name)
    if (executable === undefined) return undefined
    const { context, stop } = this.#newScope()
    const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine'], executable })
    const nodes = cluster.nodes.map((node) => cluster.process(node))
    if (CAN_PIN) for (const { pid } of nodes) pin(pid, '0')
    return { port: cluster.process(1).port, ports: nodes.map(({ port }) => port), pids: nodes.map(({ pid }) => pid), stop }
  }

  /** A new process whose `port` speaks AMQP. Undefined when the broker is not installed. */
  async startAmqp(name: AmqpBrokerName): Promise<Contender | undefined> {
    const executable = name === 'RabbitMQ' ? findReferenceRabbitmq() : this.executableOf(name)
    if (executable === undefined || this.#skipped.includes(name)) return undefined
    const { context, stop } = this.#newScope()
    if (name === 'RabbitMQ') {
      const server = await launchRabbitmq(context, executable)
      const pid = server.process.pid as number
      if (CAN_PIN) pin(pid, '0')
      return { port: server.port, pids: [pid], stop }
    }
    const node = await startAmqpNode(context, { executable, prefix: ONE_CORE })
    return { port: node.amqpPort, pids: [node.process.pid], stop }
  }

  async stop(): Promise<void> {
    await this.endRow()
    for (const stop of this.#stops.splice(0)) await stop()
    rmSync(this.#directory, { recursive: true, force: true })
  }

  /** A scope that ends with the benchmark at the latest. */
  #newScope(): ReturnType<typeof newScope> {
    const scope = newScope()
    this.#stops.push(scope.stop)
    return scope
  }

  async #startNode({ tls, config = '', directory = this.newDirectory() }: StartOptions, executable: string): Promise<Contender> {
    const tlsPort = await freePort()
    const settings = tls === undefined ? [] : [`mqtt.tls_port=${tlsPort}`, `tls.cert=${tls.cert}`, `tls.key=${tls.key}`]
    const node = await ServerProcess.start({ directory, config, settings, prefix: ONE_CORE, executable })
    this.#stops.push(() => node.kill())
    return { port: tls === undefined ? node.port : tlsPort, pids: [node.pid], stop: async () => void (await node.stop()) }
  }

  /** QoS 1 subscriptions of persistent sessions get quorum queues. */
  async #startRabbitmqMqtt(tls: IssuedPair | undefined): Promise<Contender | undefined> {
    const program = findReferenceRabbitmq()
    if (program === undefined) return undefined
    const port = await freePort()
    const listener =
      tls === undefined
        ? [`mqtt.listeners.tcp.1 = 127.0.0.1:${port}`]
        : [
            'mqtt.listeners.tcp = none',
            `mqtt.listeners.ssl.1 = 127.0.0.1:${port}`,
            `ssl_options.certfile = ${tls.cert}`,
            `ssl_options.keyfile = ${tls.key}`,
          ]
    // The defaults allow a subscriber only 10 messages in flight, and drop QoS 0 messages beyond 200.
    const settings = [...listener, 'mqtt.durable_queue_type = quorum', 'mqtt.prefetch = 1000', 'mqtt.mailbox_soft_limit = 0']
    const { context, stop } = this.#newScope()
    const pid = (await launchRabbitmq(context, program, settings, ['rabbitmq_mqtt'])).process.pid as number
    await until(() => answers(port))
    if (CAN_PIN) pin(pid, '0')
    return { port, pids: [pid], stop }
  }

  /** JetStream keeps three replicas of the QoS 1 messages, and syncs every write. */
  async #startNatsCluster(): Promise<Contender> {
    const addresses = []
    for (const name of ['a', 'b', 'c']) addresses.push({ name, port: await freePort(), route: await freePort(), client: await freePort() })
    const routes = addresses.map(({ route }) => `"nats://127.0.0.1:${route}"`).join(', ')
    const nodes = await Promise.all(
      addresses.map(({ name, port, route, client }) => {
        const directory = this.newDirectory()
        const settings = writeSettings(directory, [
          ...natsSettings(name, client, directory, ', sync_interval: always'),
          `cluster { name: bench, listen: "127.0.0.1:${route}", routes: [${routes}] }`,
          `mqtt { host: 127.0.0.1, port: ${port}, stream_replicas: 3 }`,
        ])
        return this.#startProgram('NATS', ['nats-server', '-c', settings], port)
      }),
    )
    const ports = nodes.map(({ port }) => port)
    // MQTT logins fail until JetStream has elected a leader and created its streams.
    for (const port of ports)
      (await until(() => Peer.connect({ port }, `probe-${port}`, 4, idleTally()).catch(() => false as const))).close()
    return clusterOf(nodes)
  }

  async #startBareCluster(): Promise<Contender> {
    const [program, leaderPort] = [fileURLToPath(new URL('bare-replica.js', import.meta.url)), await freePort()]
    const nodes: Contender[] = []
    for (const node of [0, 1, 2]) {
      const port = await freePort()
      const words = [process.execPath, program, port, join(this.newDirectory(), 'messages'), node, leaderPort]
      nodes.push(await this.#startProgram('bare Node.js', words.map(String), port))
    }
    return clusterOf(nodes)
  }

  async #commandOf(name: BrokerName, port: number, tls: IssuedPair | undefined): Promise<readonly string[] | undefined> {
    const directory = this.newDirectory()
    const file = (lines: readonly string[]): string => writeSettings(directory, lines)
    if (name === 'Mosquitto') {
      const program = ['mosquitto', '/usr/sbin/mosquitto'].find(has)
      // When started by root, Mosquitto would switch to a user who cannot read the key.
      const secure = tls === undefined ? [] : [`certfile ${tls.cert}`, `keyfile ${tls.key}`, 'user root']
      const lines = [`listener ${port} 127.0.0.1`, 'allow_anonymous true', 'max_queued_messages 0', 'set_tcp_nodelay true', ...secure]
      return program === undefined ? undefined : [program, '-c', file(lines)]
    }
    if (name === 'NATS') {
      const lines = natsSettings('bench', await freePort(), directory)
      const secure = tls === undefined ? '' : `, tls { cert_file: "${tls.cert}", key_file: "${tls.key}" }`
      return has('nats-server') ? ['nats-server', '-c', file([...lines, `mqtt { host: 127.0.0.1, port: ${port}${secure} }`])] : undefined
    }
    if (name === 'Aedes') {
      const aedes = packageAt('aedes')
      const program = `const { Aedes } = require(${JSON.stringify(aedes)}); Aedes.createBroker().then((broker) => require('node:net').createServer(broker.handle).listen(${port}, '127.0.0.1'))`
      return aedes === undefined ? undefined : [process.execPath, '-e', program]
    }
    const bare = fileURLToPath(new URL('bare-server.js', import.meta.url))
    return [process.execPath, bare, String(port), join(directory, 'messages'), ...(tls === undefined ? [] : [tls.cert, tls.key])]
  }

  async #startProgram(name: string, words: readonly string[], port: number): Promise<Contender> {
    const [program = '', ...rest] = [...ONE_CORE, ...words]
    const child: ChildProcess = spawn(program, rest, { stdio: 'ignore' })
    const exited = new Promise<void>((resolve) => child.once('exit', () => resolve()))
    const stop = async (): Promise<void> => {
      child.kill('SIGKILL')
      await exited
    }
    this.#stops.push(stop)
    for (let waitedMs = 0; !(await answers(port)); waitedMs += 100) {
      if (child.exitCode !== null || waitedMs > READY_MS_MAX) throw new Error(`${name} did not start`)
      await sleep(100)
    }
    return { port, pids: [child.pid as number], stop }
  }
}

const clusterOf = (nodes: readonly Contender[]): Contender => ({
  port: nodes[0]?.port as number,
  ports: nodes.map(({ port }) => port),
  pids: nodes.flatMap(({ pids }) => pids),
  stop: async () => void (await Promise.all(nodes.map((node) => node.stop()))),
})

/** Lets a broker's processes use all cores. */
export function unpin({ pids }: Contender): void {
  if (CAN_PIN) for (const pid of pids) pin(pid, `0-${CORES - 1}`)
}

/** Returns the path of the file. */
function writeSettings(directory: string, lines: readonly string[]): string {
  writeFileSync(join(directory, 'settings'), `${lines.join('\n')}\n`)
  return join(directory, 'settings')
}

const natsSettings = (name: string, port: number, directory: string, more = ''): readonly string[] => [
  `server_name: ${name}`,
  'host: 127.0.0.1',
  `port: ${port}`,
  `jetstream { store_dir: "${directory}"${more} }`,
]

/** Version 2.10 is the first that can sync before it acknowledges. */
function canNatsSync(): boolean {
  const [, major = 0, minor = 0] = /v(\d+)\.(\d+)/.exec(spawnSync('nats-server', ['-v']).stdout?.toString() ?? '')?.map(Number) ?? []
  return major > 2 || (major === 2 && minor >= 10)
}

/** Sets the CPU affinity of all threads of a process. */
function pin(pid: number, cores: string): void {
  spawnSync('taskset', ['-a', '-cp', cores, String(pid)], { stdio: 'ignore' })
}

const answers = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ port, host: '127.0.0.1' })
    socket.once('connect', () => resolve(socket.destroy() !== undefined))
    socket.once('error', () => resolve(false))
  })

function has(program: string): boolean {
  return spawnSync(program, ['--help'], { stdio: 'ignore' }).error === undefined
}

/** Installed by hand: `npm install --no-save aedes`. */
function packageAt(name: string): string | undefined {
  try {
    return createRequire(import.meta.url).resolve(name)
  } catch {
    return undefined
  }
}

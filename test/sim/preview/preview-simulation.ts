// SPDX-License-Identifier: Apache-2.0
// A run of changes on one simulated node, whose configuration is reloaded as in production.

import { must } from '#base/assert'
import { formatConfigError } from '#base/config/config-error'
import { loadConfig } from '#base/config/load'
import { NO_RUNTIME_VALUES, type RuntimeValues } from '#base/config/runtime-keys'
import { listEffective } from '#base/config/text/render'
import { fitToDisk } from '#base/disk-limits'
import { isPlatformError } from '#base/error'
import type { Ports } from '#base/port/ports'
import { type ApiRoute, RequestProblem, routeName } from '#contract/http/route'
import type { ProcessView } from '#server'
import { PROTOCOLS } from '../../../roles/compose/messaging.ts'
import type { ConfigResult } from '../../../roles/configuration/configuration.ts'
import { Reloader } from '../../../roles/configuration/reloader.ts'
import { AmqpError } from '../../../src/protocol/amqp/codec/amqp-error.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { LivenessBroken } from '../cluster/liveness.ts'
import { withGrpc } from '../group/group-configuration.ts'
import { type AdminRequest, callRoute } from '../operation/admin-client.ts'
import type { LogCollector } from '../port/logger.ts'
import { drawReplicaCluster, ReplicaCluster } from '../replica/replica-cluster.ts'
import { scenarioIn } from '../scenario.ts'
import type { SeedOptions } from '../seed-runner.ts'
import { World } from '../world/world.ts'
import { type DrawnSettings, drawSettings, type Installation, type Reply } from './installation.ts'
import { type Change, PreviewRun } from './preview-run.ts'
import { PREVIEW_SCENARIOS } from './preview-scenarios.ts'

const PORTS = { mqtt: 1883, kafka: 9092, amqp: 5672 }
const RUN_MS_MAX = 1_200_000
const DISK_BYTES = 1024 ** 4
const STORAGE = { delayMs: 0.1, syncDelayMs: 0.5 }

export class PreviewSimulation {
  static readonly scenarios = Object.keys(PREVIEW_SCENARIOS)
  readonly world: World
  readonly log: LogCollector
  /** The configuration file. */
  readonly configuration: DrawnSettings
  readonly #changes: readonly Change[] | undefined
  readonly #cluster: ReplicaCluster

  constructor({ seed, scenario, recording = false }: SeedOptions) {
    this.world = new World({ seed, recording })
    this.#changes = scenarioIn<readonly Change[]>(PREVIEW_SCENARIOS, scenario)
    this.configuration = drawSettings(this.world.random.stream('settings'), this.#changes && '1MiB')
    const drawn = drawReplicaCluster(this.world.random.stream('nodes'), 1)
    this.#cluster = new ReplicaCluster(this.world, {
      ...drawn,
      faults: {},
      protocols: PROTOCOLS.map(withGrpc),
      machine: { kv: STORAGE, disk: STORAGE },
      turnMsMax: 0,
      network: { delayMs: 0.2, splitRatio: 0, stallRatio: 0, stallMsMax: 0, windowBytes: 1 << 22, halfOpenRatio: 0 },
      adjust: () => this.#loaded().config,
      processOf: (ports) => this.#processOf(ports),
    })
    this.log = this.#cluster.log
  }

  /** The node's admin routes, once it runs. */
  get routes(): readonly ApiRoute[] {
    return this.#node.program?.routes ?? []
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    const { world } = this
    const run = new PreviewRun(await this.#start(), world.random.stream('changes'))
    world.schedule('check', undefined, RUN_MS_MAX, () =>
      world.fail(new LivenessBroken(['the run does not end', ...run.history].join('\n  '))),
    )
    await world.runUntil(run.run(this.#changes))
    return run.reached
  }

  /** Runs `work` in the node's process, in place of drawn changes. */
  async runWith(work: (installation: Installation, routes: readonly ApiRoute[]) => Promise<void>): Promise<void> {
    const installation = await this.#start()
    const started = new Promise<void>((resolve) => this.world.schedule('client', this.#node.incarnation, 0, resolve))
    await this.world.runUntil(started.then(() => work(installation, this.#node.program?.routes ?? [])))
  }

  async #start(): Promise<Installation> {
    await this.#cluster.run.start()
    const { network } = this.#cluster.nodes
    return { world: this.world, network, settings: this.configuration, ports: PORTS, request: (...all) => this.#request(...all) }
  }

  get #node(): BrokerNode {
    return must(this.#cluster.nodes.nodes()[0], 'there is a node')
  }

  async #request<Body>(route: string, request: AdminRequest, tenant: string | undefined): Promise<Reply<Body>> {
    const node = this.#node
    // The server hands over a payload, and the body of some routes, as JSON text.
    const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))
    const { body } = request
    const isRaw = node.program?.routes.find((known) => routeName(known) === route)?.hasRawBody
    const sent = {
      ...request,
      ...(body && { body: isRaw ? json(body) : { ...body, ...('payload' in body && { payload: json(body.payload) }) } }),
    }
    await new Promise<void>((resolve) => this.world.schedule('client', node.incarnation, 0, resolve))
    try {
      return { body: await callRoute<Body>(node, route, sent, tenant) }
    } catch (error) {
      if (!(isPlatformError(error) || error instanceof RequestProblem || error instanceof AmqpError)) throw error
      return { refusal: `${error.message} ${JSON.stringify('problems' in error ? error.problems : '')}`, body: undefined as Body }
    }
  }

  #read(runtime: RuntimeValues): ConfigResult {
    const settings = [
      `mqtt.tcp_port=${PORTS.mqtt}`,
      `kafka.port=${PORTS.kafka}`,
      `amqp.port=${PORTS.amqp}`,
      'rocketmq.port=8081',
      'mqtt.ws_port=0',
      'http_port=0',
    ]
    const outcome = loadConfig({ file: { name: 'config.toml', text: '', table: this.configuration }, settings, runtime })
    if (outcome.kind === 'refused') return { kind: 'refused', problems: outcome.problems.map(formatConfigError) }
    return { ...outcome, config: fitToDisk(outcome.config, DISK_BYTES) }
  }

  #loaded() {
    const result = this.#read(NO_RUNTIME_VALUES)
    if (result.kind === 'refused') throw new Error(result.problems.join('\n'))
    return result
  }

  #processOf({ logger, disk }: Ports): ProcessView {
    const reloader = new Reloader(
      logger,
      async (_, runtime) => this.#read(runtime),
      { reload: (config) => this.#node.reload(config) },
      this.#loaded(),
    )
    reloader.open()
    const check = async (values: RuntimeValues): Promise<readonly string[]> => {
      const result = this.#read(values)
      return result.kind === 'refused' ? result.problems : []
    }
    return {
      startedMs: 0,
      cpu: { cores: 1, seconds: () => 0 },
      historyDisk: disk,
      addresses: () => [],
      settings: () => listEffective(reloader.running.settings),
      sourceOf: (path) => reloader.running.settings.get(path)?.source.kind,
      config: { startedWith: NO_RUNTIME_VALUES, check, apply: (values) => reloader.applyRuntime(values) },
      resolveConfig: (values) => reloader.preview(values),
      logLevel: () => 'info',
      setLogLevel() {},
    }
  }
}

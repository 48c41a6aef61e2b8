// SPDX-License-Identifier: Apache-2.0
// Runs a worker process ([broker] workers): a broker-only node that receives its configuration and client sockets from its parent.
import { must } from '#base/assert'
import { sleep } from '#base/async/sleep'
import type { LoadedConfig } from '#base/config/load'
import type { RuntimeValues } from '#base/config/runtime-keys'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Network } from '#base/port/network'
import { NodeNetwork, PrimaryLink, type ReceivedSocket, type ToWorker, WorkerNetwork, type WorkerSetup } from '#runtime'
import type { MetricsSource } from '#server'
import { ConfigAssembler, type ConfigChunk } from './configuration/config-chunks.ts'
import type { ConfigResult } from './configuration/configuration.ts'
import { EXIT } from './exit.ts'
import { type ParentNode, type RunPorts, runNode, type WorkerControl } from './run-node.ts'

/** Resolves once the worker is serving or stopped. Returns false if the process was not started by a node. */
export async function runWorker(ports: Pick<RunPorts, 'crashPath' | 'crash' | 'say'>): Promise<boolean> {
  const parent = new ParentConnection()
  const link = PrimaryLink.open({
    onMessage: (message, socket) => parent.receive(message, socket),
    onDisconnect: () => ports.crashPath.end('the node of this worker is gone', EXIT.failure),
  })
  if (link === undefined) return false
  parent.link = link
  const loaded = await parent.configured
  await runNode(loaded, { ...ports, readAgain: async () => parent.latest, warnings: [], onReady: undefined, worker: parent })
  return true
}

const CONFIGURE_MS_MAX = 10_000
const CONFIGURE_POLL_MS = 5
const NO_CONFIG: LoadedConfig = { config: {} as LoadedConfig['config'], settings: new Map() }

class ParentConnection implements ParentNode {
  link: PrimaryLink | undefined
  /** Resolves with the first configuration. */
  readonly configured: Promise<LoadedConfig>
  #resolveConfigured: (loaded: LoadedConfig) => void = () => undefined
  #latest: LoadedConfig = NO_CONFIG
  #assembly = new ConfigAssembler(NO_CONFIG)
  #order: WorkerSetup | undefined
  #control: WorkerControl | undefined
  #isStopped = false
  isAlone = false
  #network: WorkerNetwork | undefined
  #metrics: MetricsSource | undefined

  constructor() {
    this.configured = new Promise((resolve) => {
      this.#resolveConfigured = resolve
    })
  }

  get latest(): ConfigResult {
    return { kind: 'loaded', ...this.#latest }
  }

  get worker(): number {
    return must(this.#order, 'the worker is configured').worker
  }

  get parent(): number {
    return must(this.#order, 'the worker is configured').parent
  }

  get processes(): number {
    return must(this.#order, 'the worker is configured').processes
  }

  get runtime(): RuntimeValues {
    return must(this.#order, 'the worker is configured').runtime as RuntimeValues
  }

  openNetwork(logger: Logger, socketsMax: number): Network {
    this.#network = new WorkerNetwork(logger, socketsMax, new NodeNetwork(logger, socketsMax), (message) => this.link?.send(message))
    return this.#network
  }

  attach(control: WorkerControl): void {
    this.#control = control
    if (this.#isStopped) control.stop()
  }

  async whenConfigured(clock: Clock, version: number): Promise<void> {
    const deadlineMs = clock.monotonic() + CONFIGURE_MS_MAX
    while (this.runtime.version < version && clock.monotonic() < deadlineMs) await sleep(clock, CONFIGURE_POLL_MS)
  }

  reportJoined(node: number): void {
    this.link?.send({ kind: 'entered', node })
  }

  ready(metrics: MetricsSource): void {
    this.#metrics = metrics
    this.link?.send({ kind: 'ready' })
  }

  receive(message: ToWorker, socket: ReceivedSocket | undefined): void {
    switch (message.kind) {
      case 'client':
        if (socket !== undefined) this.#network?.take(socket, message.id, message.listener)
        break
      case 'admission':
        this.#network?.decide(message.id, message.isAdmitted)
        break
      case 'piece':
        this.#assembly.add(message.piece as ConfigChunk)
        break
      case 'configuration':
        this.#configure(message)
        break
      case 'measure':
        void this.#sendMetrics(message.question, message.includesNames)
        break
      case 'stop':
        this.#isStopped = true
        this.isAlone = message.isAlone
        this.#control?.stop()
        break
    }
  }

  #configure(order: WorkerSetup): void {
    const reading = this.#assembly.finish()
    if (reading.kind === 'refused') return
    const isFirst = this.#order === undefined
    this.#order = order
    this.#latest = reading
    this.#assembly = new ConfigAssembler(reading)
    if (isFirst) this.#resolveConfigured(reading)
    else this.#control?.reload()
  }

  async #sendMetrics(question: number, includesNames: boolean): Promise<void> {
    this.link?.send({ kind: 'measured', question, text: (await this.#metrics?.exposition(includesNames)) ?? '' })
  }
}

// SPDX-License-Identifier: Apache-2.0
// Runs a worker process ([broker] workers): a broker-only node that receives its configuration and client sockets from its parent.
import { must } from '#base/assert'
import type { LoadedConfig } from '#base/config/load'
import type { RuntimeValues } from '#base/config/runtime-keys'
import type { Logger } from '#base/port/logger'
import type { Network } from '#base/port/network'
import { GivenNetwork, NodeLink, type ReceivedSocket, type ToWorker, type WorkerOrder } from '#runtime'
import type { MetricsSource } from '#server'
import { ConfigAssembly, type ConfigPiece } from './configuration/config-pieces.ts'
import type { ConfigReading } from './configuration/configuration.ts'
import { EXIT } from './exit.ts'
import { type RunPorts, runNode, type WorkerDuties, type WorkerSide } from './run-node.ts'

/** Resolves once the worker is serving or stopped. Returns false if the process was not started by a node. */
export async function runWorker(ports: Omit<RunPorts, 'readAgain' | 'worker'>): Promise<boolean> {
  const side = new NodeSide()
  const link = NodeLink.open({
    told: (message, socket) => side.take(message, socket),
    left: () => ports.crashPath.end('the node of this worker is gone', EXIT.failure),
  })
  if (link === undefined) return false
  side.link = link
  const loaded = await side.begun
  await runNode(loaded, { ...ports, readAgain: async () => side.latest, worker: side })
  return true
}

const NO_CONFIG: LoadedConfig = { config: {} as LoadedConfig['config'], settings: new Map() }

class NodeSide implements WorkerSide {
  link: NodeLink | undefined
  /** Resolves with the first configuration. */
  readonly begun: Promise<LoadedConfig>
  #begin: (loaded: LoadedConfig) => void = () => undefined
  #latest: LoadedConfig = NO_CONFIG
  #assembly = new ConfigAssembly(NO_CONFIG)
  #order: WorkerOrder | undefined
  #duties: WorkerDuties | undefined
  #isStopped = false
  isAlone = false
  #network: GivenNetwork | undefined
  #metrics: MetricsSource | undefined

  constructor() {
    this.begun = new Promise((resolve) => {
      this.#begin = resolve
    })
  }

  get latest(): ConfigReading {
    return { kind: 'loaded', ...this.#latest }
  }

  get worker(): number {
    return must(this.#order, 'the worker is configured').worker
  }

  get processes(): number {
    return must(this.#order, 'the worker is configured').processes
  }

  get runtime(): RuntimeValues {
    return must(this.#order, 'the worker is configured').runtime as RuntimeValues
  }

  openNetwork(logger: Logger, socketsMax: number): Network {
    this.#network = new GivenNetwork(logger, socketsMax, (message) => this.link?.tell(message))
    return this.#network
  }

  follow(duties: WorkerDuties): void {
    this.#duties = duties
    if (this.#isStopped) duties.stop()
  }

  entered(node: number): void {
    this.link?.tell({ kind: 'entered', node })
  }

  ready(metrics: MetricsSource): void {
    this.#metrics = metrics
    this.link?.tell({ kind: 'ready' })
  }

  take(message: ToWorker, socket: ReceivedSocket | undefined): void {
    switch (message.kind) {
      case 'client':
        if (socket !== undefined) this.#network?.take(socket, message.id, message.listener)
        break
      case 'admission':
        this.#network?.decide(message.id, message.isAdmitted)
        break
      case 'piece':
        this.#assembly.take(message.piece as ConfigPiece)
        break
      case 'configuration':
        this.#configure(message)
        break
      case 'measure':
        void this.#measure(message.question)
        break
      case 'stop':
        this.#isStopped = true
        this.isAlone = message.isAlone
        this.#duties?.stop()
        break
    }
  }

  #configure(order: WorkerOrder): void {
    const reading = this.#assembly.finish()
    if (reading.kind === 'refused') return
    const isFirst = this.#order === undefined
    this.#order = order
    this.#latest = reading
    this.#assembly = new ConfigAssembly(reading)
    if (isFirst) this.#begin(reading)
    else this.#duties?.reload()
  }

  async #measure(question: number): Promise<void> {
    this.link?.tell({ kind: 'measured', question, text: (await this.#metrics?.exposition()) ?? '' })
  }
}

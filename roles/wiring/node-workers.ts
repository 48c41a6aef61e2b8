// SPDX-License-Identifier: Apache-2.0
// Composes a node's worker processes ([broker] workers): connection dispatch, supervision and metrics aggregation.
import { must } from '#base/assert'
import { inTurns } from '#base/async/turns'
import type { Component } from '#base/component'
import type { LoadedConfig } from '#base/config/load'
import type { RuntimeValues } from '#base/config/runtime-keys'
import { asMember, workerConfig } from '#base/config/worker-config'
import type { Logger } from '#base/port/logger'
import type { Network } from '#base/port/network'
import {
  CryptoRandom,
  type DelegatedConnection,
  NodeNetwork,
  PrimaryNetwork,
  WorkerMetrics,
  WorkerProcess,
  WorkerSupervisor,
} from '#runtime'
import type { MetricsSource } from '#server'
import { WORKER_OPTION } from '../arguments.ts'
import { configChunks } from '../configuration/config-chunks.ts'
import type { EarlyPorts, SharedProcess } from '../ports.ts'

/** 32 characters of base64url. */
const SECRET_BYTES = 24

/** The node's current configuration. */
export interface RunningConfig {
  readonly running: LoadedConfig
  readonly runtime: RuntimeValues
}

/** Reports a dead worker's node id to the cluster. */
export type ReportWorkerExit = (node: number) => Promise<void>

export class NodeWorkers implements SharedProcess {
  readonly #early: EarlyPorts
  readonly #current: RunningConfig
  readonly #count: number
  readonly #secret = new CryptoRandom().bytes(SECRET_BYTES).toString('base64url')
  #network: PrimaryNetwork | undefined
  #team: WorkerSupervisor<DelegatedConnection, WorkerProcess> | undefined
  #metrics: WorkerMetrics | undefined

  /** `current` is read each time a worker is configured. */
  constructor(early: EarlyPorts, current: RunningConfig, count: number) {
    this.#early = early
    this.#current = current
    this.#count = count
  }

  /** Processes that share this machine. */
  get processes(): number {
    return this.#count + 1
  }

  /** Returns the node's configuration, extended so that its workers can join it as a cluster. */
  asMember(node: LoadedConfig): LoadedConfig {
    return asMember(node, this.#secret)
  }

  /** `socketsMax` is the limit per process. */
  openNetwork(logger: Logger, socketsMax: number): Network {
    this.#network = new PrimaryNetwork(logger, this.#count * socketsMax, new NodeNetwork(logger, socketsMax))
    return this.#network
  }

  /** Whether this node and its workers are the whole cluster. */
  get isAlone(): boolean {
    return this.#current.running.config.metaAddrs.length === 0
  }

  withMetrics(own: MetricsSource): MetricsSource {
    this.#metrics = new WorkerMetrics(own, () => this.#team?.serving ?? new Map())
    return this.#metrics
  }

  /** `parent` is this node's id. */
  component(parent: number, deregister: ReportWorkerExit): Component {
    const network = must(this.#network, 'the ports are open')
    this.#team = new WorkerSupervisor(this.#early, network.balancer, {
      count: this.#count,
      isAlone: this.isAlone,
      spawn: (follower) => new WorkerProcess(WORKER_OPTION, follower),
      configure: (number, worker) => this.#configure(parent, number, worker),
      deregister,
      close: () => network.close(),
      onMessage: (message) => message.kind === 'measured' && this.#metrics?.onResponse(message.question, message.text),
    })
    return this.#team
  }

  async #configure(parent: number, worker: number, process: WorkerProcess): Promise<void> {
    const { running, runtime } = this.#current
    const loaded = workerConfig(this.asMember(running), worker)
    await inTurns(this.#early.clock, configChunks({ kind: 'loaded', ...loaded }), (piece) => process.send({ kind: 'piece', piece }))
    process.send({ kind: 'configuration', worker, parent, processes: this.processes, runtime })
  }
}

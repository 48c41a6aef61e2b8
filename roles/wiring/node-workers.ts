// SPDX-License-Identifier: Apache-2.0
// Composes a node's worker processes ([broker] workers): connection dispatch, supervision and metrics aggregation.
import { must } from '#base/assert'
import type { Component } from '#base/component'
import type { LoadedConfig } from '#base/config/load'
import type { RuntimeValues } from '#base/config/runtime-keys'
import { asMember, workerConfig } from '#base/config/worker-config'
import { inTurns } from '#base/pace/turns'
import type { Logger } from '#base/port/logger'
import type { Network } from '#base/port/network'
import { CryptoRandom, type DealtConnection, DealtNetwork, NodeNetwork, WorkerMetrics, WorkerProcess, WorkerTeam } from '#runtime'
import type { MetricsSource } from '#server'
import { WORKER_OPTION } from '../arguments.ts'
import { piecesOf } from '../configuration/config-pieces.ts'
import type { EarlyPorts, SharedProcess } from '../ports.ts'

/** 32 characters of base64url. */
const SECRET_BYTES = 24

/** The node's current configuration. */
export interface RunningConfig {
  readonly running: LoadedConfig
  readonly runtime: RuntimeValues
}

/** Reports a dead worker's node id to the cluster. */
export type Bury = (node: number) => Promise<void>

export class NodeWorkers implements SharedProcess {
  readonly #early: EarlyPorts
  readonly #now: RunningConfig
  readonly #count: number
  readonly #secret = new CryptoRandom().bytes(SECRET_BYTES).toString('base64url')
  #network: DealtNetwork | undefined
  #team: WorkerTeam<DealtConnection, WorkerProcess> | undefined
  #metrics: WorkerMetrics | undefined

  /** `current` is read each time a worker is configured. */
  constructor(early: EarlyPorts, now: RunningConfig, count: number) {
    this.#early = early
    this.#now = now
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
    this.#network = new DealtNetwork(logger, this.#count * socketsMax, new NodeNetwork(logger, socketsMax))
    return this.#network
  }

  /** Whether this node and its workers are the whole cluster. */
  get isAlone(): boolean {
    return this.#now.running.config.metaAddrs.length === 0
  }

  withMetrics(own: MetricsSource): MetricsSource {
    this.#metrics = new WorkerMetrics(own, () => this.#team?.serving ?? new Map())
    return this.#metrics
  }

  component(bury: Bury): Component {
    const network = must(this.#network, 'the ports are open')
    this.#team = new WorkerTeam(this.#early, network.dealer, {
      count: this.#count,
      isAlone: this.isAlone,
      begin: (follower) => new WorkerProcess(WORKER_OPTION, follower),
      configure: (number, worker) => this.#configure(number, worker),
      bury,
      close: () => network.close(),
      told: (message) => message.kind === 'measured' && this.#metrics?.answered(message.question, message.text),
    })
    return this.#team
  }

  async #configure(worker: number, process: WorkerProcess): Promise<void> {
    const { running, runtime } = this.#now
    const loaded = workerConfig(this.asMember(running), worker)
    await inTurns(this.#early.clock, piecesOf({ kind: 'loaded', ...loaded }), (piece) => process.tell({ kind: 'piece', piece }))
    process.tell({ kind: 'configuration', worker, processes: this.processes, runtime })
  }
}

// SPDX-License-Identifier: Apache-2.0
// Scrubs the Raft log files and metadata of a node that runs no engine.
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { createScrubberMetrics, registerCorruptionGauges } from '../engine-metrics.ts'
import { Scrubber, type ScrubTargets } from '../log/maintenance/scrubber.ts'
import type { MaintenancePorts } from './maintenance.ts'

export class NodeScrubber implements Component {
  readonly name = 'scrubber'
  readonly #scrubber: Scrubber
  #bytesPerSecond: number

  /** A `bytesPerSecond` of 0 disables scrubbing. */
  constructor(ports: MaintenancePorts, targets: ScrubTargets, bytesPerSecond: number) {
    this.#scrubber = new Scrubber(targets, { ...ports, logger: ports.logger.scope(this.name) }, createScrubberMetrics(ports.metrics))
    this.#bytesPerSecond = bytesPerSecond
    registerCorruptionGauges(ports.metrics, { ranges: () => 0, places: () => this.#scrubber.otherFindings.length, blocked: () => 0 })
  }

  async start(): Promise<void> {
    this.#scrubber.start(this.#bytesPerSecond)
  }

  stop(): Promise<void> {
    return this.#scrubber.stop()
  }

  reload({ engine }: Config): void {
    this.#bytesPerSecond = engine.scrubRate
    this.#scrubber.setRate(engine.scrubRate)
  }

  unready(): string | undefined {
    return this.#scrubber.unready()
  }

  warnings(): readonly string[] {
    return this.#scrubber.otherFindings
  }
}

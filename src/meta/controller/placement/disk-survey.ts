// SPDX-License-Identifier: Apache-2.0
// Collects the engines' free space and the sizes of their logs. The figures change all the time, so they are kept in the memory of the
// node that plans a move, and never in the root group (D-2163).
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { diskLimits } from '#base/disk-limits'
import { ignoreFailure } from '#base/error'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { Host } from './balancer.ts'
import type { DiskUsage, EngineDisk, LogSize } from './disk-budget.ts'

const QUERY_MS = 2_000
/** How long the space of a deleted replica is expected back. Until then, its donor does not look smaller than it was. */
const RECLAIM_MS = 15 * 60_000

/** The non-empty logs that a node has a replica of. */
export type LocalLogSizes = readonly (readonly [group: number, bytes: number, peakBytes: number])[]

interface DiskReport {
  readonly freeBytes: number
  readonly logs: LocalLogSizes
}

interface SurveyedDisk extends EngineDisk {
  readonly logs: LocalLogSizes
  readonly releasedAtMs: number
}

export interface DiskSurveyOptions {
  readonly queries: Pick<ClusterQueries, 'share'>
  readonly localLogs: () => LocalLogSizes
  /** `limits.disk_free_min`. */
  readonly freeMinBytes: number
}

/** Starts after the engine, whose logs look empty until they are open. */
export class DiskSurvey implements Component {
  readonly name = 'disk survey'
  readonly #ports: Pick<Ports, 'clock' | 'disk'>
  readonly #options: DiskSurveyOptions
  readonly #engines: ClusterQueryClient<{ report: () => Promise<DiskReport | undefined> }>
  #freeMinBytes: number
  #isStarted = false
  #disks: ReadonlyMap<NodeId, SurveyedDisk> = new Map()
  #sizes: DiskUsage['sizes'] = new Map()
  #surveyedAtMs = Number.NEGATIVE_INFINITY

  constructor(ports: Pick<Ports, 'clock' | 'disk'>, options: DiskSurveyOptions) {
    this.#ports = ports
    this.#options = options
    this.#freeMinBytes = options.freeMinBytes
    this.#engines = options.queries.share('diskUsage', { report: () => this.#report() })
  }

  async start(): Promise<void> {
    this.#isStarted = true
  }

  async stop(): Promise<void> {
    this.#isStarted = false
  }

  reload({ limits }: Config): void {
    this.#freeMinBytes = limits.diskFreeMin
  }

  /** As of the last `refresh`. */
  get usage(): DiskUsage {
    return { disks: this.#disks, sizes: this.#sizes }
  }

  /** Queries the engines unless that was done within `ageMsMax`, and returns whether it did. A silent engine keeps its last report. */
  async refresh(engines: readonly Host[], ageMsMax: number): Promise<boolean> {
    const { clock } = this.#ports
    if (clock.monotonic() - this.#surveyedAtMs < ageMsMax) return false
    const reports = await Promise.all(
      engines.map(({ id, isDown }) => (isDown ? undefined : this.#engines.at(id, 'report', [], QUERY_MS).catch(ignoreFailure))),
    )
    this.#surveyedAtMs = clock.monotonic()
    const disks = new Map<NodeId, SurveyedDisk>()
    for (const [at, { id }] of engines.entries()) {
      const report = reports[at]
      const disk = report === undefined ? this.#disks.get(id) : surveyed(report, this.#disks.get(id), this.#surveyedAtMs)
      if (disk !== undefined) disks.set(id, disk)
    }
    this.#disks = disks
    this.#sizes = largestReplicas(disks.values())
    return true
  }

  async #report(): Promise<DiskReport | undefined> {
    if (!this.#isStarted) return undefined
    const { freeBytes, sizeBytes } = await this.#ports.disk.space()
    const { reclaimBelow, publishersWaitBelow } = diskLimits(sizeBytes, this.#freeMinBytes)
    return { freeBytes: freeBytes - Math.max(reclaimBelow, publishersWaitBelow), logs: this.#options.localLogs() }
  }
}

/** Deleted replicas count as reclaimable until the free space has grown by their size. */
function surveyed({ freeBytes, logs }: DiskReport, before: SurveyedDisk | undefined, nowMs: number): SurveyedDisk {
  const replicas = new Map(logs.map(([group, bytes]) => [group, bytes]))
  if (before === undefined) return { freeBytes, logs, replicas, reclaimableBytes: 0, releasedAtMs: nowMs }
  let releasedBytes = 0
  for (const [group, bytes] of before.replicas) if (!replicas.has(group)) releasedBytes += bytes
  const awaitedBytes = nowMs - before.releasedAtMs < RECLAIM_MS ? before.reclaimableBytes : 0
  const reclaimableBytes = Math.max(0, awaitedBytes + releasedBytes - Math.max(0, freeBytes - before.freeBytes))
  return { freeBytes, logs, replicas, reclaimableBytes, releasedAtMs: releasedBytes > 0 ? nowMs : before.releasedAtMs }
}

function largestReplicas(disks: Iterable<SurveyedDisk>): ReadonlyMap<number, LogSize> {
  const sizes = new Map<number, LogSize>()
  for (const { logs } of disks)
    for (const [group, bytes, peakBytes] of logs) if (bytes > (sizes.get(group)?.bytes ?? 0)) sizes.set(group, { bytes, peakBytes })
  return sizes
}

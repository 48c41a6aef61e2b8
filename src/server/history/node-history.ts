// SPDX-License-Identifier: Apache-2.0
// Samples a node's traffic and resource usage, and keeps 24 hours of them at three resolutions (D-1340). The history is expendable: a
// file that cannot be read or written causes a warning and nothing else.

import { PeriodicTask } from '#base/async/periodic-task'
import { always } from '#base/async/poller'
import type { Component } from '#base/component'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { DiskSpace } from '#base/port/disk'
import type { Ports } from '#base/port/ports'
import { replaceFile } from '#base/replace-file'
import { decodeCheckedJson, encodeCheckedJson } from '#base/text/checked-json'
import { mapSplit, type TrafficSplit, trafficOf } from '#contract/http/traffic'
import { type Bucket, BucketRing, type Resolution } from './bucket-ring.ts'

export const RANGES = ['5m', '1h', '24h'] as const
export type HistoryRange = (typeof RANGES)[number]
export const RESOLUTIONS: Readonly<Record<HistoryRange, Resolution>> = {
  '5m': { stepMs: 2000, length: 150 },
  '1h': { stepMs: 20_000, length: 180 },
  '24h': { stepMs: 300_000, length: 288 },
}

/** Series that are the per-second rate of a counter. */
const RATES = ['cpuPercent', 'messagesIn', 'messagesOut', 'messagesDropped', 'bytesIn', 'bytesOut'] as const
/** The order of a bucket's values, in the file and between nodes. */
export const SERIES = [...RATES, 'clients', 'memoryBytes', 'diskUsedBytes'] as const
export type Sample = Readonly<Record<(typeof SERIES)[number], number>>

/** A saved bucket without `protocols` has counted MQTT only. */
export function withProtocols(bucket: Bucket): Bucket {
  if (bucket.protocols !== undefined) return bucket
  const mqtt = trafficOf((figure) => bucket.sums[SERIES.indexOf(figure === 'connections' ? 'clients' : figure)] ?? 0)
  return { ...bucket, protocols: { mqtt } }
}

const FILE = 'chart-history'
/** Changes with `SERIES` and `RESOLUTIONS`. */
const FILE_VERSION = 1
const SAMPLE_MS = 2000
const SAVE_MS = 60_000
/** The file is rewritten whole, which is most of what an idle node writes. */
const FLASH_SAVE_MS = 3_600_000
const CPU_WINDOW_MS = 10_000

interface HistoryFile {
  readonly version: number
  /** In the order of `RANGES`. */
  readonly rings: readonly (readonly Bucket[])[]
}

/** Messages and bytes are cumulative. All but `byProtocol` count MQTT only. */
export interface TrafficCounters {
  connected(): number
  messagesReceived(): number
  messagesSent(): number
  messagesDropped(): number
  bytesReceived(): number
  bytesSent(): number
  byProtocol(): TrafficSplit
}

export interface CpuUsage {
  readonly cores: number
  /** User and system time of all threads since the process started. */
  seconds(): number
}

export interface NodeResources {
  readonly cpuPercent: number
  readonly cpuCores: number
  readonly memoryBytes: number
  readonly memoryTotalBytes: number
  readonly diskUsedBytes: number
  readonly diskTotalBytes: number
}

/** `disk` must reject when it is full instead of waiting, or a save would block the shutdown. */
type HistoryPorts = Pick<Ports, 'clock' | 'disk' | 'files' | 'logger' | 'memory'> & { readonly cpu: CpuUsage }

export class NodeHistory implements Component {
  readonly name = 'history'
  readonly #ports: HistoryPorts
  readonly #traffic: TrafficCounters | undefined
  readonly #rings = new Map(RANGES.map((range) => [range, new BucketRing(RESOLUTIONS[range])]))
  readonly #tasks: readonly PeriodicTask[]
  #space: DiskSpace = { freeBytes: 0, sizeBytes: 0 }
  /** Undefined until started. */
  #previous: { readonly atMs: number; readonly reading: Sample; readonly split: TrafficSplit } | undefined
  #saving: Promise<void> = Promise.resolve()
  #isSaveFailing = false

  /** `traffic` is undefined on a meta-only node. */
  constructor(ports: HistoryPorts, traffic: TrafficCounters | undefined, sparesFlash = false) {
    this.#ports = ports
    this.#traffic = traffic
    this.#tasks = [
      new PeriodicTask(ports.clock, SAMPLE_MS, async () => this.#sample(), always),
      new PeriodicTask(ports.clock, SAMPLE_MS, () => this.#measureDisk().catch(ignoreFailure), always),
      new PeriodicTask(ports.clock, sparesFlash ? FLASH_SAVE_MS : SAVE_MS, () => this.#save()),
    ]
  }

  async start(): Promise<void> {
    await Promise.all([this.#load(), this.#measureDisk().catch(ignoreFailure)])
    this.#previous = { atMs: Math.round(this.#ports.clock.monotonic()), reading: this.#read(), split: this.#traffic?.byProtocol() ?? {} }
    for (const task of this.#tasks) task.start()
  }

  async stop(): Promise<void> {
    for (const task of this.#tasks) task.stop()
    this.#sample()
    await this.#save()
  }

  /** Samples first, so that the buckets of all nodes end at the same moment. */
  buckets(range: HistoryRange): readonly Bucket[] {
    this.#sample()
    return this.#rings.get(range)?.buckets() ?? []
  }

  /** Undefined until started. */
  resources(): NodeResources | undefined {
    if (this.#previous === undefined) return undefined
    const { clock, cpu, memory } = this.#ports
    const recent = this.buckets('5m').filter(({ index }) => Math.abs(clock.realtime() - index * RESOLUTIONS['5m'].stepMs) <= CPU_WINDOW_MS)
    const cpuSum = recent.reduce((total, { sums }) => total + (sums[SERIES.indexOf('cpuPercent')] ?? 0), 0)
    const windowMs = recent.reduce((total, { coveredMs }) => total + coveredMs, 0)
    const { memoryBytes, diskUsedBytes } = this.#previous.reading
    return {
      cpuPercent: Number((cpuSum / Math.max(1, windowMs)).toFixed(1)),
      cpuCores: cpu.cores,
      memoryBytes,
      memoryTotalBytes: Math.floor(memory.machineBytes),
      diskUsedBytes,
      diskTotalBytes: this.#space.sizeBytes,
    }
  }

  /** The interval's length comes from the monotonic clock, so a jump of the wall clock cannot distort a rate. */
  #sample(): void {
    const { clock } = this.#ports
    const previous = this.#previous
    const atMs = Math.round(clock.monotonic())
    if (previous === undefined || atMs === previous.atMs) return
    const elapsedMs = atMs - previous.atMs
    const reading = this.#read()
    const values = SERIES.map((name, at) =>
      at < RATES.length ? ((reading[name] - previous.reading[name]) * 1000) / elapsedMs : reading[name],
    )
    const split = this.#traffic?.byProtocol() ?? {}
    const rates = mapSplit(split, (value, figure, protocol) =>
      figure === 'connections' ? value : ((value - (previous.split[protocol]?.[figure] ?? 0)) * 1000) / elapsedMs,
    )
    // Idle protocols take no space in the file.
    const active = Object.fromEntries(Object.entries(rates).filter(([, traffic]) => Object.values(traffic).some((value) => value > 0)))
    const nowMs = Math.round(clock.realtime())
    for (const ring of this.#rings.values()) ring.add(nowMs - elapsedMs, nowMs, values, active)
    this.#previous = { atMs, reading, split }
  }

  /** Reads the gauges, and the counter behind each of `RATES`. */
  #read(): Sample {
    const traffic = this.#traffic
    return {
      cpuPercent: this.#ports.cpu.seconds() * 100,
      messagesIn: traffic?.messagesReceived() ?? 0,
      messagesOut: traffic?.messagesSent() ?? 0,
      messagesDropped: traffic?.messagesDropped() ?? 0,
      bytesIn: traffic?.bytesReceived() ?? 0,
      bytesOut: traffic?.bytesSent() ?? 0,
      clients: traffic?.connected() ?? 0,
      memoryBytes: this.#ports.memory.residentBytes(),
      diskUsedBytes: this.#space.sizeBytes - this.#space.freeBytes,
    }
  }

  async #measureDisk(): Promise<void> {
    this.#space = await this.#ports.disk.space()
  }

  async #load(): Promise<void> {
    const { disk, files } = this.#ports
    try {
      if (!(await disk.exists(FILE))) return
      const saved = decodeCheckedJson<HistoryFile>(await files.read(disk.fullPath(FILE)))
      if (saved?.version !== FILE_VERSION) throw new PlatformError(ERROR_CODES.dataDamaged, 'the file is corrupt or from a newer version')
      for (const [at, ring] of [...this.#rings.values()].entries())
        for (const bucket of saved.rings[at] ?? []) ring.put(withProtocols(bucket))
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#warn('cannot read the chart history: starting a new one', error)
    }
  }

  #save(): Promise<void> {
    this.#saving = this.#saving.then(() => this.#write())
    return this.#saving
  }

  async #write(): Promise<void> {
    const file: HistoryFile = { version: FILE_VERSION, rings: [...this.#rings.values()].map((ring) => ring.buckets()) }
    try {
      await replaceFile(this.#ports.disk, FILE, encodeCheckedJson(file))
      this.#isSaveFailing = false
    } catch (error) {
      if (!isPlatformError(error)) throw error
      if (!this.#isSaveFailing) this.#warn('cannot save the chart history', error)
      this.#isSaveFailing = true
    }
  }

  #warn(text: string, { message }: Error): void {
    const { logger, disk } = this.#ports
    logger.scope('admin').log('warn', text, { path: disk.fullPath(FILE), error: message })
  }
}

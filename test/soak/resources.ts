// SPDX-License-Identifier: Apache-2.0
// Samples the resource use of the nodes that are never restarted, and of the stores, and checks that it levels off.

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { bytesBelow } from '../bench/storage/million-topics.ts'
import { directoryUse, filesBelow, newestSnapshot, soleOwner, tableUse } from './archive-use.ts'
import type { Deployment } from './deployment.ts'

const MIB = 1024 * 1024
const QUARTERS = [0, 1, 2, 3]

/** By how much the median of the last quarter may exceed the higher of the two before. Steady growth from zero gives 40 %. */
const TOLERANCES = {
  'heap, MiB': { ratio: 0.05, absolute: 1 },
  'buffers, MiB': { ratio: 0.1, absolute: 4 },
  descriptors: { ratio: 0.1, absolute: 10 },
  'disk, MiB': { ratio: 0.15, absolute: 1 },
  'messages, MiB': { ratio: 0.15, absolute: 0.5 },
  /** Bases are renewed, and expire, at about the same time for all groups. */
  'points, MiB': { ratio: 0.25, absolute: 1 },
  'state, KiB': { ratio: 0.15, absolute: 50 },
}

/** These grow for longer than a run lasts, or in steps. No sample may exceed the limit that the product sets. */
const LIMITS = {
  /** Two memtables. A broker takes hours to fill one. */
  'RocksDB log, MiB': 2 * 8,
  /** Three are kept, one is being written, and a fault may have left a part of another. */
  snapshots: 5,
  'history, revisions': 64 * 256,
}

interface Gauge {
  readonly resource: keyof typeof TOLERANCES | keyof typeof LIMITS
  readonly samples: { readonly atMs: number; readonly value: number }[]
}

export class ResourceUse {
  readonly #deployment: Deployment
  readonly #folder: string
  readonly #gauges = new Map<string, Gauge>()
  readonly #startMs = performance.now()
  #durationMs = 0

  constructor(deployment: Deployment) {
    this.#deployment = deployment
    this.#folder = soleOwner(deployment.archivePath)
  }

  /** Call while nothing is faulty. Returns the values as one line. With a prefix for their paths, also saves heap snapshots. */
  async sample(snapshotPrefix?: string): Promise<string> {
    this.#durationMs = performance.now() - this.#startMs
    const parts: string[] = []
    const record = (owner: string, values: Partial<Record<Gauge['resource'], number>>): void => {
      parts.push(`${owner} ${Object.values(values).map(Math.round).join('/')}`)
      for (const [resource, value] of Object.entries(values) as [Gauge['resource'], number][]) {
        const gauge = this.#gauges.get(`${owner} ${resource}`) ?? { resource, samples: [] }
        this.#gauges.set(`${owner} ${resource}`, gauge)
        gauge.samples.push({ atMs: this.#durationMs, value })
      }
    }
    for (const role of ['meta', 'engine', 'broker'] as const) {
      const node = this.#deployment.stable(role)
      const { heapUsed, codeBytes, arrayBuffers } = await node.liveMemory(snapshotPrefix && `${snapshotPrefix}-${role}.heapsnapshot`)
      const descriptors = readdirSync(`/proc/${node.process.pid}/fd`).length
      const logBytes = filesBelow(node.dataPath).reduce((sum, { name, bytes }) => sum + (/\/kv\/\d+\.log$/.test(name) ? bytes : 0), 0)
      record(role, {
        'heap, MiB': (heapUsed - codeBytes) / MIB,
        'buffers, MiB': arrayBuffers / MIB,
        descriptors,
        'disk, MiB': (bytesBelow(node.dataPath) - logBytes) / MIB,
        'RocksDB log, MiB': logBytes / MIB,
      })
    }
    const archivePath = join(this.#deployment.archivePath, this.#folder)
    const store = await tableUse(this.#deployment.storeUrl, this.#folder, archivePath)
    for (const [owner, use] of Object.entries({ archive: directoryUse(archivePath), store }))
      record(owner, { 'messages, MiB': use.messageBytes / MIB, snapshots: use.snapshots })
    const points = filesBelow(join(this.#deployment.vaultPath, this.#folder, 'backups'))
    record('vault', { 'points, MiB': points.reduce((sum, { bytes }) => sum + bytes, 0) / MIB })
    const { revisions, stateBytes } = await newestSnapshot(archivePath)
    record('snapshot', { 'state, KiB': stateBytes / 1024, 'history, revisions': revisions })
    return parts.join(', ')
  }

  /** The median of each gauge in each quarter of the run. */
  summary(): readonly { readonly name: string; readonly medians: readonly number[]; readonly isLevel: boolean }[] {
    return [...this.#gauges].map(([name, { resource, samples }]) => {
      const medians = QUARTERS.map((quarter) => {
        const within = samples.filter(({ atMs }) => Math.ceil((QUARTERS.length * atMs) / this.#durationMs) === quarter + 1)
        return within.map(({ value }) => value).sort((a, b) => a - b)[within.length >> 1] ?? Number.NaN
      })
      if (resource in LIMITS)
        return { name, medians, isLevel: samples.every(({ value }) => value <= LIMITS[resource as keyof typeof LIMITS]) }
      const [, second = 0, third = 0, last = 0] = medians
      const { ratio, absolute } = TOLERANCES[resource as keyof typeof TOLERANCES]
      return { name, medians, isLevel: last <= Math.max(second, third) * (1 + ratio) + absolute }
    })
  }
}

// SPDX-License-Identifier: Apache-2.0
// Samples the resource use of the nodes that are never restarted, and of the stores, and checks that it levels off.
import { readdirSync } from 'node:fs'
import pg from 'pg'
import { bytesBelow } from '../bench/storage/million-topics.ts'
import type { Deployment } from './deployment.ts'

const MIB = 1024 * 1024
const QUARTERS = [0, 1, 2, 3]

/** By how much the median of the last quarter may exceed the higher of the two before. Steady growth from zero gives 40 %. */
const TOLERANCES = {
  'heap, MiB': { ratio: 0.05, absolute: 1 },
  'buffers, MiB': { ratio: 0.1, absolute: 4 },
  descriptors: { ratio: 0.1, absolute: 10 },
  'disk, MiB': { ratio: 0.15, absolute: 4 },
}

interface Gauge {
  readonly resource: keyof typeof TOLERANCES
  readonly samples: { readonly atMs: number; readonly value: number }[]
}

export class ResourceUse {
  readonly #deployment: Deployment
  readonly #gauges = new Map<string, Gauge>()
  readonly #startMs = performance.now()
  #durationMs = 0

  constructor(deployment: Deployment) {
    this.#deployment = deployment
  }

  /** Call while nothing is faulty. Returns the values as one line. */
  async sample(): Promise<string> {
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
      const { heapUsed, arrayBuffers } = await node.liveMemory()
      const descriptors = readdirSync(`/proc/${node.process.pid}/fd`).length
      record(role, {
        'heap, MiB': heapUsed / MIB,
        'buffers, MiB': arrayBuffers / MIB,
        descriptors,
        'disk, MiB': bytesBelow(node.dataPath) / MIB,
      })
    }
    record('archive', { 'disk, MiB': bytesBelow(this.#deployment.archivePath) / MIB })
    record('store', { 'disk, MiB': (await this.#storedBytes()) / MIB })
    return parts.join(', ')
  }

  /** The median of each gauge in each quarter of the run. */
  summary(): readonly { readonly name: string; readonly medians: readonly number[]; readonly isLevel: boolean }[] {
    return [...this.#gauges].map(([name, { resource, samples }]) => {
      const medians = QUARTERS.map((quarter) => {
        const within = samples.filter(({ atMs }) => Math.ceil((QUARTERS.length * atMs) / this.#durationMs) === quarter + 1)
        return within.map(({ value }) => value).sort((a, b) => a - b)[within.length >> 1] ?? Number.NaN
      })
      const [, second = 0, third = 0, last = 0] = medians
      const { ratio, absolute } = TOLERANCES[resource]
      return { name, medians, isLevel: last <= Math.max(second, third) * (1 + ratio) + absolute }
    })
  }

  async #storedBytes(): Promise<number> {
    const client = new pg.Client({ connectionString: this.#deployment.storeUrl })
    await client.connect()
    const { rows } = await client.query('select sum(octet_length(content)) as bytes from robustmq_archive').finally(() => client.end())
    return Number(rows[0].bytes)
  }
}

// SPDX-License-Identifier: Apache-2.0
// A running server that rows are measured on: RobustMQ, a peer or a baseline.
import assert from 'node:assert/strict'
import type { Login } from '../../cluster/rules/matrix-node.ts'
import type { TestScope } from '../../cluster/server-process.ts'
import { gather } from '../table/peer.ts'
import { CpuMeter } from './cpu-meter.ts'

export type Listener = 'mqtt' | 'ws' | 'tls' | 'amqp' | 'kafka' | 'sasl' | 'rocketmq' | 'http'
export type Ports = Readonly<Partial<Record<Listener, number | undefined>>>

export class Server {
  /** Ends with the suite. */
  readonly scope: TestScope
  readonly cpu: CpuMeter
  /** Undefined if clients are anonymous. */
  login: Login | undefined
  readonly #ports: readonly Ports[]
  readonly #counts = new Map<string, number>()
  readonly #fixtures = new Map<string, Promise<unknown>>()

  constructor(scope: TestScope, pids: readonly number[], ports: readonly Ports[]) {
    this.scope = scope
    this.cpu = new CpuMeter(pids)
    this.#ports = ports
  }

  /** Publishers use node 0 and consumers node 1, which on a single server are the same. */
  port(listener: Listener, node = 0): number {
    return this.#ports[node % this.#ports.length]?.[listener] ?? assert.fail(`the server has no ${listener} listener`)
  }

  /** Creates something once for all rows of the suite. */
  fixture<T>(key: string, create: () => Promise<T>): Promise<T> {
    if (!this.#fixtures.has(key)) this.#fixtures.set(key, create())
    return this.#fixtures.get(key) as Promise<T>
  }

  /** Raises the number of objects of a kind to `count`, and returns the indexes of those that the caller must create. */
  lacking(kind: string, count: number): number[] {
    const existing = this.#counts.get(kind) ?? 0
    this.#counts.set(kind, Math.max(existing, count))
    return Array.from({ length: Math.max(0, count - existing) }, (_, at) => existing + at)
  }

  /** Creates the lacking objects concurrently. */
  async populate(kind: string, count: number, create: (index: number) => Promise<unknown>): Promise<void> {
    const indexes = this.lacking(kind, count)
    await gather(indexes.length, (at) => create(indexes[at] as number))
  }
}

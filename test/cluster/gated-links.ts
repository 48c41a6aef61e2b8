// SPDX-License-Identifier: Apache-2.0
// A gate in front of every member of a cluster, to cut single links or isolate a node.
import type { MetaCluster } from './meta-cluster.ts'
import type { ServerProcess, TestScope } from './server-process.ts'
import { TcpGate } from './tcp-gate.ts'

export class GatedLinks {
  readonly #context: TestScope
  readonly #gates = new Map<number, TcpGate>()

  constructor(context: TestScope) {
    this.#context = context
  }

  /** Pass this as the cluster's `reach` option. */
  readonly reach = async (node: number, port: number): Promise<string> => {
    const gate = await TcpGate.open(this.#context, port)
    this.#gates.set(node, gate)
    return `127.0.0.1:${gate.port}`
  }

  /** Blocks the connections that `from` opens to node `to`. */
  block(from: ServerProcess, to: number): void {
    this.#gates.get(to)?.closeTo(from.pid)
  }

  /** The traffic so far on the connections that `from` have open to node `to`. */
  bytes(from: readonly ServerProcess[], to: number): number {
    return this.#gates.get(to)?.bytesOf(from.map(({ pid }) => pid)) ?? 0
  }

  cut(cluster: MetaCluster, a: number, b: number): void {
    this.block(cluster.process(a), b)
    this.block(cluster.process(b), a)
  }

  isolate(cluster: MetaCluster, node: number): void {
    for (const other of cluster.nodes) if (other !== node) this.cut(cluster, node, other)
  }

  repair(): void {
    for (const gate of this.#gates.values()) gate.reopen()
  }
}

// SPDX-License-Identifier: Apache-2.0
// Extends the pause of transactions to the leaders of all queues (D-2504). A message leaves its queue only after its copy is stored
// elsewhere, so views that are opened while no queue changes have it in at least one place.
import type { WriteGate } from '#base/async/write-gate'
import { ignoreFailure } from '#base/error'
import type { Random } from '#base/port/random'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { LogId } from '#contract/client/engine-client'
import type { PauseLimits, TransactionBarrier, TransactionPause } from '#contract/client/transaction-barrier'
import type { NodeId } from '#raft'
import type { BackupBarrier } from './between-transactions.ts'

export interface LocalQueues {
  readonly gate: WriteGate
  /** The logs with a replica on this node whose records consumer groups lease. */
  leasedLogs(): readonly LogId[]
}

type Calls = {
  pause(id: string, maxMs?: number): Promise<{ readonly writes: number; readonly leasedLogs: readonly LogId[] }>
  writes(): Promise<number>
  resume(id: string): Promise<void>
}

const REPLY_MS = 2_000

export class QueueBarrier implements BackupBarrier {
  /** The logs with RocketMQ or share groups, as all nodes reported them at the last pause. */
  leasedLogs: ReadonlySet<LogId> = new Set()
  readonly #random: Random
  readonly #transactions: TransactionBarrier
  readonly #hosts: () => readonly NodeId[]
  readonly #nodes: ClusterQueryClient<Calls>

  /** `hosts` lists the nodes that store data, including this one. */
  constructor(
    random: Random,
    transactions: TransactionBarrier,
    nodes: Pick<ClusterQueries, 'share'>,
    hosts: () => readonly NodeId[],
    local: LocalQueues,
  ) {
    const { gate } = local
    this.#random = random
    this.#hosts = hosts
    this.#transactions = transactions
    this.#nodes = nodes.share<Calls>('queueBarrier', {
      pause: async (id, maxMs) => {
        await gate.pause(id, maxMs)
        return { writes: gate.writeCount, leasedLogs: local.leasedLogs() }
      },
      writes: async () => gate.writeCount,
      resume: async (id) => gate.resume(id),
    })
  }

  async silentNodes(): Promise<readonly NodeId[]> {
    return (await this.#nodes.all('writes', [])).missing
  }

  async pause(limits: PauseLimits): Promise<TransactionPause> {
    const { maxMs, silent } = limits
    const id = this.#random.bytes(8).toString('hex')
    const transactions = await this.#transactions.pause(limits)
    const paused = await this.#ask(silent, (node) => this.#nodes.at(node, 'pause', [id, maxMs], REPLY_MS))
    this.leasedLogs = new Set([...paused.values()].flatMap((reply) => reply?.leasedLogs ?? []))
    // A silent node counts as having written nothing, so one that answers only once passes only if it has never led a queue.
    const hasNoWrites = async (): Promise<boolean> => {
      const now = await this.#ask(silent, (node) => this.#nodes.at(node, 'writes', [], REPLY_MS))
      return [...paused.keys(), ...now.keys()].every((node) => (paused.get(node)?.writes ?? 0) === (now.get(node) ?? 0))
    }
    return {
      isUnchanged: async () => (await Promise.all([transactions.isUnchanged(), hasNoWrites()])).every(Boolean),
      resume: async () =>
        void (await Promise.all([this.#ask(silent, (node) => this.#nodes.at(node, 'resume', [id], REPLY_MS)), transactions.resume()])),
    }
  }

  async #ask<Reply>(silent: readonly NodeId[], call: (node: NodeId) => Promise<Reply>): Promise<ReadonlyMap<NodeId, Reply | undefined>> {
    const hosts = this.#hosts().filter((node) => !silent.includes(node))
    return new Map(await Promise.all(hosts.map(async (node) => [node, await call(node).catch(ignoreFailure)] as const)))
  }
}

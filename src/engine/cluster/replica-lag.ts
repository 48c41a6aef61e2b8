// SPDX-License-Identifier: Apache-2.0
// Tells readers which followers to avoid. A follower that hears its leader may still be far behind, for example after a restart or with
// a full disk, and only the leader knows that. Nodes in a zone therefore poll the other nodes. A report lists only the logs with a
// lagging member, so it is normally empty, and it wakes no quiescent group (D-2032).
//
//   report := [{"log", "nodes"}], as the value of an answer of read-wire.ts
import { PeriodicTask } from '#base/async/periodic-task'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import { arrayOf, isCount, objectOf } from '#base/text/json-shape'
import type { RpcClient, UnaryHandler } from '#contract/client/cluster/rpc'
import type { LogId } from '#contract/client/engine-client'
import { LOG_SERVICE } from './append-stream.ts'
import { decodeBatches, encodeBatches } from './read-wire.ts'
import type { ReplicaGroup } from './replicas.ts'

export const LAG_CALL = 'laggingReplicas'
const POLL_MS = 1_000
const REPLY_MS = 2_000

type Report = readonly { readonly log: LogId; readonly nodes: readonly NodeId[] }[]

const isReport = arrayOf(objectOf({ log: isCount, nodes: arrayOf(isCount) }))
const NONE: readonly NodeId[] = Object.freeze([])

export interface ReplicaLagOptions {
  readonly node: NodeId
  /** The local replicas. */
  readonly groups: ReadonlyMap<LogId, Pick<ReplicaGroup, 'leader' | 'status'>>
  /** The other nodes that may lead logs. */
  readonly peers: () => readonly NodeId[]
  /** Called when a report differs from the node's previous one. */
  readonly onChange: () => void
}

export class ReplicaLag {
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #clock: Clock
  readonly #options: ReplicaLagOptions
  readonly #polls: PeriodicTask
  readonly #reports = new Map<NodeId, { readonly bytes: Buffer; readonly byLog: ReadonlyMap<LogId, readonly NodeId[]> }>()
  /** The nodes with a poll in flight. One that is silent must not delay the polls of the others. */
  readonly #asked = new Set<NodeId>()
  /** Shared by the polls of one interval, because it takes time proportional to the number of logs. */
  #own: { readonly bytes: Buffer; readonly atMs: number } | undefined

  constructor(client: Pick<RpcClient, 'unary'>, clock: Clock, options: ReplicaLagOptions) {
    this.#client = client
    this.#clock = clock
    this.#options = options
    this.#polls = new PeriodicTask(clock, POLL_MS, async () => this.#pollAll())
  }

  start(): void {
    this.#polls.start()
  }

  stop(): void {
    this.#polls.stop()
  }

  /** The members that are down or behind, according to the log's leader. Undefined until that node has reported. */
  of(log: LogId, leader: NodeId): readonly NodeId[] | undefined {
    if (leader === this.#options.node) return this.#options.groups.get(log)?.status().absent
    const report = this.#reports.get(leader)
    return report && (report.byLog.get(log) ?? NONE)
  }

  readonly serve: UnaryHandler = async () => {
    const nowMs = this.#clock.monotonic()
    if (this.#own === undefined || nowMs - this.#own.atMs >= POLL_MS) this.#own = { bytes: encodeBatches([], this.#report()), atMs: nowMs }
    return this.#own.bytes
  }

  #report(): Report {
    const { node, groups } = this.#options
    return [...groups].flatMap(([log, group]) => {
      const nodes = (group.leader === node ? group.status().absent : undefined) ?? NONE
      return nodes.length === 0 ? [] : { log, nodes }
    })
  }

  #pollAll(): void {
    const peers = this.#options.peers()
    for (const node of this.#reports.keys()) if (!peers.includes(node)) this.#reports.delete(node)
    for (const node of peers) {
      if (this.#asked.has(node)) continue
      this.#asked.add(node)
      void this.#poll(node)
        .catch(ignoreFailure)
        .finally(() => this.#asked.delete(node))
    }
  }

  async #poll(node: NodeId): Promise<void> {
    const bytes = await this.#client.unary(node, `${LOG_SERVICE}/${LAG_CALL}`, Buffer.alloc(0), REPLY_MS)
    if (this.#reports.get(node)?.bytes.equals(bytes) === true) return
    const { value } = decodeBatches(bytes)
    if (!isReport(value)) return
    this.#reports.set(node, { bytes: Buffer.from(bytes), byLog: new Map((value as Report).map(({ log, nodes }) => [log, nodes])) })
    this.#options.onChange()
  }
}

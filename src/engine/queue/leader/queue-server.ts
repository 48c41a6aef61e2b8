// SPDX-License-Identifier: Apache-2.0
// Runs a leader for each queue log that this node leads, and passes connections to it.
import type { Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId } from '#contract/client/engine-client'
import type { QueueConfigurator, QueueId, QueueOwner, QueueSettings, QueueStats } from '#contract/client/queue-client'
import type { ClientEndpoint, LeaderEndpoint } from '../protocol.ts'
import { type LeaderDeps, QueueLeader } from './queue-leader.ts'
import type { QueueLog } from './queue-log.ts'

/** A replica refuses entries during a leadership transfer, and continues in the same term if the transfer fails. */
const RESTART_MS = 100

interface Replica {
  /** False for a log of topics. */
  readonly holdsQueues: boolean
  leader?: QueueLeader | undefined
  restart?: Timer
}

export class QueueServer implements QueueConfigurator {
  readonly owners = new Map<string, QueueOwner>()
  /** Supplies the local replica of a log of topics, whose leader starts when a process attaches. */
  openOnDemand: ((log: LogId) => QueueLog | undefined) | undefined
  readonly #deps: LeaderDeps
  readonly #replicas = new Map<LogId, Replica>()
  readonly #watchers: ((log: LogId) => void)[] = []
  #isStopped = false

  constructor(deps: LeaderDeps) {
    this.#deps = deps
  }

  /** Call when a replica is opened, and whenever it gains or loses the leadership. */
  update(log: QueueLog): void {
    this.remove(log.id)
    if (!log.isLeading || this.#isStopped) return
    const replica: Replica = { holdsQueues: log.source === undefined }
    this.#replicas.set(log.id, replica)
    replica.leader = new QueueLeader(log, this.#deps, this.owners, () => {
      if (log.source !== undefined) return this.remove(log.id)
      replica.leader?.stop()
      replica.leader = undefined
      replica.restart = this.#deps.ports.clock.after(RESTART_MS, () => this.update(log))
    })
    if (replica.holdsQueues) for (const onLeading of this.#watchers) onLeading(log.id)
  }

  leads(log: LogId): boolean {
    const replica = this.#replicas.get(log)
    return replica?.holdsQueues === true && replica.leader !== undefined
  }

  watch(onLeading: (log: LogId) => void): void {
    this.#watchers.push(onLeading)
    for (const log of this.#replicas.keys()) if (this.leads(log)) onLeading(log)
  }

  async configure(log: LogId, settingsByUid: ReadonlyMap<number, QueueSettings>): Promise<void> {
    await this.#replicas.get(log)?.leader?.configure(settingsByUid)
  }

  remove(log: LogId): void {
    const replica = this.#replicas.get(log)
    this.#replicas.delete(log)
    replica?.restart?.cancel()
    replica?.leader?.stop()
  }

  wake(log: LogId): void {
    this.#replicas.get(log)?.leader?.wake()
  }

  stop(): void {
    this.#isStopped = true
    for (const log of this.#replicas.keys()) this.remove(log)
  }

  *led(owner: string): Iterable<QueueId & QueueStats> {
    for (const { leader } of this.#replicas.values()) yield* leader?.queuesOf(owner) ?? []
  }

  /** Closes the connection unless its first request attaches to a log that this node leads. */
  accept(client: ClientEndpoint, node: NodeId): LeaderEndpoint {
    let leader: LeaderEndpoint | undefined
    return {
      send: (request) => {
        if (leader !== undefined) return leader.send(request)
        if (request.kind === 'attach') leader = this.#leaderOf(request.log)?.accept(client, node, request)
        if (leader === undefined) client.close()
      },
      close: () => leader?.close(),
    }
  }

  #leaderOf(id: LogId): QueueLeader | undefined {
    const log = this.#replicas.has(id) ? undefined : this.openOnDemand?.(id)
    if (log !== undefined) this.update(log)
    return this.#replicas.get(id)?.leader
  }
}

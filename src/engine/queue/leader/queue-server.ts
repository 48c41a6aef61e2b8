// SPDX-License-Identifier: Apache-2.0
// Runs a leader for each queue log that this node leads, and passes connections to it.

import type { Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId } from '#contract/client/engine-client'
import { isMemoryQueueLog, type QueueConfigurator, type QueueId, type QueueOwner, type QueueStats } from '#contract/client/queue-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { ClientEndpoint, LeaderEndpoint } from '../protocol.ts'
import { type LeaderDeps, QueueLeader } from './queue-leader.ts'
import type { QueueLog } from './queue-log.ts'

/** A replica refuses entries during a leadership transfer, and continues in the same term if the transfer fails. */
const RESTART_MS = 100

interface Replica {
  readonly tenant: TenantId
  /** False for a log of topics. */
  readonly holdsQueues: boolean
  leader?: QueueLeader | undefined
  restart?: Timer
}

/** One tenant's access to the leaders of its logs. */
export interface TenantLeaders extends QueueConfigurator {
  readonly owners: Map<string, QueueOwner>
  led(owner: string): Iterable<QueueId & QueueStats>
  /** The leaders keep running. Their dead letters wait for the tenant's next owners. */
  close(): void
}

/** What decides whether a log may take an entry. */
type Admission = Pick<LeaderDeps, 'gate' | 'tryReserve' | 'isOverBudget'>

interface Registrations {
  readonly owners: Map<string, QueueOwner>
  readonly watchers: ((log: LogId) => void)[]
}

export class QueueServer {
  /** Supplies the local replica of a log of topics, whose leader starts when a process attaches. */
  openOnDemand: ((log: LogId) => QueueLog | undefined) | undefined
  readonly #deps: LeaderDeps
  readonly #replicas = new Map<LogId, Replica>()
  readonly #tenants = new Map<TenantId, Registrations>()
  #isStopped = false

  constructor(deps: LeaderDeps) {
    this.#deps = deps
  }

  /** Call when a replica is opened, and whenever it gains or loses the leadership. */
  update(log: QueueLog, admission?: Admission): void {
    this.remove(log.id)
    if (!log.isLeading || this.#isStopped) return
    const { tenant = DEFAULT_TENANT } = log
    const owners = { get: (name: string) => this.ownerOf(tenant, name) }
    const replica: Replica = { tenant, holdsQueues: log.source === undefined }
    this.#replicas.set(log.id, replica)
    replica.leader = new QueueLeader(log, { ...this.#deps, ...admission }, owners, () => {
      if (log.source !== undefined) return this.remove(log.id)
      replica.leader?.stop()
      replica.leader = undefined
      replica.restart = this.#deps.ports.clock.after(RESTART_MS, () => this.update(log, admission))
    })
    if (replica.holdsQueues) for (const onLeading of this.#tenants.get(tenant)?.watchers ?? []) onLeading(log.id)
  }

  open(tenant: TenantId): TenantLeaders {
    const registrations: Registrations = { owners: new Map(), watchers: [] }
    const isOpen = (): boolean => this.#tenants.get(tenant) === registrations
    const replicaOf = (log: LogId): Replica | undefined => {
      const replica = this.#replicas.get(log)
      return replica?.tenant === tenant && isOpen() ? replica : undefined
    }
    const leads = (log: LogId): boolean => replicaOf(log)?.holdsQueues === true && replicaOf(log)?.leader !== undefined
    const logs = (): Iterable<LogId> => this.#replicas.keys()
    this.#tenants.set(tenant, registrations)
    return {
      owners: registrations.owners,
      leads,
      watch: (onLeading) => {
        registrations.watchers.push(onLeading)
        for (const log of logs()) if (leads(log)) onLeading(log)
      },
      configure: async (log, settingsByUid) => await replicaOf(log)?.leader?.configure(settingsByUid),
      *led(owner) {
        for (const log of logs()) yield* replicaOf(log)?.leader?.queuesOf(owner) ?? []
      },
      close: () => {
        if (isOpen()) this.#tenants.delete(tenant)
      },
    }
  }

  /** Undefined until the owner has started. */
  ownerOf(tenant: TenantId, name: string): QueueOwner | undefined {
    return this.#tenants.get(tenant)?.owners.get(name)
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
    this.#deps.gate.resumeAll()
  }

  /** Closes the connection unless its first request attaches to a log that this node leads. */
  accept(client: ClientEndpoint, node: NodeId): LeaderEndpoint {
    let leader: LeaderEndpoint | undefined
    return {
      send: (request) => {
        if (leader !== undefined) return leader.send(request)
        if (request.kind === 'attach') leader = this.#leaderOf(request.log)?.accept(client, node, request)
        if (leader !== undefined) return
        if (request.kind === 'attach' && isMemoryQueueLog(request.log)) client.send([{ kind: 'lost' }])
        client.close()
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

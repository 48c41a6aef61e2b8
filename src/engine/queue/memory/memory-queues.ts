// SPDX-License-Identifier: Apache-2.0
// The memory logs of this process, at most one per tenant. A log begins with its first queue, and ends with the tenant's client or the
// broker's incarnation. Its id is random and never returns, so nothing that was meant for a lost log can reach its successor (D-4401).
import { WriteGate } from '#base/async/write-gate'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { LogId } from '#contract/client/engine-client'
import { MEMORY_QUEUE_LOGS_FROM, type QueueId } from '#contract/client/queue-client'
import type { BrokerIdentity } from '#contract/record/session'
import type { TenantId } from '#contract/record/tenant'
import type { QueueServer } from '../leader/queue-server.ts'
import type { MemoryBudget } from './memory-budget.ts'
import { MemoryLog } from './memory-log.ts'

const ID_BYTES = 6

interface Incarnations {
  own(): number
  lastFenced(node: NodeId): number
  watch(onFenced: () => void): void
}

export interface MemoryQueuesDeps {
  readonly ports: Pick<Ports, 'clock' | 'logger' | 'random'>
  readonly node: NodeId
  readonly server: QueueServer
  readonly budget: MemoryBudget
  /** Undefined on a standalone node. */
  readonly incarnations: Incarnations | undefined
}

export class MemoryQueues {
  readonly #deps: MemoryQueuesDeps
  readonly #logs = new Map<TenantId, { readonly log: MemoryLog; readonly home: BrokerIdentity }>()
  /** Never paused, because a backup does not capture these logs. */
  readonly #gate: WriteGate

  constructor(deps: MemoryQueuesDeps) {
    this.#deps = deps
    this.#gate = new WriteGate(deps.ports, 'queues')
    deps.incarnations?.watch(() => this.#closeFenced())
  }

  /** Chooses the log of a new queue, and creates it if necessary. Throws notReady while this broker is fenced. */
  place(uid: number, tenant: TenantId): QueueId {
    this.#closeFenced()
    const { log, home } = this.#logs.get(tenant) ?? this.#open(tenant)
    return { log: log.id, uid, home }
  }

  /** Loses the tenant's queues. */
  close(tenant: TenantId): void {
    const { log } = this.#logs.get(tenant) ?? {}
    if (log === undefined) return
    this.#logs.delete(tenant)
    this.#deps.server.remove(log.id)
    this.#deps.budget.remove(log)
  }

  async stop(): Promise<void> {
    for (const tenant of this.#logs.keys()) this.close(tenant)
    await this.#deps.budget.stop()
  }

  /** The number of unsettled messages in the logs of the selected tenants. */
  countMessages(isSelected: (tenant: TenantId) => boolean): number {
    let count = 0
    for (const [tenant, { log }] of this.#logs) if (isSelected(tenant)) count += log.table.countMessages()
    return count
  }

  /** The tenant's log and the disk space that its messages take, if they take any. */
  spilledOf(tenant: TenantId): readonly [LogId, number] | undefined {
    const { log } = this.#logs.get(tenant) ?? {}
    return log !== undefined && log.spilledBytes > 0 ? [log.id, log.spilledBytes] : undefined
  }

  #open(tenant: TenantId): { readonly log: MemoryLog; readonly home: BrokerIdentity } {
    const { ports, node, server, budget, incarnations } = this.#deps
    const home = { node, bootEpoch: incarnations?.own() ?? 0 }
    if (this.#isFenced(home)) throw new PlatformError(ERROR_CODES.notReady, 'the cluster has fenced this broker; try again')
    const log = new MemoryLog(MEMORY_QUEUE_LOGS_FROM + ports.random.bytes(ID_BYTES).readUIntBE(0, ID_BYTES), tenant, ports.clock, budget)
    this.#logs.set(tenant, { log, home })
    budget.add(log)
    server.update(log, { gate: this.#gate, tryReserve: () => !budget.isExhausted, isOverBudget: () => budget.isOverBudget(log) })
    return { log, home }
  }

  /** The other brokers already treat the queues of a fenced incarnation as lost. */
  #closeFenced(): void {
    for (const [tenant, { home }] of this.#logs) if (this.#isFenced(home)) this.close(tenant)
  }

  #isFenced({ node, bootEpoch }: BrokerIdentity): boolean {
    const { incarnations } = this.#deps
    return incarnations !== undefined && bootEpoch <= incarnations.lastFenced(node)
  }
}

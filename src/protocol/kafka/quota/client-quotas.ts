// SPDX-License-Identifier: Apache-2.0
// The cluster's client quotas, and this node's usage of them (D-1233).
import type { Clock } from '#base/port/clock'
import { RateBuckets } from '#base/rate-limit'
import { ANONYMOUS_USER } from '#broker'
import type { ClusterTables, SerialTable } from '#contract/client/cluster/cluster-table'

export const QUOTA_KINDS = ['producer_byte_rate', 'consumer_byte_rate', 'request_percentage', 'controller_mutation_rate'] as const
export type QuotaKind = (typeof QUOTA_KINDS)[number]

/** Null stands for the default user or client id. An absent part is shared by all. */
export type Entity = { readonly [Type in 'user' | 'client-id']?: string | null | undefined }

export interface Quota {
  readonly entity: Entity
  readonly values: Readonly<Record<string, number>>
}

function readQuota(value: unknown): Quota | undefined {
  const { entity, values } = (value ?? {}) as Partial<Quota>
  if (!entity || !values) return undefined
  const hasNames = Object.values(entity).every((name) => name === null || typeof name === 'string')
  return hasNames && Object.values(values).every((rate) => typeof rate === 'number' && rate > 0) ? { entity, values } : undefined
}

/** The key of a quota in its table, and so part of the stored format. */
export const keyOf = (entity: Entity): string => JSON.stringify({ user: entity.user, 'client-id': entity['client-id'] })

/** Clients choose their ids, so long ids share a bucket with their prefix. */
const CLIENT_ID_LENGTH_MAX = 256

export interface Limit {
  readonly perSecond: number
  /** Clients with the same bucket share the rate. */
  readonly bucket: string
}

export type Limits = ReadonlyMap<QuotaKind, Limit>

interface Client {
  readonly userName: string | undefined
}

export class ClientQuotas {
  readonly name = 'kafka quotas'
  readonly table: SerialTable<Quota>
  readonly #buckets: RateBuckets
  #resolved = new WeakMap<Client, { readonly clientId: string; readonly limits: Limits }>()

  constructor(clock: Clock, tables: Pick<ClusterTables, 'serialTable'>) {
    this.#buckets = new RateBuckets(clock)
    this.table = tables.serialTable('kafka-quotas', readQuota)
  }

  start(): Promise<void> {
    return this.table.watch(() => {
      this.#resolved = new WeakMap()
    })
  }

  async stop(): Promise<void> {}

  /** Undefined if no quota applies to the client. */
  limitsOf(client: Client, clientId: string): Limits | undefined {
    if (this.table.entries.size === 0) return undefined
    let known = this.#resolved.get(client)
    if (known?.clientId !== clientId) {
      known = { clientId, limits: this.#resolve(client.userName ?? ANONYMOUS_USER, clientId) }
      this.#resolved.set(client, known)
    }
    return known.limits.size === 0 ? undefined : known.limits
  }

  /** Records usage, and returns how long the client must pause, in ms. */
  charge({ bucket, perSecond }: Limit, amount: number): number {
    return this.#buckets.take(bucket, amount, perSecond)
  }

  /** For each kind, the most specific entity wins, and the user counts before the client id. */
  #resolve(userName: string, clientId: string): Limits {
    const quotas = [userName, null, undefined].flatMap((user) =>
      [clientId, null, undefined].flatMap((id) => this.table.entries.get(keyOf({ user, 'client-id': id })) ?? []),
    )
    const limits = new Map<QuotaKind, Limit>()
    for (const { entity, values } of quotas.reverse()) {
      const sharedBy = JSON.stringify([
        entity.user !== undefined && userName,
        entity['client-id'] !== undefined && clientId.slice(0, CLIENT_ID_LENGTH_MAX),
      ])
      for (const kind of QUOTA_KINDS) {
        const perSecond = values[kind]
        if (perSecond !== undefined) limits.set(kind, { perSecond, bucket: kind + sharedBy })
      }
    }
    return limits
  }
}

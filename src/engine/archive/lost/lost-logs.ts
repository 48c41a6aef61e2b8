// SPDX-License-Identifier: Apache-2.0
// The logs that were discarded with their engine. Nobody has deleted their topics, so their packs are no orphans: the next log with the
// same name, the successor, adopts them (D-2654).
//
//   'lost-log/' log -> JSON of LostLog
import { keyAfter, prefixEnd } from '#base/binary/bytes'
import type { CataloguedLog } from '#contract/client/cluster/log-catalogue'
import type { LogId, StorageType } from '#contract/client/engine-client'
import type { KvClient, KvItem, KvReadOptions } from '#contract/client/kv-client'
import { SpanCache } from '#contract/client/span-cache'

const PREFIX = 'lost-log/'
const END = prefixEnd(Buffer.from(PREFIX))

export interface LostLog {
  readonly id: LogId
  readonly storage: StorageType
  /** The name in the catalogue. */
  readonly name: string
  readonly replicas: number | undefined
  /** 'stranded': the successor was in use before it could adopt the packs. They stay for as long as it exists. */
  readonly state: 'waiting' | 'adopting' | 'adopted' | 'stranded'
  /** Set unless the state is 'waiting'. */
  readonly successor?: LogId
}

const keyOf = (log: LogId): Buffer => Buffer.from(`${PREFIX}${log}`)
const rowOf = ({ value }: KvItem): LostLog => JSON.parse(value.toString())

type LostLogKv = Pick<KvClient, 'range' | 'transaction' | 'watch'>

/** Methods reject while the meta service is unavailable. */
export class LostLogs {
  readonly #kv: LostLogKv
  readonly #cache: SpanCache<LostLog>

  constructor(kv: LostLogKv) {
    this.#kv = kv
    this.#cache = new SpanCache(kv, PREFIX, rowOf)
  }

  /** Call before the log leaves the catalogue. */
  add({ id, storage, topic, replication }: CataloguedLog): Promise<void> {
    return this.save({ id, storage, name: topic, replicas: replication?.replicas, state: 'waiting' })
  }

  async save(lost: LostLog): Promise<void> {
    const value = Buffer.from(JSON.stringify(lost))
    await this.#kv.transaction({ compares: [], success: [{ kind: 'put', key: keyOf(lost.id), value }], failure: [] })
  }

  /** The log's packs become orphans. */
  async forget(log: LogId): Promise<void> {
    await this.#kv.transaction({ compares: [], success: [{ kind: 'delete', key: keyOf(log) }], failure: [] })
  }

  /** From memory. May lag even behind the local replica. */
  async cached(): Promise<ReadonlyMap<LogId, LostLog>> {
    return new Map(Array.from((await this.#cache.get()).values(), (lost) => [lost.id, lost]))
  }

  async all(options?: KvReadOptions): Promise<ReadonlyMap<LogId, LostLog>> {
    const all = new Map<LogId, LostLog>()
    for (let gte: Buffer | undefined = Buffer.from(PREFIX); gte !== undefined; ) {
      const { items, more } = await this.#kv.range({ gte, lt: END }, options)
      for (const lost of items.map(rowOf)) all.set(lost.id, lost)
      const last: Buffer | undefined = items.at(-1)?.key
      gte = more && last !== undefined ? keyAfter(last) : undefined
    }
    return all
  }
}

/** The log that decides about the packs with `log` in their names. Undefined while none does. */
export function custodianOf(all: ReadonlyMap<LogId, LostLog>, log: LogId): LogId | undefined {
  const lost = all.get(log)
  if (lost === undefined) return log
  return lost.state === 'adopted' && lost.successor !== undefined ? custodianOf(all, lost.successor) : undefined
}

/** A lost log, preceded by those whose packs it had adopted. */
export function withPredecessors(all: ReadonlyMap<LogId, LostLog>, lost: LostLog): readonly LostLog[] {
  const before = [...all.values()].find(({ successor, state }) => successor === lost.id && state !== 'stranded')
  return before === undefined ? [lost] : [...withPredecessors(all, before), lost]
}

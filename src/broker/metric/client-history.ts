// SPDX-License-Identifier: Apache-2.0
// A bounded in-memory history of recent refusals and disconnects per client, for diagnosing delivery problems.
import type { RefusedClient } from './refusal-log.ts'

/** Aggregates the refusals with the same client, reason and topic or filter. */
export interface RefusalEntry {
  readonly clientId: string
  readonly userName: string | undefined
  readonly address: string
  /** The log message. */
  readonly what: string
  /** Set for a refused subscription. */
  readonly filter: string | undefined
  /** The options of that subscription. */
  readonly options: { readonly qos: number; readonly exclusive: boolean; readonly replay: boolean } | undefined
  /** Set for a refused message. */
  readonly topic: string | undefined
  /** Set for a refused use of a consumer group. */
  readonly group?: string | undefined
  /** The error text that the client was sent. */
  readonly reason?: string | undefined
  /** The latest occurrence, in Unix ms. */
  readonly timeMs: number
  readonly count: number
  /** The outcome of repeating the check now. Undefined if it cannot be repeated, as for a password. */
  readonly isStillRefused: boolean | undefined
}

type StoredRefusal = Omit<RefusalEntry, 'isStillRefused'> & Pick<RefusedClient, 'isStillRefused'>

export interface DisconnectEntry {
  readonly timeMs: number
  /** True if the session ended, false if the connection closed. */
  readonly isOfSession: boolean
  /** The disconnect cause, or the `SessionEndReason` of a session that ended early. */
  readonly reason: string | undefined
  readonly protocol: string
}

/** Why a persistent session ended before its expiry. */
export type SessionEndReason = 'deleted' | 'evicted' | 'lost' | 'user_removed'

const REFUSALS_MAX = 4_000
const CLIENTS_MAX = 10_000
/** Clients choose their ids and topics, so longer entries are dropped to bound memory. */
const NAMES_LENGTH_MAX = 1_000
const REASON_LENGTH_MAX = 300
const RESULTS_MAX = 20

const textOf = (value: unknown): string | undefined => (typeof value === 'string' ? value : undefined)

export class ClientHistory {
  /** The oldest first. */
  readonly #refusals = new Map<string, StoredRefusal>()
  readonly #ends = new Map<string, DisconnectEntry>()

  refused(timeMs: number, client: RefusedClient, what: string, fields: Readonly<Record<string, unknown>>): void {
    const { clientId = '', address, isStillRefused } = client
    if (clientId === '') return
    const [filter, topic, group] = [textOf(fields['filter']), textOf(fields['topic']), textOf(fields['group'])]
    const { qos, exclusive, replay } = fields
    const options = typeof qos === 'number' ? { qos, exclusive: exclusive === true, replay: replay === true } : undefined
    const userName = textOf(fields['user'])
    const reason = textOf(fields['reason'])?.slice(0, REASON_LENGTH_MAX)
    if (clientId.length + (userName?.length ?? 0) + (filter ?? topic ?? group ?? '').length > NAMES_LENGTH_MAX) return
    const key = `${clientId}\0${what}\0${filter ?? topic ?? group ?? ''}`
    const count = (this.#refusals.get(key)?.count ?? 0) + 1
    const refusal = { clientId, userName, address, what, filter, options, topic, group, reason, timeMs, count, isStillRefused }
    putLast(this.#refusals, key, refusal, REFUSALS_MAX)
  }

  ended(timeMs: number, clientId: string, isOfSession: boolean, reason?: unknown, protocol = 'mqtt'): void {
    if (clientId.length > NAMES_LENGTH_MAX) return
    putLast(this.#ends, clientId, { timeMs, isOfSession, reason: textOf(reason), protocol }, CLIENTS_MAX)
  }

  /** The client's latest disconnect or session end. */
  endOf(clientId: string): DisconnectEntry | undefined {
    return this.#ends.get(clientId)
  }

  /** The client's refusals and anyone's refused publishes to the topic, newest first. Scans all entries. */
  refusalsAbout(clientId: string, topic: string): readonly RefusalEntry[] {
    const found: StoredRefusal[] = []
    for (const refusal of this.#refusals.values()) if (refusal.clientId === clientId || refusal.topic === topic) found.push(refusal)
    return found
      .slice(-RESULTS_MAX)
      .reverse()
      .map((refusal) => ({ ...refusal, isStillRefused: refusal.isStillRefused?.() }))
  }
}

/** Inserts the entry as the newest, evicting the oldest if the map is full. */
function putLast<T>(map: Map<string, T>, key: string, value: T, sizeMax: number): void {
  map.delete(key)
  map.set(key, value)
  if (map.size <= sizeMax) return
  for (const oldest of map.keys()) {
    map.delete(oldest)
    return
  }
}

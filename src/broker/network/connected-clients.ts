// SPDX-License-Identifier: Apache-2.0
// The clients connected to this broker, sorted by client id for the admin API.

import { hostOf } from '#base/address'
import { poll } from '#base/async/poller'
import { SortedKeys } from '#base/collection/sorted-keys'
import type { Clock, Timer } from '#base/port/clock'
import type { ClientDirectory, ClientFilter, ClientPage, ConnectedClient } from '#contract/client/directory/client-directory'
import type { Subscription } from '#contract/record/session'

/** A client's flow-control state. */
export interface ClientWindow {
  /** Unacknowledged QoS 1 and 2 messages. */
  readonly inFlight: number
  readonly inFlightMax: number
  /** When a sampled in-flight message was published, in Unix ms; undefined if there is none. */
  readonly waitsSinceMs: number | undefined
  /** False when the client is not reading and its write queue is full. */
  readonly hasRoom: boolean
}

/** A connection with a session. */
export interface SessionClient {
  readonly clientId: string
  /** Snapshots the traffic totals for rate calculation. Called about every 10 seconds. */
  noteTraffic(): void
  describe(): ConnectedClient
  /** Includes shared subscriptions. */
  subscriptions(): readonly Subscription[]
  window(): ClientWindow
  /** Disconnects the client at an operator's request. Resolves when its session is saved. */
  expel(): Promise<void>
  /** Ends the session, and then disconnects the client. */
  deleteSession(): Promise<void>
}

/** Bounds the scan for one page when a filter excludes most clients. */
const SCANNED_MAX = 5_000

/** A round of traffic sampling is split into steps, so that it does not stall the event loop. */
const SAMPLE_STEPS = 10
const SAMPLE_STEP_MS = 1_000

export class ConnectedClients implements ClientDirectory {
  readonly #connections = new Map<string, SessionClient>()
  readonly #ids = new SortedKeys()
  readonly #clock: Clock
  /** The clients still to be sampled in this round. */
  #unsampled: Iterator<SessionClient> = [].values()
  #step = 0
  /** Runs while there are clients. */
  #timer: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(connection: SessionClient): void {
    const { clientId } = connection
    this.#connections.set(clientId, connection)
    this.#ids.add(clientId)
    this.#timer ??= this.#clock.after(SAMPLE_STEP_MS, this.#sample)
  }

  /** Does nothing if another connection has taken over the client id. */
  remove(connection: SessionClient): void {
    const { clientId } = connection
    if (this.#connections.get(clientId) !== connection) return
    this.#connections.delete(clientId)
    this.#ids.delete(clientId)
    if (this.#connections.size > 0) return
    this.#timer?.cancel()
    this.#timer = undefined
    // A paused iterator retains every table that the map has outgrown since, and with them the closed connections.
    this.#unsampled = [].values()
  }

  /** Scans all clients. */
  get anonymousCount(): number {
    let count = 0
    for (const connection of this.#connections.values()) if (connection.describe().userName === undefined) count++
    return count
  }

  /** Yields clients and their subscriptions in id order, starting at `first`. Clients must not be added or removed during iteration. */
  *subscribers(first = ''): Iterable<readonly [string, readonly Subscription[]]> {
    const own = this.subscriberOf(first)
    if (own !== undefined) yield [first, own]
    for (const clientId of this.#ids.after(first)) yield [clientId, this.subscriberOf(clientId) ?? []]
  }

  /** Undefined when the client is not connected. */
  subscriberOf(clientId: string): readonly Subscription[] | undefined {
    return this.#connections.get(clientId)?.subscriptions()
  }

  /** Undefined when the client is not connected. */
  windowOf(clientId: string): ClientWindow | undefined {
    return this.#connections.get(clientId)?.window()
  }

  async page(after: string | undefined, limit: number, filter: ClientFilter): Promise<ClientPage> {
    const clients: ConnectedClient[] = []
    let scanned = 0
    let last: string | undefined
    for (const clientId of this.#ids.after(after)) {
      if (clients.length === limit || scanned === SCANNED_MAX) return { clients, next: last }
      scanned++
      last = clientId
      if (filter.clientId !== undefined && !clientId.includes(filter.clientId)) continue
      const client = this.#connections.get(clientId)?.describe()
      if (client !== undefined && matchesFilter(client, filter)) clients.push(client)
    }
    return { clients, next: undefined }
  }

  async find(clientId: string): Promise<ConnectedClient | undefined> {
    return this.#connections.get(clientId)?.describe()
  }

  async count(): Promise<number> {
    return this.#connections.size
  }

  async disconnect(clientId: string): Promise<boolean> {
    const connection = this.#connections.get(clientId)
    if (connection === undefined) return false
    await connection.expel()
    return true
  }

  /** Returns false if the client is not connected. */
  async deleteSession(clientId: string): Promise<boolean> {
    const connection = this.#connections.get(clientId)
    await connection?.deleteSession()
    return connection !== undefined
  }

  readonly #sample = (): void => {
    if (this.#step === 0) this.#unsampled = this.#connections.values()
    this.#step = (this.#step + 1) % SAMPLE_STEPS
    for (let left = Math.ceil(this.#connections.size / SAMPLE_STEPS); left > 0; left--) {
      const { value, done } = this.#unsampled.next()
      if (done === true) break
      value.noteTraffic()
    }
    this.#timer = poll(this.#clock, SAMPLE_STEP_MS, this.#sample)
  }
}

const matchesFilter = (client: ConnectedClient, { userName, address, listener }: ClientFilter): boolean =>
  (userName === undefined || client.userName === userName) &&
  (address === undefined || client.remote === address || hostOf(client.remote) === address) &&
  (listener === undefined || client.listener === listener)

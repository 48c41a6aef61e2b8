// SPDX-License-Identifier: Apache-2.0
// The clients that are connected to this broker, in the order of their ids: for those who operate it.
import { hostOf } from '#base/address'
import { SortedKeys } from '#base/collection/sorted-keys'
import type { Clock, Timer } from '#base/port/clock'
import type { ClientDirectory, ClientFilter, ClientPage, ConnectedClient } from '#contract/client/directory/client-directory'
import type { Subscription } from '#contract/record/session'

/** What there is between the broker and a client. */
export interface ClientWindow {
  /** QoS 1 and 2 messages that the client has got and not acknowledged, and how many it takes before it does. */
  readonly inFlight: number
  readonly inFlightMax: number
  /** When one of them was published, ms since 1970; undefined while none waits. */
  readonly waitsSinceMs: number | undefined
  /** False: the client does not read from its connection, and what waits for it has no more room. */
  readonly hasRoom: boolean
}

/** A connection with a session. */
export interface SessionClient {
  readonly clientId: string
  /** Called every 10 seconds or so: rates are taken from what has passed since. */
  noteTraffic(): void
  describe(): ConnectedClient
  /** Shared ones included. */
  subscriptions(): readonly Subscription[]
  window(): ClientWindow
  /** Tells the client that an operator has ended it. Resolves when its session is saved. */
  expel(): Promise<void>
}

/** Clients that one page looks at, when a filter leaves most of them out. */
const LOOKED_AT_MAX = 5_000

/** The traffic of all clients is noted in so many steps, that long apart: a broker with many has no pause. */
const NOTE_STEPS = 10
const NOTE_MS = 1_000

export class ConnectedClients implements ClientDirectory {
  readonly #connections = new Map<string, SessionClient>()
  readonly #ids = new SortedKeys()
  readonly #clock: Clock
  /** Those whose traffic is still to be noted in this round. */
  #unnoted: Iterator<SessionClient> = [].values()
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
    this.#timer ??= this.#clock.after(NOTE_MS, this.#note)
  }

  /** Nothing happens when another connection has taken the place of this one. */
  remove(connection: SessionClient): void {
    const { clientId } = connection
    if (this.#connections.get(clientId) !== connection) return
    this.#connections.delete(clientId)
    this.#ids.delete(clientId)
    if (this.#connections.size > 0) return
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** Clients without an account. Looks at all of them. */
  get anonymousCount(): number {
    let count = 0
    for (const connection of this.#connections.values()) if (connection.describe().userName === undefined) count++
    return count
  }

  /** Clients with their subscriptions, by client id, from the client `first` on. None may come or go while they are gone through. */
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
    let lookedAt = 0
    let last: string | undefined
    for (const clientId of this.#ids.after(after)) {
      if (clients.length === limit || lookedAt === LOOKED_AT_MAX) return { clients, next: last }
      lookedAt++
      last = clientId
      if (filter.clientId !== undefined && !clientId.includes(filter.clientId)) continue
      const client = this.#connections.get(clientId)?.describe()
      if (client !== undefined && fits(client, filter)) clients.push(client)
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

  readonly #note = (): void => {
    if (this.#step === 0) this.#unnoted = this.#connections.values()
    this.#step = (this.#step + 1) % NOTE_STEPS
    for (let left = Math.ceil(this.#connections.size / NOTE_STEPS); left > 0; left--) {
      const { value, done } = this.#unnoted.next()
      if (done === true) break
      value.noteTraffic()
    }
    this.#timer = this.#clock.after(NOTE_MS, this.#note)
  }
}

const fits = (client: ConnectedClient, { userName, address, listener }: ClientFilter): boolean =>
  (userName === undefined || client.userName === userName) &&
  (address === undefined || client.remote === address || hostOf(client.remote) === address) &&
  (listener === undefined || client.listener === listener)

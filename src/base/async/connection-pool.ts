// SPDX-License-Identifier: Apache-2.0
// A database connection pool. Each call has exclusive use of a connection. A failed or aborted call closes it, which rolls back any
// open transaction.
import type { DatabaseConnection } from '../port/backends.ts'
import type { Clock } from '../port/clock.ts'
import { Semaphore } from './semaphore.ts'
import { untilAborted } from './until-aborted.ts'

const CONNECTIONS_MAX = 4
/** Older idle connections are discarded: a firewall may have dropped them silently. */
const IDLE_MS_MAX = 60_000

interface Idle<C> {
  readonly connection: C
  readonly lifetime: AbortController
  readonly sinceMs: number
}

export class ConnectionPool<C extends DatabaseConnection> {
  readonly #clock: Clock
  readonly #connect: (lifetime: AbortSignal) => Promise<C>
  readonly #slots: Semaphore
  readonly #idle: Idle<C>[] = []

  constructor(clock: Clock, connect: (lifetime: AbortSignal) => Promise<C>, connectionsMax = CONNECTIONS_MAX) {
    this.#slots = new Semaphore(connectionsMax)
    this.#clock = clock
    this.#connect = connect
  }

  use<T>(signal: AbortSignal, work: (connection: C) => Promise<T>): Promise<T> {
    return this.#slots.run(() => this.#use(signal, work), { signal })
  }

  async #use<T>(signal: AbortSignal, work: (connection: C) => Promise<T>): Promise<T> {
    const idle = this.#take()
    const lifetime = idle?.lifetime ?? new AbortController()
    const run = async (): Promise<readonly [C, T]> => {
      const connection = idle?.connection ?? (await this.#connect(lifetime.signal))
      return [connection, await work(connection)]
    }
    try {
      // Release the slot on abort even if the driver never notices its closed socket.
      const [connection, result] = await untilAborted(signal, run())
      this.#idle.push({ connection, lifetime, sinceMs: this.#clock.monotonic() })
      return result
    } catch (error) {
      lifetime.abort()
      // The idle connections go to the same server, which may be down or demoted to a replica.
      this.closeIdle()
      throw error
    }
  }

  closeIdle(): void {
    for (const { lifetime } of this.#idle.splice(0)) lifetime.abort()
  }

  #take(): Idle<C> | undefined {
    for (let idle = this.#idle.pop(); idle !== undefined; idle = this.#idle.pop()) {
      if (idle.connection.isOpen() && this.#clock.monotonic() - idle.sinceMs < IDLE_MS_MAX) return idle
      idle.lifetime.abort()
    }
    return undefined
  }
}

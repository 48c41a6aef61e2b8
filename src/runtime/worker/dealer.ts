// SPDX-License-Identifier: Apache-2.0
// Least-connections load balancing across worker processes.

export interface Dealt {
  /** No worker has confirmed receipt yet, so the connection can be reassigned. */
  readonly isHere: boolean
  /** A worker has confirmed receipt. */
  passed(): void
  /** The worker has learnt the client's address from a proxy, and waits for `answer`. */
  identified?(remote: string, answer: (isAdmitted: boolean) => void): void
  onClose(): void
}

export interface Taker<C> {
  take(id: number, connection: C): void
}

interface Seat<C> {
  readonly taker: Taker<C>
  readonly connections: Map<number, C>
}

export class Dealer<C extends Dealt> {
  readonly #seats: Seat<C>[] = []
  /** Connections that arrived while no worker was available. */
  #waiting: C[] = []
  #isOpen = false
  #lastId = 0

  /** Connection count per worker, in the order the workers were added. */
  get counts(): readonly number[] {
    return this.#seats.map(({ connections }) => connections.size)
  }

  /** Starts assigning. Until then connections queue, so that the first ready worker does not get them all. */
  open(): void {
    this.#isOpen = true
    this.#dealWaiting()
  }

  add(taker: Taker<C>): void {
    this.#seats.push({ taker, connections: new Map() })
    if (this.#isOpen) this.#dealWaiting()
  }

  /** Removes an exited worker. Unconfirmed connections are reassigned; the others are closed. */
  remove(taker: Taker<C>): void {
    const at = this.#seats.findIndex((seat) => seat.taker === taker)
    if (at === -1) return
    const [seat] = this.#seats.splice(at, 1)
    for (const connection of seat?.connections.values() ?? []) {
      if (connection.isHere) this.deal(connection)
      else connection.onClose()
    }
  }

  deal(connection: C): void {
    const seat = this.#isOpen ? this.#emptiest() : undefined
    if (seat === undefined) {
      this.#waiting.push(connection)
      return
    }
    const id = ++this.#lastId
    seat.connections.set(id, connection)
    seat.taker.take(id, connection)
  }

  /** A worker confirmed receipt of these connections. */
  taken(taker: Taker<C>, ids: readonly number[]): void {
    const connections = this.#connectionsOf(taker)
    for (const id of ids) connections?.get(id)?.passed()
  }

  find(taker: Taker<C>, id: number): C | undefined {
    return this.#connectionsOf(taker)?.get(id)
  }

  /** A worker closed these connections. */
  left(taker: Taker<C>, ids: readonly number[]): void {
    const connections = this.#connectionsOf(taker)
    for (const id of ids) {
      connections?.get(id)?.onClose()
      connections?.delete(id)
    }
  }

  /** Stops assigning and returns the queued connections. */
  close(): readonly C[] {
    this.#isOpen = false
    const waiting = this.#waiting
    this.#waiting = []
    return waiting
  }

  #connectionsOf(taker: Taker<C>): Map<number, C> | undefined {
    return this.#seats.find((seat) => seat.taker === taker)?.connections
  }

  #dealWaiting(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const connection of waiting) this.deal(connection)
  }

  #emptiest(): Seat<C> | undefined {
    let emptiest = this.#seats[0]
    for (const seat of this.#seats) if (seat.connections.size < (emptiest?.connections.size ?? 0)) emptiest = seat
    return emptiest
  }
}

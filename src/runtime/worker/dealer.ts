// SPDX-License-Identifier: Apache-2.0
// Deals connections out to workers: each new one goes to the worker that has the fewest.

export interface Dealt {
  /** No worker has it yet: the one that it was dealt to may end before. */
  readonly isHere: boolean
  /** A worker has it. */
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
  /** Have come when there was no worker. */
  #waiting: C[] = []
  #isOpen = false
  #lastId = 0

  /** Connections of each worker that is there, in the order in which they came. */
  get counts(): readonly number[] {
    return this.#seats.map(({ connections }) => connections.size)
  }

  /** From now on connections are dealt. Before, they wait, so that the first worker does not get them all. */
  open(): void {
    this.#isOpen = true
    this.#dealWaiting()
  }

  /** A worker is there that takes connections. */
  add(taker: Taker<C>): void {
    this.#seats.push({ taker, connections: new Map() })
    if (this.#isOpen) this.#dealWaiting()
  }

  /** A worker is gone, and with it the connections that it had. */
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

  /** A worker has connections that were dealt to it. */
  taken(taker: Taker<C>, ids: readonly number[]): void {
    const connections = this.#connectionsOf(taker)
    for (const id of ids) connections?.get(id)?.passed()
  }

  find(taker: Taker<C>, id: number): C | undefined {
    return this.#connectionsOf(taker)?.get(id)
  }

  /** Connections of a worker are closed. */
  left(taker: Taker<C>, ids: readonly number[]): void {
    const connections = this.#connectionsOf(taker)
    for (const id of ids) {
      connections?.get(id)?.onClose()
      connections?.delete(id)
    }
  }

  /** No more is dealt. Returns what waits. */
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

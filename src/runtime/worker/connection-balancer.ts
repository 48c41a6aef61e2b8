// SPDX-License-Identifier: Apache-2.0
// Least-connections load balancing across worker processes. Each listener is balanced by itself, so that a few busy AMQP connections
// do not share a worker because of how thousands of idle MQTT connections happen to be spread.

export interface Assignable {
  /** The listener that accepted the connection. */
  readonly listener: string
  /** No worker has confirmed receipt yet, so the connection can be reassigned. */
  readonly isLocal: boolean
  /** A worker has confirmed receipt. */
  onTransferred(): void
  /** The worker has learnt the client's address from a proxy, and waits for `answer`. */
  identified?(remote: string, answer: (isAdmitted: boolean) => void): void
  onClose(): void
}

export interface BalancerTarget<C> {
  take(id: number, connection: C): void
}

interface Member<C> {
  readonly target: BalancerTarget<C>
  readonly connections: Map<number, C>
  readonly countByListener: Map<string, number>
}

export class ConnectionBalancer<C extends Assignable> {
  readonly #members: Member<C>[] = []
  /** Connections that arrived while no worker was available. */
  #waiting: C[] = []
  #isOpen = false
  #lastId = 0

  /** Connection count per worker, in the order the workers were added. */
  get counts(): readonly number[] {
    return this.#members.map(({ connections }) => connections.size)
  }

  /** Starts assigning. Until then connections queue, so that the first ready worker does not get them all. */
  open(): void {
    this.#isOpen = true
    this.#assignWaiting()
  }

  add(target: BalancerTarget<C>): void {
    this.#members.push({ target, connections: new Map(), countByListener: new Map() })
    if (this.#isOpen) this.#assignWaiting()
  }

  /** Removes an exited worker. Unconfirmed connections are reassigned; the others are closed. */
  remove(target: BalancerTarget<C>): void {
    const at = this.#members.findIndex((member) => member.target === target)
    if (at === -1) return
    const [member] = this.#members.splice(at, 1)
    for (const connection of member?.connections.values() ?? []) {
      if (connection.isLocal) this.assign(connection)
      else connection.onClose()
    }
  }

  assign(connection: C): void {
    const member = this.#isOpen ? this.#leastLoaded(connection.listener) : undefined
    if (member === undefined) {
      this.#waiting.push(connection)
      return
    }
    const id = ++this.#lastId
    member.connections.set(id, connection)
    member.countByListener.set(connection.listener, countOf(member, connection.listener) + 1)
    member.target.take(id, connection)
  }

  /** A worker confirmed receipt of these connections. */
  taken(target: BalancerTarget<C>, ids: readonly number[]): void {
    const member = this.#memberOf(target)
    for (const id of ids) member?.connections.get(id)?.onTransferred()
  }

  find(target: BalancerTarget<C>, id: number): C | undefined {
    return this.#memberOf(target)?.connections.get(id)
  }

  /** A worker closed these connections. */
  left(target: BalancerTarget<C>, ids: readonly number[]): void {
    const member = this.#memberOf(target)
    for (const id of ids) {
      const connection = member?.connections.get(id)
      if (member === undefined || connection === undefined) continue
      member.connections.delete(id)
      member.countByListener.set(connection.listener, countOf(member, connection.listener) - 1)
      connection.onClose()
    }
  }

  /** Stops assigning and returns the queued connections. */
  close(): readonly C[] {
    this.#isOpen = false
    const waiting = this.#waiting
    this.#waiting = []
    return waiting
  }

  #memberOf(target: BalancerTarget<C>): Member<C> | undefined {
    return this.#members.find((member) => member.target === target)
  }

  #assignWaiting(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const connection of waiting) this.assign(connection)
  }

  /** The total of all listeners breaks a tie. */
  #leastLoaded(listener: string): Member<C> | undefined {
    let least: Member<C> | undefined
    for (const member of this.#members)
      if (
        least === undefined ||
        (countOf(member, listener) - countOf(least, listener) || member.connections.size - least.connections.size) < 0
      )
        least = member
    return least
  }
}

const countOf = <C>({ countByListener }: Member<C>, listener: string): number => countByListener.get(listener) ?? 0

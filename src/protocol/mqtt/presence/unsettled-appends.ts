// SPDX-License-Identifier: Apache-2.0
// The closed connections whose messages are still on their way to a log, by client id. A client may have several, since a reconnect to
// the same node does not wait for them.
import type { AppendRights } from '#contract/client/cluster/cluster-liveness'

interface Unsettled {
  readonly publisher: number
  readonly settled: Promise<void>
}

export class UnsettledAppends {
  readonly #rights: Pick<AppendRights, 'withdraw'>
  readonly #clients = new Map<string, Set<Unsettled>>()
  readonly #moved = new Set<Unsettled>()

  constructor(rights: Pick<AppendRights, 'withdraw'>) {
    this.#rights = rights
  }

  add(clientId: string, publisher: number, settled: Promise<void> | undefined): void {
    if (settled === undefined) return
    const all = this.#clients.get(clientId) ?? new Set()
    const one = { publisher, settled }
    this.#clients.set(clientId, all.add(one))
    void settled.then(() => {
      all.delete(one)
      this.#moved.delete(one)
      if (all.size === 0) this.#clients.delete(clientId)
    })
  }

  /** Undefined if the client has none. Never rejects. */
  of(clientId: string): Promise<unknown> | undefined {
    const all = this.#clients.get(clientId)
    return all && Promise.all(Array.from(all, ({ settled }) => settled))
  }

  noteMoved(clientId: string): void {
    for (const one of this.#clients.get(clientId) ?? []) this.#moved.add(one)
  }

  /** Other nodes no longer wait for these messages, so those that have not left this node must not follow their clients' newer ones. */
  withdrawMoved(): void {
    for (const { publisher, settled } of this.#moved) this.#rights.withdraw(publisher, settled)
    this.#moved.clear()
  }
}

// SPDX-License-Identifier: Apache-2.0
// Checks that each client id has one owner (Q9): after a takeover on another node, the old node must close its connection within six
// seconds. Time during which it is paused or partitioned does not count.
import type { ClientConnection } from '../../client/client-connection.ts'
import type { MqttClient } from '../../client/mqtt-client.ts'
import { SimFailure, type World } from '../../world/world.ts'

/** After this time a broker that does not answer is fenced. */
const FENCED_MS = 6_000
/** Slack for the periodic checks and notifications, and for disk and network latency. */
const TURNS_MS = 3_000
const POLL_MS = 100

/** An accepted connection, and the time since which its node should know that it was taken over. */
interface Taken {
  readonly connection: ClientConnection
  owedSinceMs: number
}

class OwnerFailure extends SimFailure {
  readonly checker = 'owners'
}

export class OwnerChecker {
  readonly #world: World
  readonly #clients: () => readonly MqttClient[]
  readonly #mayBeStale: (node: number) => boolean
  /** Accepted connections by client, oldest first. */
  readonly #taken = new Map<MqttClient, Taken[]>()

  /** `mayBeStale` returns whether a node may have a stale view of the cluster. */
  constructor(world: World, clients: () => readonly MqttClient[], mayBeStale: (node: number) => boolean) {
    this.#world = world
    this.#clients = clients
    this.#mayBeStale = mayBeStale
    this.#pollLater()
  }

  #pollLater(): void {
    this.#world.schedule('check', undefined, POLL_MS, () => {
      for (const client of this.#clients()) this.#look(client)
      this.#pollLater()
    })
  }

  #look(client: MqttClient): void {
    const nowMs = this.#world.nowMs
    const before = (this.#taken.get(client) ?? []).filter(({ connection }) => connection.servedBy !== undefined)
    const { connection } = client
    if (client.state === 'online' && connection !== undefined && before.at(-1)?.connection !== connection)
      before.push({ connection, owedSinceMs: nowMs })
    this.#taken.set(client, before)
    for (const old of before.slice(0, -1)) {
      const node = old.connection.servedBy
      const latest = before.at(-1) as Taken
      if (node === undefined || this.#mayBeStale(node)) old.owedSinceMs = nowMs
      const owedMs = nowMs - Math.max(old.owedSinceMs, latest.owedSinceMs)
      if (owedMs > FENCED_MS + TURNS_MS)
        throw new OwnerFailure(
          `node ${node} serves a connection of ${client.options.id} that node ${latest.connection.servedBy} has taken over ${owedMs.toFixed(0)} ms ago`,
        )
    }
  }
}

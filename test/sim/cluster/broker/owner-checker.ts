// SPDX-License-Identifier: Apache-2.0
// Whether each client id has one owner (Q9): a node that still serves a connection whose client has long been taken in by another one must find that out within six seconds. Time in which the
// node could not find it out does not count: while it stands still, or does not reach all the others.
import type { ClientConnection } from '../../client/client-connection.ts'
import type { MqttClient } from '../../client/mqtt-client.ts'
import { SimFailure, type World } from '../../world/world.ts'

/** After this time a broker that does not answer is fenced. */
const FENCED_MS = 6_000
/** Between two turns of whoever judges, tells or asks, and what a disk and a way take. */
const TURNS_MS = 3_000
const LOOK_MS = 100

/** A connection that a node has taken, and since when it must know better than to serve it. */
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
  readonly #isHeldUp: (node: number) => boolean
  /** By client, the latest connection last. */
  readonly #taken = new Map<MqttClient, Taken[]>()

  /** `isHeldUp`: the node cannot know what the others know. */
  constructor(world: World, clients: () => readonly MqttClient[], isHeldUp: (node: number) => boolean) {
    this.#world = world
    this.#clients = clients
    this.#isHeldUp = isHeldUp
    this.#lookLater()
  }

  #lookLater(): void {
    this.#world.schedule('check', undefined, LOOK_MS, () => {
      for (const client of this.#clients()) this.#look(client)
      this.#lookLater()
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
      if (node === undefined || this.#isHeldUp(node)) old.owedSinceMs = nowMs
      const owedMs = nowMs - Math.max(old.owedSinceMs, latest.owedSinceMs)
      if (owedMs > FENCED_MS + TURNS_MS)
        throw new OwnerFailure(
          `node ${node} serves a connection of ${client.options.id} that node ${latest.connection.servedBy} has taken over ${owedMs.toFixed(0)} ms ago`,
        )
    }
  }
}

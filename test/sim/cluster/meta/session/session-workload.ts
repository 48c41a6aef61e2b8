// SPDX-License-Identifier: Apache-2.0
// The session workload: one broker per process, and their shared ledger.
import { must } from '#base/assert'
import type { Clock } from '#base/port/clock'
import type { MetaClient } from '#contract/client/meta-client'
import type { Incarnation } from '../../../world/incarnation.ts'
import type { SimRandom } from '../../../world/random.ts'
import type { World } from '../../../world/world.ts'
import type { SessionBehaviour } from '../meta-configuration.ts'
import { clientOf, SessionBroker } from './session-broker.ts'
import { SessionLedger } from './session-ledger.ts'

export class SessionWorkload {
  readonly ledger = new SessionLedger()
  readonly #world: World
  readonly #random: SimRandom
  readonly #behaviour: SessionBehaviour
  /** The brokers of running processes. */
  readonly #brokers = new Map<number, SessionBroker>()
  #resting = false

  constructor(world: World, random: SimRandom, behaviour: SessionBehaviour) {
    this.#world = world
    this.#random = random
    this.#behaviour = behaviour
  }

  /** Creates the broker of a starting process. */
  brokerFor(incarnation: Incarnation, clock: Clock, meta: MetaClient): SessionBroker {
    const random = this.#random.stream(`broker ${incarnation.node}`)
    const broker = new SessionBroker(this.#world, random, incarnation, clock, meta, this.ledger, this.#behaviour)
    if (this.#resting) broker.rest()
    this.#brokers.set(incarnation.node, broker)
    return broker
  }

  /** How often each client was taken over. */
  visits(): readonly number[] {
    return this.#clients().map((clientId) => this.ledger.answeredOf(clientId))
  }

  rest(): void {
    this.#resting = true
    for (const broker of this.#brokers.values()) broker.rest()
  }

  get idle(): boolean {
    return [...this.#brokers.values()].every((broker) => !broker.incarnation.alive || broker.idle)
  }

  /** Takes over every session once more, to observe the state that its last owner left. */
  async visitAll(): Promise<void> {
    const brokers = [...this.#brokers.values()].filter(({ ready }) => ready)
    for (const clientId of this.#clients()) await must(brokers[0], 'a broker runs').visit(clientId, false)
  }

  #clients(): readonly string[] {
    return Array.from({ length: this.#behaviour.clients }, (_, at) => clientOf(at))
  }
}

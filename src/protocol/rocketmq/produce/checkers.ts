// SPDX-License-Identifier: Apache-2.0
// Chooses which of this broker's producers to ask about an undecided transaction. Only the sender is known to have a checker.
import { groupBy } from '#base/collection/group-by'
import type { Random } from '#base/port/random'
import { IMPLIED_QOS } from '#broker'
import type { ConnectedProducer } from '../connection/telemetry.ts'
import type { Transaction } from './half-store.ts'

/** More than two sweeps, so that the sender is asked first even if it is connected to another broker. */
const SENDER_HEAD_START_MS = 2_500

/** An index of the producers, built for one sweep. */
export class Checkers {
  /** Only the sender's user may see a half message. */
  readonly #byUser: ReadonlyMap<string | undefined, readonly ConnectedProducer[]>
  readonly #byClientId: ReadonlyMap<string | undefined, readonly ConnectedProducer[]>
  /** By topic and user; filled on demand. */
  readonly #substitutes = new Map<string, readonly ConnectedProducer[]>()
  readonly #random: Random

  constructor(producers: readonly ConnectedProducer[], random: Random) {
    const open = producers.filter(({ caller }) => !caller.isClosed)
    this.#byUser = groupBy(open, ({ caller }) => caller.access.principal.userName)
    this.#byClientId = groupBy(open, ({ caller }) => caller.clientId)
    this.#random = random
  }

  /** The sender, or else a random producer that has declared the topic. */
  choose(transaction: Transaction, overdueMs: number): ConnectedProducer | undefined {
    const sender = this.#byClientId.get(transaction.author.clientId)?.find((producer) => mayAsk(producer, transaction))
    if (sender !== undefined || overdueMs < SENDER_HEAD_START_MS) return sender
    const substitutes = this.#substitutesFor(transaction)
    const substitute = substitutes.length === 0 ? undefined : substitutes[this.#random.range(0, substitutes.length - 1)]
    return substitute !== undefined && mayAsk(substitute, transaction) ? substitute : undefined
  }

  #substitutesFor({ topicName, author: { userName } }: Transaction): readonly ConnectedProducer[] {
    const key = JSON.stringify([topicName, userName])
    const substitutes = this.#substitutes.get(key) ?? this.#byUser.get(userName)?.filter(({ topics }) => topics.has(topicName)) ?? []
    this.#substitutes.set(key, substitutes)
    return substitutes
  }
}

const mayAsk = ({ caller, call }: ConnectedProducer, { author, storedTopic }: Transaction): boolean =>
  !caller.isClosed &&
  !call.isCongested &&
  caller.access.principal.userName === author.userName &&
  caller.access.mayPublish(storedTopic, IMPLIED_QOS, false)

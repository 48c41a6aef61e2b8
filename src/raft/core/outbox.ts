// SPDX-License-Identifier: Apache-2.0
// Outgoing messages of the core: those to send at once, and those that wait for the next durable write.
import type { LogIndex, Message, NodeId } from './message.ts'

/** A request to read entries [from, end) from the store for a lagging replica. Completed by `loaded` or `loadFailed`. */
export interface EntryLoad {
  readonly to: NodeId
  readonly from: LogIndex
  readonly end: LogIndex
}

export interface Output {
  readonly messages: readonly Message[]
  readonly loads: readonly EntryLoad[]
  /** Replicas that need a snapshot. None is listed again before `snapshotDone`. */
  readonly snapshotsTo: readonly NodeId[]
}

export class Outbox {
  #messages: Message[] = []
  #loads: EntryLoad[] = []
  #snapshotsTo: NodeId[] = []
  #afterPersist: Message[] = []

  get isEmpty(): boolean {
    return this.#messages.length === 0 && this.#loads.length === 0 && this.#snapshotsTo.length === 0
  }

  get hasAfterPersist(): boolean {
    return this.#afterPersist.length > 0
  }

  send(message: Message): void {
    this.#messages.push(message)
  }

  /** Queues a message, such as a vote, whose promise must be durable first. */
  sendAfterPersist(message: Message): void {
    this.#afterPersist.push(message)
  }

  load(load: EntryLoad): void {
    this.#loads.push(load)
  }

  snapshot(to: NodeId): void {
    this.#snapshotsTo.push(to)
  }

  take(): Output {
    const output = { messages: this.#messages, loads: this.#loads, snapshotsTo: this.#snapshotsTo }
    this.#messages = []
    this.#loads = []
    this.#snapshotsTo = []
    return output
  }

  takeAfterPersist(): readonly Message[] {
    const messages = this.#afterPersist
    this.#afterPersist = []
    return messages
  }
}

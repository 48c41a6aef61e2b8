// SPDX-License-Identifier: Apache-2.0
// Whether messages come in the order of their sending [MQTT-4.6.0-5]. A cluster has one exception (D-706): a message whose session ended before PUBACK or PUBREC may still be on its way
// from one node while the next session publishes at another. It may come after messages of later sessions, but not after later ones of its own session.
import type { TestMessage } from '../client-observer.ts'

export interface OrderedPublish {
  readonly message: TestMessage
  /** Counts the sessions of its publisher. */
  readonly session: number
  /** The exception holds for it. */
  readonly mayComeLate: boolean
}

export class FlowOrder {
  /** Highest sequence that came, by flow. */
  readonly #highest = new Map<string, number>()
  /** Highest sequence that came, by session and flow. */
  readonly #highestInSession = new Map<string, number>()

  /** `flow` names the messages that have an order among each other. Returns the sequence of a message that came before this one and must not have. */
  note(flow: string, { message: { sequence }, session, mayComeLate }: OrderedPublish): number | undefined {
    const ofAll = raise(this.#highest, flow, sequence)
    const ofSession = raise(this.#highestInSession, `${session} ${flow}`, sequence)
    const highest = mayComeLate ? ofSession : ofAll
    return highest > sequence ? highest : undefined
  }
}

function raise(highest: Map<string, number>, key: string, sequence: number): number {
  const raised = Math.max(highest.get(key) ?? sequence, sequence)
  highest.set(key, raised)
  return raised
}

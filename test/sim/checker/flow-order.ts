// SPDX-License-Identifier: Apache-2.0
// Whether messages come in the order of their sending [MQTT-4.6.0-5]. A cluster has one exception (D-706): what a client has sent without an answer, and does not send again, may still be
// on its way from one node while the client publishes at another.
//
//   a message whose session ended before PUBACK or PUBREC     may come after messages of later sessions
//   a message of QoS 0, the will of a CONNECT without CONNACK  may come after messages of later connections
import type { TestMessage } from '../client/client-observer.ts'

export interface OrderedPublish {
  readonly message: TestMessage
  /** Names the session or the connection of its publisher within which its order holds without exception. */
  readonly span: string
  /** The exception holds for it. */
  readonly mayComeLate: boolean
}

export class FlowOrder {
  /** Highest sequence that came, by flow. */
  readonly #highest = new Map<string, number>()
  /** Highest sequence that came, by span and flow. */
  readonly #highestInSpan = new Map<string, number>()

  /** `flow` names the messages that have an order among each other. Returns the sequence of a message that came before this one and must not have. */
  note(flow: string, { message: { sequence }, span, mayComeLate }: OrderedPublish): number | undefined {
    const ofAll = raise(this.#highest, flow, sequence)
    const ofSpan = raise(this.#highestInSpan, `${span} ${flow}`, sequence)
    const highest = mayComeLate ? ofSpan : ofAll
    return highest > sequence ? highest : undefined
  }
}

function raise(highest: Map<string, number>, key: string, sequence: number): number {
  const raised = Math.max(highest.get(key) ?? sequence, sequence)
  highest.set(key, raised)
  return raised
}

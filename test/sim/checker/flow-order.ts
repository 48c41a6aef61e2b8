// SPDX-License-Identifier: Apache-2.0
// Checks that messages arrive in send order [MQTT-4.6.0-5]. A cluster has one exception (D-706): an unacknowledged message that is not
// retransmitted may still be in flight from one node while its client publishes on another.
//
//   a message whose session ended before PUBACK or PUBREC       may follow messages of later sessions
//   a QoS 0 message, or the will of a CONNECT without CONNACK   may follow messages of later connections
import type { TestMessage } from '../client/client-observer.ts'

export interface OrderedPublish {
  readonly message: TestMessage
  /** The publisher's session or connection within which the order is strict. */
  readonly span: string
  /** Whether the cluster exception applies to this message. */
  readonly mayComeLate: boolean
}

export class FlowOrder {
  /** Highest sequence received, by flow. */
  readonly #highest = new Map<string, number>()
  /** Highest sequence received, by span and flow. */
  readonly #highestInSpan = new Map<string, number>()

  /** `flow` identifies a set of mutually ordered messages. Returns the sequence of a message that wrongly overtook this one. */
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

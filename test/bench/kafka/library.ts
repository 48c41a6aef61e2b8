// SPDX-License-Identifier: Apache-2.0
// What the steady clients need of a client library.

export interface Target {
  readonly brokers: string[]
  /** Also the name of the group. */
  readonly topic: string
  /** Which clients have the settings that docs/protocols/kafka-cluster.md advises, instead of the library's own. */
  readonly tuned: { readonly producers: boolean; readonly consumers: boolean }
}

export type OnMessage = (partition: number, offset: number, value: string) => void
export type Close = () => Promise<void>

export interface Sender {
  /** Whether the producer reports a message only after later sends or on close. */
  readonly isPipelined?: boolean
  /** Resolves with the offset of the message. */
  send(partition: number, codec: string, value: string): Promise<number>
  close: Close
}

export interface Library {
  /** An idempotent producer. */
  sender(): Promise<Sender>
  /** Starts a group member that commits its offsets. `onRestart` is called when it restarts after a failure. */
  join(onMessage: OnMessage, onRestart: (error: unknown) => void): Promise<Close>
  /** Reads the partitions from an offset on, outside the group. */
  readFrom(partitions: readonly number[], offset: number, onMessage: OnMessage): Promise<Close>
}

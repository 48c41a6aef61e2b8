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
  /** It tells of a message only when it is given later ones, or closed. */
  readonly isPipelined?: boolean
  /** Resolves with the offset of the message. */
  send(partition: number, codec: string, value: string): Promise<number>
  close: Close
}

export interface Library {
  /** An idempotent producer. */
  sender(): Promise<Sender>
  /** A member of the group, which commits what it gets. `onRestart` is told when it has given up and begins again. */
  join(onMessage: OnMessage, onRestart: (error: unknown) => void): Promise<Close>
  /** Reads the partitions from an offset on, apart from the group. */
  readFrom(partitions: readonly number[], offset: number, onMessage: OnMessage): Promise<Close>
}

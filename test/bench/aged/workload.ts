// SPDX-License-Identifier: Apache-2.0
// What history.ts writes and measurements.ts relies on.

/** Each sends one message a second. */
export const DEVICES = 500
export const PAYLOAD_BYTES = 64
/** This many devices are offline, and each has missed `COMMANDS` messages. */
export const RESUMED = 20
export const COMMANDS = 6
/** Has one partition, with a record every 100 ms. */
export const KAFKA_TOPIC = 'orders'
export const HISTORY_FILE = 'history.json'

export interface History {
  /** Half of the stored messages are older. */
  readonly middleMs: number
}

// SPDX-License-Identifier: Apache-2.0
// Register operations and their encoding in the log.

/** Absent registers hold 0. Every written value is written once in a history. */
export type RegisterValue = number

/** A compare-and-set: writes `set` if every register matches `expected`. Returns the previous values of all named registers. */
export interface RegisterCall {
  readonly expected: ReadonlyMap<string, RegisterValue>
  readonly set: ReadonlyMap<string, RegisterValue>
  readonly read: readonly string[]
}

/** The registers' previous values, by name. */
export type RegisterReply = ReadonlyMap<string, RegisterValue>

interface Encoded {
  readonly expected: readonly [string, RegisterValue][]
  readonly set: readonly [string, RegisterValue][]
  readonly read: readonly string[]
}

export const encodeCall = ({ expected, set, read }: RegisterCall): Buffer =>
  Buffer.from(JSON.stringify({ expected: [...expected], set: [...set], read } satisfies Encoded))

export function decodeCall(bytes: Buffer): RegisterCall {
  const { expected, set, read } = JSON.parse(bytes.toString()) as Encoded
  return { expected: new Map(expected), set: new Map(set), read }
}

/** A call without writes can be served from a replica's applied state. */
export const isRead = ({ set }: RegisterCall): boolean => set.size === 0

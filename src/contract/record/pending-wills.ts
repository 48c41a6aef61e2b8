// SPDX-License-Identifier: Apache-2.0
// A session's queue of will messages that are due but not stored yet (D-2923). State machines apply these limits, so they are part of
// the data format.
import { sizeOfWill, type Will } from './session.ts'

const WILLS_MAX = 16
const BYTES_MAX = 256 * 1024

interface WillQueue<Pending> {
  readonly pendingWill?: Pending | undefined
  readonly laterWills?: readonly Pending[] | undefined
}

/** Oldest first. */
export const pendingWillsOf = <Pending>({ pendingWill, laterWills = [] }: WillQueue<Pending>): readonly Pending[] =>
  pendingWill === undefined ? [] : [pendingWill, ...laterWills]

export const willQueueOf = <Pending>([pendingWill, ...laterWills]: readonly Pending[]): WillQueue<Pending> =>
  laterWills.length === 0 ? { pendingWill } : { pendingWill, laterWills }

export const isWillQueueFull = (wills: readonly Will[]): boolean =>
  wills.length >= WILLS_MAX || wills.reduce((bytes, will) => bytes + sizeOfWill(will), 0) >= BYTES_MAX

/** Whether subscribers could not tell the two apart, so that one can stand for both. */
export const isSameWill = (a: Will, b: Will): boolean =>
  a.topic === b.topic &&
  a.qos === b.qos &&
  a.retain === b.retain &&
  a.messageExpirySeconds === b.messageExpirySeconds &&
  a.payload.equals(b.payload) &&
  a.headers.equals(b.headers)

// SPDX-License-Identifier: Apache-2.0
// Network conditions between cluster nodes. Rates are probabilities for each frame; a rate of 0 leaves the fault out.
import type { TrafficClass } from '#base/port/peer-transport'

export interface PeerConditions {
  readonly delayMsMin: number
  readonly delayMsMean: number
  /** How often a frame is late by up to `tailMs`. */
  readonly tailRatio: number
  readonly tailMs: number
  /** The probability that a connection breaks and loses its in-flight frames. */
  readonly resetRatio: Readonly<Record<TrafficClass, number>>
  /** The probability that a frame is duplicated up to `repeatMs` later. */
  readonly repeatRatio: number
  readonly repeatMs: number
  /** The limit on in-flight frames per connection. Excess frames are dropped. */
  readonly framesMax: number
  /** The delay before a broken connection is re-established. */
  readonly reconnectMs: number
  /** The keepalive timeout, after which a side notices a dead link. */
  readonly noticeMs: number
  readonly snapshot: SnapshotConditions
}

export interface SnapshotConditions {
  readonly chunkMs: number
  /** The probability, per chunk, that the transfer breaks. */
  readonly breakRatio: number
  /** The probability that a snapshot is delivered twice. */
  readonly repeatRatio: number
  /** The probability that a delivered snapshot is reported as failed. */
  readonly denyRatio: number
}

/** The conditions after healing: no loss and no tail latency. */
export function calm(conditions: PeerConditions): PeerConditions {
  return {
    ...conditions,
    tailRatio: 0,
    resetRatio: { control: 0, append: 0 },
    repeatRatio: 0,
    framesMax: Math.max(conditions.framesMax, 64),
    snapshot: { ...conditions.snapshot, breakRatio: 0, repeatRatio: 0, denyRatio: 0 },
  }
}

// SPDX-License-Identifier: Apache-2.0
// Runs long work as a generator of short steps, within a time budget per event loop turn.

import type { LoopShare } from '#base/async/loop-share'
import { crc32c } from '#base/binary/crc32c'

/** Work that yields after each step of well under a millisecond. */
export type Steps<T> = Generator<void, T, void>

/** Records or topics, and bytes, that one step handles. */
export const STEP_ITEMS = 256
export const STEP_BYTES = 256 * 1024

export async function runSteps<T>(share: LoopShare, steps: Steps<T>): Promise<T> {
  for (;;) {
    const turn = share.enter()
    if (turn !== undefined) await turn
    const step = steps.next()
    if (step.done) return step.value
  }
}

export function* checksumOf(bytes: Buffer, start = 0): Steps<number> {
  let crc = 0
  for (let at = start; at < bytes.length; at += STEP_BYTES) {
    if (at > start) yield
    crc = crc32c(bytes, crc, at, Math.min(bytes.length, at + STEP_BYTES))
  }
  return crc
}

export function* copyInSteps(source: Buffer, target: Buffer, to: number): Steps<void> {
  for (let at = 0; at < source.length; at += STEP_BYTES) {
    if (at > 0) yield
    source.copy(target, to + at, at, Math.min(source.length, at + STEP_BYTES))
  }
}

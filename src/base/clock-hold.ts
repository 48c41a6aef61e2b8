// SPDX-License-Identifier: Apache-2.0
// The state of a clock whose wall time has jumped forward while its expiry time has not followed yet.

export interface Hold {
  /** How far `realtime` is ahead of `expiryTime`. */
  readonly aheadMs: number
  /** Until `expiryTime` follows, unless the jump is undone. */
  readonly leftMs: number
}

/** Lengthens a duration that starts now on the held clock and outlasts the hold, so that the jump at its end does not cut it short. */
export const acrossHold = (durationMs: number, hold: Hold | undefined): number =>
  hold !== undefined && durationMs > hold.leftMs ? durationMs + hold.aheadMs : durationMs

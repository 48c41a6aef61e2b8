// SPDX-License-Identifier: Apache-2.0
// Liveness checks: waits with a deadline in virtual time.
import { SimFailure, type World } from '../world/world.ts'
import type { HostSettings } from './cluster-configuration.ts'

/** The number of election timeouts within which a healed quorum must serve every client. */
const SERVED_ELECTIONS_MAX = 100
const SERVED_MS_MIN = 60_000
const POLL_MS = 50

/** Thrown when a liveness deadline passes. */
export class LivenessBroken extends SimFailure {
  readonly checker = 'liveness'
}

export const electionMsOf = ({ tickMs, timing }: HostSettings): number => tickMs * timing.electionTicks

/** Runs the world until `holds`. On timeout, throws with the output of `describe`. */
export async function waitUntil(
  world: World,
  host: HostSettings,
  what: string,
  holds: () => boolean,
  describe: () => string,
): Promise<void> {
  const limitMs = SERVED_MS_MIN + SERVED_ELECTIONS_MAX * electionMsOf(host)
  if (!(await world.reaches(limitMs, POLL_MS, holds))) throw new LivenessBroken(`not within ${limitMs} ms: ${what}\n  ${describe()}`)
}

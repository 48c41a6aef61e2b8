// SPDX-License-Identifier: Apache-2.0
// When an offline session's will message and expiry are due, on the timer clock. Infinity means never.
import { EXPIRY_NEVER, type Session } from './session.ts'

/** The due time of a will message that has no delay to wait for. */
export const IMMEDIATELY = 0

export const expiryDueMs = ({ owner, disconnectedAtMs, expirySeconds }: Session): number =>
  owner !== undefined || expirySeconds === EXPIRY_NEVER ? Number.POSITIVE_INFINITY : after(disconnectedAtMs, expirySeconds)

/** A will message is due after its delay or at the end of the session, whichever comes first [MQTT-3.1.3-9]. */
export const willDueMs = (session: Session): number =>
  session.owner !== undefined || session.will === undefined
    ? Number.POSITIVE_INFINITY
    : Math.min(after(session.disconnectedAtMs, session.will.delaySeconds), expiryDueMs(session))

/** The session's earliest deadline. A previous connection's will message is due even while the client is connected. */
export const nextDueMs = (session: Session): number =>
  session.pendingWill === undefined ? Math.min(willDueMs(session), expiryDueMs(session)) : IMMEDIATELY

const after = (fromMs: number, seconds: number): number => (seconds === 0 ? IMMEDIATELY : fromMs + seconds * 1000)

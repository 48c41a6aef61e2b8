// SPDX-License-Identifier: Apache-2.0
// Why a part of a mirror makes no progress.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBlocking } from '../client/client-error.ts'

export interface Problem {
  /** 'retrying' passes by itself. The others need an operator. */
  readonly state: 'retrying' | 'blocked' | 'diverged'
  readonly reason: string
}

/** The retry interval of what is blocked. */
export const BLOCKED_MS = 30_000
export const RETRY_BACKOFF = { initialMs: 250, maxMs: 4_000 }

const LOCAL_BLOCKS = [ERROR_CODES.conflict, ERROR_CODES.tooLarge, ERROR_CODES.dataDamaged, ERROR_CODES.invalid, ERROR_CODES.quotaExceeded]

/** Rethrows anything but a PlatformError. */
export function problemOf(error: unknown): Problem {
  if (!isPlatformError(error)) throw error
  return { state: isBlocking(error) || LOCAL_BLOCKS.includes(error.code) ? 'blocked' : 'retrying', reason: error.message }
}

export const incompleteListing = (kind: 'topic' | 'group', pattern: string): Problem => ({
  state: 'blocked',
  reason: `the source may hide ${kind}s that match '${pattern}': grant the user Describe on all of them, or list the ${kind}s by name`,
})

export const divergence = (subject: string, cause: string): Problem => ({
  state: 'diverged',
  reason: `${subject} has diverged: ${cause}; delete the topic here to copy it again, or keep the copy with promote --force`,
})

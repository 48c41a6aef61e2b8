// SPDX-License-Identifier: Apache-2.0
// Failures of I/O or of a peer. Expected outcomes are returned as values; bugs are assertions.
import type { ErrorCode, Retry } from './error-code.ts'

export interface PlatformErrorOptions {
  /** Context such as ids, sizes and addresses. No secrets. */
  readonly detail?: Readonly<Record<string, string | number | boolean>>
  readonly cause?: unknown
}

/** The one class of failures. Compare by `code`, never by message. */
export class PlatformError extends Error {
  override readonly name = 'PlatformError'
  readonly code: ErrorCode
  readonly detail: Readonly<Record<string, string | number | boolean>>

  /** `message` names the operation, its subject and what the operator can do. */
  constructor(code: ErrorCode, message: string, options: PlatformErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.code = code
    this.detail = options.detail ?? {}
  }

  get retry(): Retry {
    return this.code.retry
  }
}

export const isPlatformError = (error: unknown, code?: ErrorCode): error is PlatformError =>
  error instanceof PlatformError && (code === undefined || error.code === code)

/** A `catch` handler for work that is retried later: swallows a PlatformError and rethrows anything else. */
export function ignoreFailure(error: unknown): undefined {
  if (!isPlatformError(error)) throw error
  return undefined
}

/** The message of anything that was thrown. */
export function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  // Connecting to a host with several addresses fails with an AggregateError that has no message.
  return error.message === '' && error instanceof AggregateError ? error.errors.map(messageOf).join('; ') : error.message
}

/** Anything that was thrown, as an error. */
export const errorOf = (error: unknown): Error => (error instanceof Error ? error : new Error(messageOf(error)))

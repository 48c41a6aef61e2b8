// SPDX-License-Identifier: Apache-2.0
// Tries authenticators in order. The first that knows the user decides, and an error refuses the login.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Authenticator, Credentials, Verdict } from './authenticator.ts'
import type { FailureLog } from './failure-log.ts'

/** 'busy': too many checks are queued. 'failed': a source returned an error. */
export type ChainVerdict = Exclude<Verdict, { kind: 'refused' | 'unknown' }> | { readonly kind: 'refused' | 'busy' | 'failed' }

export class AuthenticatorChain {
  readonly #authenticators: readonly Authenticator[]
  readonly #failures: FailureLog

  constructor(authenticators: readonly Authenticator[], failures: FailureLog) {
    this.#authenticators = authenticators
    this.#failures = failures
  }

  async check(credentials: Credentials): Promise<ChainVerdict> {
    for (const authenticator of this.#authenticators) {
      try {
        const verdict = await authenticator.check(credentials)
        if (verdict.kind === 'refused') return { kind: 'refused' }
        if (verdict.kind !== 'unknown') return verdict
      } catch (error) {
        if (isPlatformError(error, ERROR_CODES.quotaExceeded)) return { kind: 'busy' }
        this.#failures.failed(authenticator.name, credentials.userName, error)
        return { kind: 'failed' }
      }
    }
    return { kind: 'refused' }
  }
}

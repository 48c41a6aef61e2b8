// SPDX-License-Identifier: Apache-2.0
// Tries authenticators in order. The first that knows the user decides, and an error refuses the login.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Authenticator, Credentials, Decoy, Verdict } from './authenticator.ts'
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

  /** Decoys run only if the login fails, so that the users of one source do not pay for the hashes of another. */
  async check(credentials: Credentials): Promise<ChainVerdict> {
    const decoys: Decoy[] = []
    const verdict = await this.#decide(credentials, decoys)
    if (verdict?.kind === 'accepted') return verdict
    try {
      for (const decoy of decoys) await decoy()
    } catch (error) {
      // A source's refusal stands, so that the throttle counts the guess.
      return verdict ?? { kind: isPlatformError(error, ERROR_CODES.quotaExceeded) ? 'busy' : 'failed' }
    }
    return verdict ?? { kind: 'refused' }
  }

  /** Undefined if no authenticator knows the user. */
  async #decide(credentials: Credentials, decoys: Decoy[]): Promise<ChainVerdict | undefined> {
    for (const authenticator of this.#authenticators) {
      try {
        const verdict = await authenticator.check(credentials)
        if (verdict.kind !== 'unknown') return verdict
        if (verdict.decoy !== undefined) decoys.push(verdict.decoy)
      } catch (error) {
        if (isPlatformError(error, ERROR_CODES.quotaExceeded)) return { kind: 'busy' }
        this.#failures.failed(authenticator.name, credentials.userName, error)
        return { kind: 'failed' }
      }
    }
    return undefined
  }
}

// SPDX-License-Identifier: Apache-2.0
// The interfaces for password, token and challenge-response authentication.
import type { Account } from './user-table.ts'

/** The identity that a client claims. */
export interface Credentials {
  /** Empty if absent. */
  readonly userName: string
  /** Empty if absent. */
  readonly password: Buffer
  /** Replaces `password` for a client that sends a signature made with it. Verifies the signature with a user's signing key. */
  readonly proves?: ((signingKey: string) => boolean) | undefined
  readonly clientId: string
  /** IP address, without a port. */
  readonly address: string
}

/** Costs as much as checking a wrong password, so that response time does not reveal whether a user exists. */
export type Decoy = () => Promise<unknown>

/** 'refused': the password is wrong. 'unknown': the next authenticator may know the user. */
export type Verdict =
  | { readonly kind: 'accepted'; readonly account: Account }
  | { readonly kind: 'refused' }
  | { readonly kind: 'unknown'; readonly decoy?: Decoy }
  | InvalidToken

/** An expired or invalid token, which does not count as a password guess. */
export interface InvalidToken {
  readonly kind: 'distrusted'
  /** Completes 'its token …'. */
  readonly why: string
}

export interface Authenticator {
  readonly name: string
  /** Rejects if the check fails. The client is then refused without trying the next authenticator. */
  check(credentials: Credentials): Promise<Verdict>
}

/** A step of an exchange by AUTH packets (MQTT 5 section 4.12). */
export type ExchangeStep =
  /** The client must respond. */
  | { readonly kind: 'challenge'; readonly data: Buffer | undefined }
  /** `data` authenticates the server to the client. */
  | { readonly kind: 'accepted'; readonly account: Account; readonly data: Buffer }
  /** The client does not know the password, or there is no such user. */
  | { readonly kind: 'refused' }
  /** The client's message is malformed or requests an unsupported feature. */
  | { readonly kind: 'invalid'; readonly why: string }

/** One challenge-response authentication. */
export interface Exchange {
  readonly method: string
  /** The claimed user name, once the client has sent it. */
  readonly userName: string | undefined
  /** Handles the client's next message, which may have no data. Must not be called after a final step. */
  respond(data: Buffer | undefined): Promise<ExchangeStep>
}

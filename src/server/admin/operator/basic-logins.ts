// SPDX-License-Identifier: Apache-2.0
// Operators who send their password with every request, by HTTP Basic. The password is hashed once: its login is kept until the token ends.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Hashing } from '#base/port/hashing'
import type { Caller } from '#contract/http/route'
import type { Login, OperatorAccess } from './operator-access.ts'

const LOGINS_MAX = 1_000

export class BasicLogins {
  readonly #access: OperatorAccess
  readonly #hashing: Pick<Hashing, 'hash'>
  /** By the hash of the credentials, the oldest first. Requests that come together wait for one login. */
  readonly #logins = new Map<string, Promise<Login>>()

  constructor(access: OperatorAccess, hashing: Pick<Hashing, 'hash'>) {
    this.#access = access
    this.#hashing = hashing
  }

  /** As `OperatorAccess.identify`, and by the password of an operator too. Rejects with quotaExceeded when the password was not looked at. */
  async identify(authorization: string, address: string): Promise<Caller | undefined> {
    const known = this.#access.identify(authorization, address)
    const encoded = /^basic +(\S+)$/i.exec(authorization.trim())?.[1]
    if (known !== undefined || encoded === undefined) return known
    const credentials = Buffer.from(encoded, 'base64')
    const key = this.#hashing.hash('sha256', credentials).toString('hex')
    const kept = this.#logins.get(key)
    const caller = kept && (await this.#callerOf(key, kept, address))
    if (caller !== undefined) return caller
    const [name = '', ...password] = credentials.toString().split(':')
    const login = this.#logins.get(key) ?? this.#access.login(name, password.join(':'), address)
    this.#logins.set(key, login)
    const [oldest = key] = this.#logins.keys()
    if (this.#logins.size > LOGINS_MAX) this.#logins.delete(oldest)
    return await this.#callerOf(key, login, address)
  }

  /** Forgets a login that stands for nobody: it has failed or expired, or the operator has another password. */
  async #callerOf(key: string, pending: Promise<Login>, address: string): Promise<Caller | undefined> {
    let caller: Caller | undefined
    try {
      const login = await pending
      if (login.kind === 'throttled') throw new PlatformError(ERROR_CODES.quotaExceeded, 'too many logins: try again later')
      caller = login.kind === 'accepted' ? this.#access.identify(`Bearer ${login.token}`, address) : undefined
      return caller
    } finally {
      if (caller === undefined && this.#logins.get(key) === pending) this.#logins.delete(key)
    }
  }
}

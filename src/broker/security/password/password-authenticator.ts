// SPDX-License-Identifier: Apache-2.0
// Checks user name and password of CONNECT against the users of the configuration.
import { preparedPassword, verifyPassword } from '#base/password'
import type { Hashing } from '#base/port/hashing'
import type { Ports } from '#base/port/ports'
import { PasswordCache } from '#base/secret/password-cache'
import type { Authenticator, Credentials, Verdict } from '../authenticator.ts'
import { type Account, signingKeyOfAccount, type UserTable } from '../user-table.ts'

/** Makes the check of a user without a signing key take the usual time. */
const DECOY_KEY = '0'.repeat(80)

export class PasswordAuthenticator implements Authenticator {
  readonly name = 'users'
  readonly #hashing: Hashing
  readonly #cache: PasswordCache
  readonly #users: () => UserTable

  /** `users` returns the current table. */
  constructor(ports: Pick<Ports, 'hashing' | 'random'>, users: () => UserTable) {
    this.#hashing = ports.hashing
    this.#cache = new PasswordCache(ports)
    this.#users = users
  }

  async check({ userName, password, proves }: Credentials): Promise<Verdict> {
    const users = this.#users()
    const account = users.find(userName)
    if (proves !== undefined) {
      const key = account && signingKeyOfAccount(this.#hashing, account)
      const isProven = proves(key ?? DECOY_KEY)
      return isProven && account !== undefined && key !== undefined ? { kind: 'accepted', account } : { kind: 'refused' }
    }
    if (account === undefined)
      return { kind: 'unknown', decoy: () => this.#cache.check(userName, '', password, () => this.#checkDecoy(users, password)) }
    const revision = `${account.stored?.kind} ${account.revision}`
    const isRight = await this.#cache.check(userName, revision, password, () => this.#verify(users, account, password))
    return isRight ? { kind: 'accepted', account } : { kind: 'refused' }
  }

  async #verify(users: UserTable, account: Account, password: Buffer): Promise<boolean> {
    if (account.stored !== undefined) return verifyPassword(this.#hashing, password, account.stored)
    await this.#checkDecoy(users, password)
    // Digests have equal length, which a constant-time comparison needs.
    const digest = (bytes: Buffer): Buffer => this.#hashing.hash('sha256', preparedPassword(bytes))
    return this.#hashing.isEqual(digest(password), digest(Buffer.from(account.revision)))
  }

  /** Costs as much as the check of a stored password; nothing when all are plain. */
  async #checkDecoy(users: UserTable, password: Buffer): Promise<false> {
    const decoy = users.firstStored()
    if (decoy !== undefined) await verifyPassword(this.#hashing, password, decoy)
    return false
  }
}

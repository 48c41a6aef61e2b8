// SPDX-License-Identifier: Apache-2.0
// HTTP Basic authentication for operators. Requests with the same credentials share one login until its token expires.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { OperatorLogins } from '#contract/http/management'
import type { Caller, CredentialUse } from '#contract/http/route'
import type { Login, OperatorAccess } from './operator-access.ts'

const LOGINS_MAX = 1_000
const SECRET_BYTES = 32

const basicOf = (authorization: string): string | undefined => /^basic +(\S+)$/i.exec(authorization.trim())?.[1]

export class BasicLogins implements OperatorLogins {
  readonly #access: OperatorAccess
  readonly #hashing: Ports['hashing']
  readonly #secret: Buffer
  /** By a keyed digest of address and credentials, oldest first. A hit skips the throttle, so it must not answer another address's guess. */
  readonly #logins = new Map<string, Promise<Login>>()

  constructor(access: OperatorAccess, { hashing, random }: Pick<Ports, 'hashing' | 'random'>) {
    this.#access = access
    this.#hashing = hashing
    this.#secret = random.bytes(SECRET_BYTES)
  }

  has(name: string): boolean {
    return (this.#access.findOperator(name) ?? this.#access.findKey(name)) !== undefined
  }

  /** Accepts the credentials that the cluster has issued, and a password that this address has logged in with. */
  async recall(authorization: string, address: string): Promise<Caller | undefined> {
    const known = this.#access.identifyIssued(authorization, address)
    const encoded = basicOf(authorization)
    if (known !== undefined || encoded === undefined) return known
    const key = this.#keyOf(encoded, address)
    const cached = this.#logins.get(key)
    return cached && (await this.#callerOf(key, cached, address))
  }

  /** Like `recall`, but also verifies an operator's password or an access token. Rejects with quotaExceeded when throttled. */
  async identify(authorization: string, address: string, use?: CredentialUse): Promise<Caller | undefined> {
    const encoded = basicOf(authorization)
    if (encoded === undefined) return await this.#access.identify(authorization, address, use)
    const caller = await this.recall(authorization, address)
    if (caller !== undefined) return caller
    const key = this.#keyOf(encoded, address)
    const [name = '', ...password] = Buffer.from(encoded, 'base64').toString().split(':')
    const login = this.#logins.get(key) ?? this.#access.login(name, password.join(':'), address)
    this.#logins.set(key, login)
    const [oldest = key] = this.#logins.keys()
    if (this.#logins.size > LOGINS_MAX) this.#logins.delete(oldest)
    return await this.#callerOf(key, login, address)
  }

  #keyOf(encoded: string, address: string): string {
    return this.#hashing.hmac('sha256', this.#secret, `${address} ${encoded}`).toString('hex')
  }

  /** Evicts the cached login if it failed or expired, or if the password has changed. */
  async #callerOf(key: string, pending: Promise<Login>, address: string): Promise<Caller | undefined> {
    let caller: Caller | undefined
    try {
      const login = await pending
      if (login.kind === 'throttled') throw new PlatformError(ERROR_CODES.quotaExceeded, 'too many logins: try again later')
      caller = login.kind === 'accepted' ? this.#access.identifyIssued(`Bearer ${login.token}`, address) : undefined
      return caller
    } finally {
      if (caller === undefined && this.#logins.get(key) === pending) this.#logins.delete(key)
    }
  }
}

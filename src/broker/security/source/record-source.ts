// SPDX-License-Identifier: Apache-2.0
// Looks users up in a database, and checks their passwords here.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Hashing } from '#base/port/hashing'
import type { Ports } from '#base/port/ports'
import type { RecordClient, SourceRecord } from '#base/port/source-client'
import { PasswordCache } from '#base/secret/password-cache'
import { userNameOf } from '#base/text/saslprep'
import type { Credentials, Verdict } from '../authenticator.ts'
import { type HashForm, matchesStored, type StoredHash } from './stored-hash.ts'
import type { AccountFactory } from './token-source.ts'
import { parsePermissions, textOf, type UserSource } from './user-source.ts'

export interface RecordQuery {
  /** The query's bind parameters. */
  values(credentials: Credentials): readonly string[]
  /** Whether records include the user name. Required where the database may match case-insensitively. */
  readonly isNamed: boolean
}

export class RecordSource implements UserSource {
  readonly #client: RecordClient
  readonly #query: RecordQuery
  readonly #form: HashForm
  readonly #hashing: Hashing
  readonly #cache: PasswordCache
  readonly #accept: AccountFactory
  /** A stored hash to verify for unknown users, so that timing does not reveal whether a user exists. */
  #decoy: StoredHash | undefined

  constructor(client: RecordClient, query: RecordQuery, form: HashForm, ports: Pick<Ports, 'hashing' | 'random'>, accept: AccountFactory) {
    this.#client = client
    this.#query = query
    this.#form = form
    this.#hashing = ports.hashing
    this.#cache = new PasswordCache(ports)
    this.#accept = accept
  }

  async check(credentials: Credentials): Promise<Verdict> {
    const { userName, password } = credentials
    // Databases reject strings that contain NUL.
    if (userName === '' || userName.includes('\0')) return { kind: 'unknown' }
    const records = await this.#client.find(this.#query.values(credentials))
    if (records.length > 1) throw new PlatformError(ERROR_CODES.invalid, 'the query gives more than one record for a user')
    const [record] = records
    if (record === undefined || !this.#belongsTo(record, userName))
      return { kind: 'unknown', decoy: () => this.#cache.check(userName, '', password, () => this.#checkDecoy(password)) }
    const hash = textOf(record['password_hash'] ?? record['password'])
    if (typeof hash !== 'string' || hash === '') return { kind: 'refused' }
    const stored = { hash, salt: String(textOf(record['salt'] ?? '')) }
    const isRight = await this.#cache.check(userName, JSON.stringify(stored), password, () =>
      matchesStored(this.#hashing, password, stored, this.#form),
    )
    this.#decoy = stored
    return isRight ? this.#accept(userName, parsePermissions(record)) : { kind: 'refused' }
  }

  close(): void {
    this.#client.close()
  }

  async #checkDecoy(password: Buffer): Promise<false> {
    if (this.#decoy !== undefined) await matchesStored(this.#hashing, password, this.#decoy, this.#form)
    return false
  }

  #belongsTo(record: SourceRecord, userName: string): boolean {
    if (!this.#query.isNamed) return true
    const name = textOf(record['user_name'])
    if (typeof name !== 'string') throw new PlatformError(ERROR_CODES.invalid, 'the query must give the name of the user as user_name')
    return userNameOf(name) === userName
  }
}

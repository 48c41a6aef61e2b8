// SPDX-License-Identifier: Apache-2.0
// Looks users up in a database, and checks their passwords here.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Hashing } from '#base/port/hashing'
import type { RecordClient, SourceRecord } from '#base/port/source-client'
import { userNameOf } from '#base/text/saslprep'
import type { Credentials, Verdict } from '../authenticator.ts'
import { type HashForm, matchesStored, type StoredHash } from './stored-hash.ts'
import type { AccountMaker } from './token-source.ts'
import { readRights, textOf, type UserSource } from './user-source.ts'

/** How a database is asked. */
export interface RecordQuestion {
  /** What takes the open places of the query. */
  values(credentials: Credentials): readonly string[]
  /** Whether records say whose they are. They must where a database may take "ANN" for "ann". */
  readonly isNamed: boolean
}

export class RecordSource implements UserSource {
  readonly #client: RecordClient
  readonly #question: RecordQuestion
  readonly #form: HashForm
  readonly #hashing: Hashing
  readonly #accept: AccountMaker
  /** Some stored password. What is done for a user who does not exist must look like what is done for others. */
  #decoy: StoredHash | undefined

  constructor(client: RecordClient, question: RecordQuestion, form: HashForm, hashing: Hashing, accept: AccountMaker) {
    this.#client = client
    this.#question = question
    this.#form = form
    this.#hashing = hashing
    this.#accept = accept
  }

  async check(credentials: Credentials): Promise<Verdict> {
    const { userName, password } = credentials
    // Databases take no text with a zero in it.
    if (userName === '' || userName.includes('\0')) return { kind: 'unknown' }
    const records = await this.#client.find(this.#question.values(credentials))
    if (records.length > 1) throw new PlatformError(ERROR_CODES.invalid, 'the query gives more than one record for a user')
    const [record] = records
    if (record === undefined || !this.#isOf(record, userName)) {
      if (this.#decoy !== undefined) await matchesStored(this.#hashing, password, this.#decoy, this.#form)
      return { kind: 'unknown' }
    }
    const hash = textOf(record['password_hash'] ?? record['password'])
    if (typeof hash !== 'string' || hash === '') return { kind: 'refused' }
    const stored = { hash, salt: String(textOf(record['salt'] ?? '')) }
    const isRight = await matchesStored(this.#hashing, password, stored, this.#form)
    this.#decoy = stored
    return isRight ? this.#accept(userName, readRights(record)) : { kind: 'refused' }
  }

  close(): void {
    this.#client.close()
  }

  #isOf(record: SourceRecord, userName: string): boolean {
    if (!this.#question.isNamed) return true
    const name = textOf(record['user_name'])
    if (typeof name !== 'string') throw new PlatformError(ERROR_CODES.invalid, 'the query must give the name of the user as user_name')
    return userNameOf(name) === userName
  }
}

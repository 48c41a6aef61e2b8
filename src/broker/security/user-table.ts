// SPDX-License-Identifier: Apache-2.0
// The users of [[security.users]]. A change other than an addition builds a new table, and password hashes are parsed on first use.
import { must } from '#base/assert'
import { inTurns } from '#base/async/turns'
import type { Config } from '#base/config/schema'
import { parseStoredPassword, type ScramPassword, type StoredPassword } from '#base/password'
import type { Clock } from '#base/port/clock'
import type { Hashing } from '#base/port/hashing'
import { signingKeyOf } from '#base/secret/signing-key'
import { userNameOf } from '#base/text/saslprep'
import type { SecretEntry } from '#contract/client/cluster/stored-secrets'
import type { WillAuthor } from '#contract/record/session'
import { type AccessRule, includesListener, type Principal } from './access-rule.ts'

/** A user who can log in. */
export interface Account {
  /** Normalized by `userNameOf`. */
  readonly userName: string
  /** How the user was authenticated. */
  readonly source: WillAuthor['source']
  readonly superuser: boolean
  /** The user may link an edge to this cluster. */
  readonly link?: boolean | undefined
  /** RabbitMQ's tags, which only its management API and the `user_id` check read. */
  readonly tags?: readonly string[] | undefined
  /** Changes with the password. Never log it: it is the password or its hash. */
  readonly revision: string
  /** Undefined for a plain password. */
  readonly stored: StoredPassword | undefined
  /** See `UserEntry.secondHash`. */
  readonly secondStored?: StoredPassword | undefined
  /** See `UserEntry.signingKey`. Never log it. */
  readonly signingKey?: string | undefined
  /** Set for users of an external source. */
  readonly outside?: ExternalAccount
}

export interface ExternalAccount {
  /** Name of the source. */
  readonly origin: string
  /** The source's rules for this user, evaluated after the node's ACL. */
  readonly rules: readonly AccessRule[]
  /** When the client must reauthenticate, in Unix ms; Infinity for never. */
  readonly expiresAtMs: number
  readonly groups?: Principal['groups']
}

export type UserEntry = Config['security']['users'][number] & {
  /** The hash for the other SCRAM mechanism. */
  readonly secondHash?: string | undefined
  /** Verifies RocketMQ's signatures, which a password hash cannot (D-1502). */
  readonly signingKey?: string | undefined
} & SecretEntry

export type UserSettings = readonly UserEntry[]

export class UserTable {
  /** The SCRAM verifiers of plaintext passwords, by digest and user name. They are discarded with the table. */
  readonly derivedVerifiers = { sha256: new Map<string, ScramPassword>(), sha512: new Map<string, ScramPassword>() }
  #users: UserSettings = []
  /** Indexes into `#users`, by name. */
  readonly #indexes = new Map<string, number>()
  readonly #accounts = new Map<number, Account>()
  /** The listeners that have users. Contains undefined if any user is valid everywhere. */
  readonly #listeners = new Set<string | undefined>()
  #plainCount = 0
  #firstPlain = ''
  #firstStored = -1

  constructor(users: UserSettings) {
    this.extend(users)
  }

  /** Like the constructor, but yields to the event loop. */
  static async inTurns(clock: Clock, users: UserSettings): Promise<UserTable> {
    const table = new UserTable([])
    table.#users = users
    await inTurns(clock, users.keys(), (index) => table.#load(index))
    return table
  }

  /** `users` begins with the table's users. */
  extend(users: UserSettings): void {
    const loadedCount = this.#users.length
    this.#users = users
    for (let index = loadedCount; index < users.length; index++) this.#load(index)
  }

  #load(index: number): void {
    const { userName, passwordHash, listeners } = must(this.#users[index], 'the user index is in range')
    for (const listener of listeners ?? [undefined]) this.#listeners.add(listener)
    this.#indexes.set(userNameOf(userName), index)
    if (passwordHash === undefined) {
      if (this.#plainCount++ === 0) this.#firstPlain = userName
    } else if (this.#firstStored < 0) this.#firstStored = index
  }

  get size(): number {
    return this.#indexes.size
  }

  /** `userName` in the form of `userNameOf`. */
  find(userName: string): Account | undefined {
    const index = this.#indexes.get(userName)
    return index === undefined ? undefined : this.#account(index)
  }

  hasUsersOn(listener: string | undefined): boolean {
    return this.#listeners.has(undefined) || this.#listeners.has(listener)
  }

  /** Whether the user exists, and its password is valid on the listener. */
  isValidOn(userName: string, listener: string | undefined): boolean {
    const index = this.#indexes.get(userName)
    return index !== undefined && includesListener(this.#users[index]?.listeners, listener)
  }

  /** The first password hash, used as a timing decoy for unknown users. */
  firstStored(): StoredPassword | undefined {
    return this.#firstStored < 0 ? undefined : this.#account(this.#firstStored).stored
  }

  /** Picks a user deterministically from a number. Undefined if the table is empty. */
  pick(number: number): Account | undefined {
    return this.size === 0 ? undefined : this.#account(number % this.#users.length)
  }

  /** The number of users with plaintext passwords. */
  get plainCount(): number {
    return this.#plainCount
  }

  /** The first user with a plaintext password. */
  get firstPlain(): string {
    return this.#firstPlain
  }

  /** Cached, so that callers can detect a new table by comparing object identity. */
  #account(index: number): Account {
    let account = this.#accounts.get(index)
    if (account === undefined) {
      account = accountOf(must(this.#users[index], 'the user index is in range'))
      this.#accounts.set(index, account)
    }
    return account
  }
}

function accountOf({ userName: given, password, passwordHash, secondHash, signingKey, superuser = false, link, tags }: UserEntry): Account {
  const user = { userName: userNameOf(given), source: 'users', superuser, tags, ...(link === true && { link }) } as const
  if (passwordHash === undefined) return { ...user, revision: must(password, 'a user has a password'), stored: undefined }
  const stored = must(parseStoredPassword(passwordHash), 'the schema accepts stored passwords only')
  if (secondHash === undefined) return { ...user, revision: passwordHash, stored, signingKey }
  return { ...user, revision: passwordHash + secondHash, stored, secondStored: parseStoredPassword(secondHash), signingKey }
}

/** Undefined if only a hash of the password is known. */
export const signingKeyOfAccount = (hashing: Hashing, { stored, revision, signingKey }: Account): string | undefined =>
  stored === undefined ? signingKeyOf(hashing, Buffer.from(revision)) : signingKey

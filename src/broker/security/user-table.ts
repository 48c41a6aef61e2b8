// SPDX-License-Identifier: Apache-2.0
// The users of [[security.users]]. A change of the configuration makes another table; what a password costs to take apart is paid when its user comes.
import { must } from '#base/assert'
import type { Config } from '#base/config/schema'
import { parseStoredPassword, type StoredPassword } from '#base/password'
import { userNameOf } from '#base/text/saslprep'
import type { WillAuthor } from '#contract/record/session'
import type { AccessRule } from './access-rule.ts'

/** A user who can log in. */
export interface Account {
  /** In the form of `userNameOf`. */
  readonly userName: string
  /** Who vouches for it. */
  readonly source: WillAuthor['source']
  readonly superuser: boolean
  /** Equal as long as the password is the same. Not to be shown: it is the password, or its hash. */
  readonly revision: string
  /** Undefined for a plain password. */
  readonly stored: StoredPassword | undefined
  /** What only users of an outside source have. */
  readonly outside?: OutsideAccount
}

export interface OutsideAccount {
  /** Name of the source. */
  readonly origin: string
  /** What the source lets the user do, behind the rules that all have. */
  readonly rules: readonly AccessRule[]
  /** When the client has to prove itself again, in ms since 1970; Infinity for never. */
  readonly expiresAtMs: number
}

export type UserSettings = Config['security']['users']

export class UserTable {
  readonly #users: UserSettings
  /** Places in `#users`, by name. */
  readonly #places = new Map<string, number>()
  readonly #accounts = new Map<number, Account>()
  #plainCount = 0
  #firstPlain = ''
  #firstStored = -1

  /** `isComplete`: false for a table that is to be filled by `take`, in turns. */
  constructor(users: UserSettings, isComplete = true) {
    this.#users = users
    if (isComplete) for (const place of users.keys()) this.take(place)
  }

  /** Enters the user at this place of the settings. */
  take(place: number): void {
    const { userName, passwordHash } = must(this.#users[place], 'there is a user at the place')
    this.#places.set(userNameOf(userName), place)
    if (passwordHash === undefined) {
      if (this.#plainCount++ === 0) this.#firstPlain = userName
    } else if (this.#firstStored < 0) this.#firstStored = place
  }

  get size(): number {
    return this.#places.size
  }

  /** `userName` in the form of `userNameOf`. */
  find(userName: string): Account | undefined {
    const place = this.#places.get(userName)
    return place === undefined ? undefined : this.#account(place)
  }

  /** The first stored password in the file. What is done for a user who does not exist must look like what is done for others. */
  firstStored(): StoredPassword | undefined {
    return this.#firstStored < 0 ? undefined : this.#account(this.#firstStored).stored
  }

  /** Some user: the same one for the same number. Undefined when there is none. */
  some(number: number): Account | undefined {
    return this.size === 0 ? undefined : this.#account(number % this.#users.length)
  }

  /** Users whose password anyone can read who can read the file. */
  get plainCount(): number {
    return this.#plainCount
  }

  /** Name of the first of them. */
  get firstPlain(): string {
    return this.#firstPlain
  }

  /** One object for each user: whoever has it can tell by it whether the table has changed. */
  #account(place: number): Account {
    let account = this.#accounts.get(place)
    if (account === undefined) {
      account = accountOf(must(this.#users[place], 'there is a user at the place'))
      this.#accounts.set(place, account)
    }
    return account
  }
}

function accountOf({ userName: given, password, passwordHash, superuser = false }: UserSettings[number]): Account {
  const userName = userNameOf(given)
  const source = 'users'
  if (passwordHash === undefined)
    return { userName, source, superuser, revision: must(password, 'a user has a password'), stored: undefined }
  const stored = must(parseStoredPassword(passwordHash), 'the schema accepts stored passwords only')
  return { userName, source, superuser, revision: passwordHash, stored }
}

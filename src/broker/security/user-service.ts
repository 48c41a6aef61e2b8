// SPDX-License-Identifier: Apache-2.0
// Reads and changes users, for the admin API, the management API, imports and Kafka's SCRAM requests. Every stored credential is made by
// `credentialsOf`.

import { must } from '#base/assert'
import { readUser } from '#base/config/security-table'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import {
  bareHashOf,
  formatStoredPassword,
  HASH_EXPECTED,
  hashScramPair,
  hashWithScrypt,
  isScramPair,
  parseStoredPassword,
  SALT_BYTES,
  verifyPassword,
} from '#base/password'
import type { Ports } from '#base/port/ports'
import { hasReference, REFERENCE_REFUSED } from '#base/secret/reference'
import { signingKeyOf } from '#base/secret/signing-key'
import { DEFAULT_TENANT_NAME } from '#base/tenant-name'
import { userNameOf } from '#base/text/saslprep'
import { invalidField, RequestProblem } from '#contract/http/route'
import type { Precondition } from '#contract/resource/binding'
import type { ManagedSecurity } from './managed-security.ts'
import { emptyRecord } from './permission-record.ts'
import type { PermissionService } from './permission-service.ts'
import type { SecuritySettings } from './security-settings.ts'
import type { TenantClaims } from './tenant-claims.ts'
import type { UserEntry, UserSettings } from './user-table.ts'

export interface User {
  readonly name: string
  readonly superuser: boolean
  /** The user may link an edge to this cluster. */
  readonly link: boolean
  /** RabbitMQ's tags. */
  readonly tags: readonly string[]
  /** Users of the configuration file are read-only. */
  readonly source: 'cluster' | 'file'
  /** Whether the user may do only what its RabbitMQ permissions grant. */
  readonly isRestricted: boolean
  /** Whether a RocketMQ client can log in with a signature alone. */
  readonly hasSigningKey: boolean
}

export interface FoundUser {
  readonly entry: UserEntry
  readonly source: User['source']
}

/** What is left out stays as it is. A new user needs a password or a hash. */
export interface UserChange {
  readonly password?: string | undefined
  /** In a format of `parseStoredPassword`. */
  readonly passwordHash?: string | undefined
  /** With `passwordHash`, the hash for the other SCRAM mechanism. */
  readonly secondHash?: string | undefined
  /** Whether to store a signing key with `password`; by default, if the cluster serves RocketMQ. False alone removes the key. */
  readonly signingKey?: boolean | undefined
  readonly superuser?: boolean | undefined
  readonly link?: boolean | undefined
  readonly tags?: readonly string[] | undefined
}

export interface NewUserOptions {
  /** Whether anonymous clients may still connect. Without it, a first user leaves that to the configuration. */
  readonly allowAnonymous?: boolean | undefined
  /** The user can do nothing until it is given permissions, as in RabbitMQ. */
  readonly isRestricted?: boolean | undefined
}

/** All that is stored of a password. A new password replaces all of it. */
export type StoredCredentials = Pick<UserEntry, 'passwordHash' | 'secondHash' | 'signingKey' | 'encrypted'>

export interface UserServiceDeps {
  readonly ports: Pick<Ports, 'hashing' | 'random'>
  readonly managed: ManagedSecurity
  readonly permissions: PermissionService
  /** The settings of the configuration alone. */
  readonly settings: () => SecuritySettings
  /** Whether a certificate or an external source can vouch for a name that has no password here. */
  readonly hasOtherLogins: () => boolean
  /** Whether clients of this cluster may log in by signature. */
  readonly hasSignatureLogins: () => boolean
  readonly claims: Pick<TenantClaims, 'own' | 'prefixProblem'>
}

export class UserService {
  /** The users that amqp.definitions_file lists. Requests may change them, but a resource file leaves them alone. */
  readonly ofDefinitionsFile = new Set<string>()
  readonly #deps: UserServiceDeps
  readonly #fileIndexes = new WeakMap<UserSettings, ReadonlyMap<string, UserEntry>>()
  /** Count the writes that may have withdrawn access, and those of them that all brokers have applied. */
  #withdrawals = 0
  #confirmedWithdrawals = 0

  constructor(deps: UserServiceDeps) {
    this.#deps = deps
  }

  /** Whether a first user would turn on the checking of passwords, so that its creator must decide about anonymous clients. */
  get awaitsFirstUser(): boolean {
    const { claims, managed, settings } = this.#deps
    // Other tenants check passwords from the start.
    return claims.own === DEFAULT_TENANT_NAME && managed.users.entries.size === 0 && settings().users.length === 0
  }

  /** The cluster's users, then the file's. A name may be in both, in which case the file's user counts. */
  list(): readonly User[] {
    const { managed, settings } = this.#deps
    return [
      ...Array.from(managed.users.entries.values(), (entry) => this.describe({ entry, source: 'cluster' })),
      ...settings().users.map((entry) => this.describe({ entry, source: 'file' })),
    ]
  }

  get(name: string): User | undefined {
    const ofFile = this.#ofFile(name)
    const entry = ofFile ?? this.#deps.managed.users.entries.get(userNameOf(name))
    return entry && this.describe({ entry, source: ofFile === undefined ? 'cluster' : 'file' })
  }

  /** Whether the configuration file or amqp.definitions_file has the user. */
  isInAFile(userName: string): boolean {
    return this.#ofFile(userName) !== undefined || this.ofDefinitionsFile.has(userName)
  }

  /** The cluster's users that no file has. */
  *ofCluster(): Iterable<FoundUser> {
    for (const [name, entry] of this.#deps.managed.users.entries) if (!this.isInAFile(name)) yield { entry, source: 'cluster' }
  }

  /** The user that the cluster has now, even if the file hides it. Otherwise the file's. */
  async find(name: string): Promise<FoundUser | undefined> {
    const stored = await this.#deps.managed.users.read(userNameOf(name))
    const entry = stored ?? this.#ofFile(name)
    return entry && { entry, source: stored === undefined ? 'file' : 'cluster' }
  }

  describe({ entry: { userName, password, signingKey, superuser = false, link = false, tags = [] }, source }: FoundUser): User {
    const isRestricted = this.#deps.permissions.recordOf(userName) !== undefined
    return { name: userName, superuser, link, tags, source, isRestricted, hasSigningKey: (password ?? signingKey) !== undefined }
  }

  /** Whether the change leaves the user without the signing key that its clients may need. */
  lacksSigningKey({ passwordHash, signingKey }: UserChange): boolean {
    return passwordHash !== undefined && signingKey === undefined && this.#deps.hasSignatureLogins()
  }

  /** Says why no user can have this name. */
  nameConflict(name: string): string | undefined {
    return this.#deps.claims.prefixProblem(name)
  }

  /** Creates or changes a user, and returns whether it is new. The caller applies the change. */
  async put(name: string, change: UserChange, options: NewUserOptions = {}): Promise<boolean> {
    if (this.#ofFile(name) !== undefined)
      throw new PlatformError(ERROR_CODES.conflict, `the configuration file has a user '${userNameOf(name)}'`)
    const current = await this.#deps.managed.users.read(userNameOf(name))
    await this.plan(name, change, current, options)()
    return current === undefined
  }

  /**
   * Validates the creation or change of a user, and returns the function that writes it. A password that is the current one keeps the
   * user's clients connected.
   */
  plan(name: string, change: UserChange, current: UserEntry | undefined, { allowAnonymous, isRestricted = false }: NewUserOptions) {
    const { managed, permissions, hasOtherLogins } = this.#deps
    const { userName } = checkUser(name, change)
    const conflict = this.nameConflict(userName)
    if (conflict !== undefined) throw new PlatformError(ERROR_CODES.conflict, conflict)
    const isNew = current === undefined
    const hasCredentials = isNew || (change.password ?? change.passwordHash) !== undefined || change.signingKey === true
    if (hasCredentials) checkCredentials(change)
    if (!isNew && this.#splitsPair(current, change))
      throw invalidField('body.secondHash', 'this is a hash of the previous password, which would stay valid; replace or remove it')
    return async (precondition?: Precondition<UserEntry>): Promise<void> => {
      const fresh = hasCredentials ? await this.credentialsOf(change) : undefined
      const isReplaced = fresh !== undefined && (isNew || !(await this.#isCurrent(current, fresh, change)))
      const key = fresh !== undefined || change.signingKey === false ? { signingKey: fresh?.signingKey, encrypted: undefined } : {}
      // Otherwise a new user withdraws nothing, and other brokers read it at its first login.
      const refusesAnonymous = managed.users.entries.size === 0 || (allowAnonymous === false && managed.allowsAnonymous !== false)
      let mayWithdraw = refusesAnonymous || isRestricted || hasOtherLogins()
      if (isNew && isRestricted) await permissions.store(userName, (record) => record ?? emptyRecord(userName))
      if (isNew) await this.decideAnonymous(allowAnonymous)
      await managed.users.update(userName, (stored) => {
        precondition?.(stored)
        mayWithdraw ||= stored !== undefined
        const before = stored ?? current
        const { superuser = before?.superuser, link = before?.link, tags = before?.tags } = change
        return entryOf(userName, isReplaced ? fresh : { ...before, ...key }, { superuser, link, tags })
      })
      if (mayWithdraw) this.#withdrawals++
    }
  }

  /** Resolves when the writes so far apply on this node, and on all brokers if one may have withdrawn access. */
  async applyChanges(): Promise<void> {
    const withdrawals = this.#withdrawals
    if (withdrawals === this.#confirmedWithdrawals) return await this.#deps.managed.applyNow()
    await this.#deps.managed.applyEverywhere()
    this.#confirmedWithdrawals = Math.max(this.#confirmedWithdrawals, withdrawals)
  }

  /** Call before adding users. An allow that the configuration overrules is left out. */
  decideAnonymous(allowAnonymous: boolean | undefined): Promise<void> {
    return this.#deps.managed.decideForNewUsers(allowAnonymous, this.#deps.settings())
  }

  /**
   * Deletes a user and its permissions. The caller applies the change. The permissions are emptied first and lifted last, so that an
   * interruption leaves nothing for a later user of this name to inherit. A name that can still log in stays restricted.
   */
  async remove(userName: string, precondition?: Precondition<UserEntry>): Promise<void> {
    const { managed, permissions, hasOtherLogins } = this.#deps
    const current = await managed.users.read(userName)
    precondition?.(current)
    if (current === undefined) return
    await managed.makeRefusalPermanent()
    const isInFile = this.#ofFile(userName) !== undefined
    if (!isInFile) await permissions.store(userName, (record) => record && emptyRecord(userName))
    await managed.users.update(userName, (stored) => void precondition?.(stored))
    this.#withdrawals++
    if (!isInFile && !hasOtherLogins()) await permissions.store(userName, () => undefined)
  }

  /** Rejects as `checkCredentials` throws. */
  async credentialsOf(change: UserChange): Promise<StoredCredentials> {
    checkCredentials(change)
    const { password, passwordHash = '', secondHash, signingKey = this.#deps.hasSignatureLogins() } = change
    if (password !== undefined) return await this.#hash(Buffer.from(password), signingKey)
    return { passwordHash: bareHashOf(passwordHash), secondHash: secondHash && bareHashOf(secondHash) }
  }

  /** Writes a new user of an import, or returns false if the name is taken. The caller applies the change. */
  insert(userName: string, credentials: StoredCredentials, change: UserChange): Promise<boolean> {
    return this.#deps.managed.users.add(userName, entryOf(userName, credentials, change))
  }

  /** Whether the change replaces only the first of two hashes that were made from one password. */
  #splitsPair({ passwordHash = '', secondHash }: UserEntry, change: UserChange): boolean {
    if (secondHash === undefined || change.secondHash !== secondHash || change.passwordHash === passwordHash) return false
    const verifiers = [passwordHash, secondHash].map(parseStoredPassword).flatMap((stored) => (stored?.kind === 'scram' ? stored : []))
    return isScramPair(this.#deps.ports.hashing, verifiers)
  }

  /** Whether `fresh` would only be the stored password with another salt. A hash of another kind or strength is replaced. */
  async #isCurrent(before: UserEntry, fresh: StoredCredentials, { password }: UserChange): Promise<boolean> {
    const kindOf = (hash = ''): string => hash.split('$').slice(0, -2).join()
    const stored = parseStoredPassword(before.passwordHash ?? '')
    const isAlike = kindOf(before.passwordHash) === kindOf(fresh.passwordHash) && kindOf(before.secondHash) === kindOf(fresh.secondHash)
    if (password === undefined || stored === undefined || !(isAlike || before.passwordHash?.startsWith('rabbitmq_'))) return false
    return await verifyPassword(this.#deps.ports.hashing, Buffer.from(password), stored)
  }

  async #hash(password: Buffer, isSigning: boolean): Promise<StoredCredentials> {
    const { ports, settings } = this.#deps
    const { hashing, random } = ports
    const { passwordStorage, scramIterations } = settings()
    const salt = random.bytes(SALT_BYTES)
    const hashes =
      passwordStorage === 'scram'
        ? await hashScramPair(hashing, password, salt, scramIterations)
        : [await hashWithScrypt(hashing, password, salt)]
    const [passwordHash = '', secondHash] = hashes.map(formatStoredPassword)
    return { passwordHash, secondHash, ...(isSigning && { signingKey: signingKeyOf(hashing, password) }) }
  }

  #ofFile(name: string): UserEntry | undefined {
    const users = this.#deps.settings().users
    const index = this.#fileIndexes.get(users) ?? new Map(users.map((user) => [userNameOf(user.userName), user]))
    this.#fileIndexes.set(users, index)
    return index.get(userNameOf(name))
  }
}

/** The user's name and attributes as they are stored. Throws RequestProblem if one of them, or a given hash, is invalid. */
export function checkUser(name: string, change: UserChange): UserEntry {
  const { passwordHash, secondHash, superuser = false, link = false, tags = [] } = change
  const first = passwordHash === undefined ? undefined : parseStoredPassword(passwordHash)
  if (passwordHash !== undefined && first === undefined) throw invalidField('body.passwordHash', `expected ${HASH_EXPECTED}`)
  const second = secondHash === undefined ? undefined : parseStoredPassword(secondHash)
  if (secondHash !== undefined && (first?.kind !== 'scram' || second?.kind !== 'scram' || first.digest === second.digest))
    throw invalidField('body.secondHash', 'expected a SCRAM hash, with a passwordHash for the other SCRAM mechanism')
  const attributes = { userName: userNameOf(name), superuser, ...(link && { link }), ...(tags.length > 0 && { tags: [...new Set(tags)] }) }
  const reading = readUser({ ...attributes, password: 'unused' })
  if (reading.kind === 'read') return attributes
  throw new RequestProblem(
    reading.problems.map(({ key, text }) => ({ field: `body.${key === 'userName' ? 'username' : key}`, message: text })),
  )
}

const entryOf = (name: string, { passwordHash, secondHash, signingKey, encrypted }: StoredCredentials, change: UserChange): UserEntry => ({
  ...checkUser(name, change),
  passwordHash: must(passwordHash, 'a stored user has a hash'),
  secondHash,
  signingKey,
  encrypted,
})

/** Throws RequestProblem unless exactly one of password and hash is given. */
function checkCredentials({ password, passwordHash, signingKey }: UserChange): void {
  if (signingKey === true && password === undefined)
    throw invalidField('body.signingKey', 'expected a password too: the key cannot be derived from a hash')
  if ((password === undefined) === (passwordHash === undefined) || password === '')
    throw invalidField('body.password', 'expected either password or passwordHash')
  if (hasReference(password ?? '')) throw invalidField('body.password', REFERENCE_REFUSED)
}

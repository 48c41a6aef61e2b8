// SPDX-License-Identifier: Apache-2.0
// Reads and changes users, for the admin API, the management API, imports and Kafka's SCRAM requests. Every stored credential is made by
// `credentialsOf`, or is a SCRAM verifier, and passes `#entryOf`.

import { readUser } from '#base/config/security-table'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import {
  bareHashOf,
  formatStoredPassword,
  HASH_EXPECTED,
  hashScramPair,
  hashWithScrypt,
  parseStoredPassword,
  SALT_BYTES,
  verifyPassword,
} from '#base/password'
import type { Ports } from '#base/port/ports'
import { hasReference, REFERENCE_REFUSED } from '#base/secret/reference'
import { signingKeyOf } from '#base/secret/signing-key'
import { DEFAULT_TENANT_NAME } from '#base/tenant-name'
import { userNameOf } from '#base/text/saslprep'
import { RequestProblem } from '#contract/http/route'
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

/** What is left out stays as it is. A new user needs a password or a hash. */
export interface UserChange {
  readonly password?: string | undefined
  /** In a format of `parseStoredPassword`. */
  readonly passwordHash?: string | undefined
  /** Whether to store a signing key with `password`; by default, if the cluster serves RocketMQ. False alone removes the key. */
  readonly signingKey?: boolean | undefined
  readonly superuser?: boolean | undefined
  readonly link?: boolean | undefined
  readonly tags?: readonly string[] | undefined
}

export interface NewUserOptions {
  /** Whether anonymous clients may still connect. Required with the first user. */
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

/** RabbitMQ's tools write the tags of a user as one string. */
export const splitTags = (text: string): string[] => text.split(/[\s,]+/).filter((tag) => tag !== '')

export class UserService {
  readonly #deps: UserServiceDeps
  readonly #fileIndexes = new WeakMap<UserSettings, ReadonlyMap<string, UserEntry>>()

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
      ...Array.from(managed.users.entries.values(), (user) => this.#describe(user, 'cluster')),
      ...settings().users.map((user) => this.#describe(user, 'file')),
    ]
  }

  get(name: string): User | undefined {
    const ofFile = this.#ofFile(name)
    const user = ofFile ?? this.#deps.managed.users.entries.get(userNameOf(name))
    return user && this.#describe(user, ofFile === undefined ? 'cluster' : 'file')
  }

  /** Says why no user can have this name. */
  nameConflict(name: string): string | undefined {
    return this.#deps.claims.prefixProblem(name)
  }

  /** Throws conflict if the name is taken or reserved. */
  requireNew(name: string): void {
    const userName = userNameOf(name)
    this.#requireNotInFile(userName)
    if (this.#deps.managed.users.entries.has(userName)) throw taken(userName)
    const conflict = this.nameConflict(userName)
    if (conflict !== undefined) throw new PlatformError(ERROR_CODES.conflict, conflict)
  }

  /** The cluster's user of this name, even if the file hides it. Rejects with notFound. */
  async stored(name: string): Promise<UserEntry> {
    const { users } = this.#deps.managed
    await users.refresh(userNameOf(name))
    const user = users.entries.get(userNameOf(name))
    if (user === undefined) throw noUser(name)
    return user
  }

  /** Creates or changes a user. Returns whether it is new. */
  async put(name: string, change: UserChange, options: NewUserOptions = {}): Promise<boolean> {
    this.#requireNotInFile(name)
    await this.#deps.managed.users.refresh(userNameOf(name))
    const isNew = this.get(name) === undefined
    await (isNew ? this.create(name, change, options) : this.update(name, change))
    return isNew
  }

  /** Rejects with conflict if the name is taken, or if `allowAnonymous` is missing for the first user. */
  async create(name: string, change: UserChange, { allowAnonymous, isRestricted = false }: NewUserOptions = {}): Promise<User> {
    const { managed, permissions } = this.#deps
    const userName = userNameOf(name)
    this.requireNew(userName)
    if (allowAnonymous === undefined && this.awaitsFirstUser)
      throw new PlatformError(ERROR_CODES.conflict, 'this is the first user; create it with `robustmq ctl users create`')
    const user = this.#entryOf(userName, await this.credentialsOf(change), change)
    if (isRestricted) await permissions.store(userName, (record) => record ?? emptyRecord(userName))
    // Otherwise a new user withdraws nothing, and other brokers read it at its first login.
    const mayWithdraw = managed.users.entries.size === 0 || (allowAnonymous === false && managed.allowsAnonymous !== false)
    await this.decideAnonymous(allowAnonymous)
    if (!(await managed.users.add(userName, user))) throw taken(userName)
    await (mayWithdraw || isRestricted || this.#deps.hasOtherLogins() ? managed.applyEverywhere() : managed.applyNow())
    return this.#describe(user, 'cluster')
  }

  /** Call before adding users. An allow that the configuration overrules is left out. */
  decideAnonymous(allowAnonymous: boolean | undefined): Promise<void> {
    return this.#deps.managed.decideForNewUsers(allowAnonymous, this.#deps.settings())
  }

  /** A password that is the current one keeps the user's clients connected. Rejects with notFound. */
  async update(name: string, change: UserChange): Promise<User> {
    const { managed } = this.#deps
    const userName = userNameOf(name)
    const fresh = hasCredentials(change) ? await this.credentialsOf(change) : undefined
    const before = await this.stored(name)
    const credentials =
      fresh && ((await this.#isCurrent(before, fresh, change)) ? { ...before, signingKey: fresh.signingKey, encrypted: undefined } : fresh)
    const kept = change.signingKey === false ? { ...before, signingKey: undefined, encrypted: undefined } : before
    const user = await this.store(userName, credentials ?? kept, change)
    await managed.applyEverywhere()
    return this.#describe(user, 'cluster')
  }

  /** Deletes a user and its permissions, and disconnects its clients. Rejects with notFound. */
  async delete(name: string): Promise<void> {
    if (!(await this.remove(userNameOf(name)))) throw noUser(name)
    await this.#deps.managed.applyEverywhere()
  }

  /** Rejects as `checkCredentials` throws. */
  async credentialsOf(change: UserChange): Promise<StoredCredentials> {
    checkCredentials(change)
    const { password, passwordHash = '', signingKey = this.#deps.hasSignatureLogins() } = change
    return password === undefined ? { passwordHash: bareHashOf(passwordHash) } : await this.#hash(Buffer.from(password), signingKey)
  }

  /** Writes a new user, or returns false if the name is taken. The caller applies the change. */
  insert(userName: string, credentials: StoredCredentials, change: UserChange): Promise<boolean> {
    return this.#deps.managed.users.add(userName, this.#entryOf(userName, credentials, change))
  }

  /** Writes a user, and keeps the role and tags that `change` leaves out. The caller applies the change. */
  async store(userName: string, credentials: StoredCredentials, change: UserChange = {}): Promise<UserEntry> {
    const { users } = this.#deps.managed
    const before = users.entries.get(userName)
    const user = this.#entryOf(userName, credentials, {
      superuser: change.superuser ?? before?.superuser,
      link: change.link ?? before?.link,
      tags: change.tags ?? before?.tags,
    })
    await users.put(userName, user)
    return user
  }

  /**
   * Like `delete`, but the caller applies the change. The permissions are emptied first and lifted last, so that an interruption leaves
   * nothing for a later user of this name to inherit. A name that can still log in stays restricted.
   */
  async remove(userName: string): Promise<boolean> {
    const { managed, permissions, hasOtherLogins } = this.#deps
    await managed.users.refresh(userName)
    if (!managed.users.entries.has(userName)) return false
    await managed.makeRefusalPermanent()
    const isInFile = this.#ofFile(userName) !== undefined
    if (!isInFile) await permissions.store(userName, (record) => record && emptyRecord(userName))
    const isRemoved = await managed.users.remove(userName)
    if (!isInFile && !hasOtherLogins()) await permissions.store(userName, () => undefined)
    return isRemoved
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

  #entryOf(
    userName: string,
    { passwordHash, secondHash, signingKey, encrypted }: StoredCredentials,
    { superuser = false, link = false, tags = [] }: UserChange,
  ): UserEntry {
    const conflict = this.nameConflict(userName)
    if (conflict !== undefined) throw new PlatformError(ERROR_CODES.conflict, conflict)
    const reading = readUser({
      userName,
      passwordHash,
      superuser,
      ...(link && { link }),
      ...(tags.length > 0 && { tags: [...new Set(tags)] }),
    })
    if (reading.kind === 'read') return { ...reading.row, secondHash, signingKey, encrypted }
    throw new RequestProblem(
      reading.problems.map(({ key, text }) => ({ field: `body.${key === 'userName' ? 'username' : key}`, message: text })),
    )
  }

  #describe({ userName, password, signingKey, superuser = false, link = false, tags = [] }: UserEntry, source: User['source']): User {
    const isRestricted = this.#deps.permissions.recordOf(userName) !== undefined
    return { name: userName, superuser, link, tags, source, isRestricted, hasSigningKey: (password ?? signingKey) !== undefined }
  }

  #ofFile(name: string): UserEntry | undefined {
    const users = this.#deps.settings().users
    const index = this.#fileIndexes.get(users) ?? new Map(users.map((user) => [userNameOf(user.userName), user]))
    this.#fileIndexes.set(users, index)
    return index.get(userNameOf(name))
  }

  #requireNotInFile(name: string): void {
    if (this.#ofFile(name) !== undefined)
      throw new PlatformError(ERROR_CODES.conflict, `the configuration file has a user '${userNameOf(name)}'`)
  }
}

export const hasCredentials = ({ password, passwordHash, signingKey }: UserChange): boolean =>
  password !== undefined || passwordHash !== undefined || signingKey === true

/** Throws RequestProblem unless exactly one of password and hash is given. */
export function checkCredentials({ password, passwordHash, signingKey }: UserChange): void {
  if (signingKey === true && password === undefined)
    throw new RequestProblem([{ field: 'body.signingKey', message: 'expected a password too: the key cannot be derived from a hash' }])
  if ((password === undefined) === (passwordHash === undefined) || password === '')
    throw new RequestProblem([{ field: 'body.password', message: 'expected either password or passwordHash' }])
  if (hasReference(password ?? '')) throw new RequestProblem([{ field: 'body.password', message: REFERENCE_REFUSED }])
  if (passwordHash !== undefined && parseStoredPassword(passwordHash) === undefined)
    throw new RequestProblem([{ field: 'body.passwordHash', message: `expected ${HASH_EXPECTED}` }])
}

const taken = (name: string): PlatformError => new PlatformError(ERROR_CODES.conflict, `there is a user '${name}' already`)

const noUser = (name: string): PlatformError =>
  new PlatformError(
    ERROR_CODES.notFound,
    `there is no user '${name}' that can be changed here; those of the configuration file are changed there`,
  )

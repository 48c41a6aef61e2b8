// SPDX-License-Identifier: Apache-2.0
// Validates the users, tags and permissions of a definitions file, and then stores them.

import { groupBy } from '#base/collection/group-by'
import { isSame } from '#base/config/same-value'
import { readUser } from '#base/config/security-table'
import { parseStoredPassword, verifyPassword } from '#base/password'
import { hasReference, REFERENCE_REFUSED } from '#base/secret/reference'
import { userNameOf } from '#base/text/saslprep'
import { PERMISSIONS_ORDER, type PermissionRecord, RECORD_BYTES_MAX, type UserChange } from '#broker'
import type { Effect } from '#contract/change/effect'
import { widening } from '#contract/http/preview'
import { splitTags } from '#contract/resource/users'
import type { AdminDeps } from '../common-admin.ts'
import { noticesOfGrant } from '../restriction-notices.ts'
import type { Definitions, Entry } from './file-admin.ts'
import { PermissionWarnings } from './permission-warnings.ts'
import type { ImportReport } from './report.ts'
import { inBatches } from './topology-plan.ts'

/**
 * Decides what happens to a stored user that the file lists.
 * - admin: its password stays. If the file has another, the entry is skipped as that of another user.
 * - startup: its password and permissions are replaced. The caller has left out the users that must stay as they are.
 * - management: as in RabbitMQ, its password is replaced, and it keeps its permissions in other virtual hosts.
 */
export type ImportOrigin = 'admin' | 'startup' | 'management'

/** A hash that no password has. It stands for RabbitMQ's empty one, which turns off password logins. */
export const NO_PASSWORD = `rabbitmq_sha256$${Buffer.alloc(36).toString('base64')}`

export class UserPlan {
  readonly #deps: AdminDeps
  readonly #file: Definitions
  readonly #report: ImportReport
  readonly #warnings: PermissionWarnings
  readonly #permissions: ReadonlyMap<string, readonly Entry<'permissions'>[]>
  readonly #topicPermissions: ReadonlyMap<string, readonly Entry<'topic_permissions'>[]>
  /** The stored ACL rules that stand for imported permissions, by user. */
  readonly #importedRules: ReadonlyMap<string, readonly string[]>
  readonly #newUsers = new Map<string, UserChange>()
  readonly #origin: ImportOrigin
  readonly #changedPasswords = new Map<string, UserChange>()
  readonly #changedTags = new Map<string, readonly string[]>()
  readonly #changedRecords: PermissionRecord[] = []
  readonly #replacedRules: string[] = []

  constructor(deps: AdminDeps, file: Definitions, report: ImportReport, origin: ImportOrigin) {
    this.#deps = deps
    this.#file = file
    this.#report = report
    this.#origin = origin
    this.#warnings = new PermissionWarnings(report)
    this.#permissions = groupBy(file.permissions, ({ user }) => userNameOf(user))
    this.#topicPermissions = groupBy(file.topic_permissions, ({ user }) => userNameOf(user))
    this.#importedRules = deps.managedSecurity.importedRules()
  }

  get createsFirstUser(): boolean {
    return this.#newUsers.size > 0 && this.#deps.users.awaitsFirstUser
  }

  async validate(): Promise<void> {
    const seen = new Set<string>()
    for (const [index, user] of this.#file.users.entries()) {
      await this.#deps.share.enter()
      const name = userNameOf(user.name)
      if (seen.has(name)) this.#report.refuse(['users', index], `the user '${name}' appears twice`)
      seen.add(name)
      const conflict = this.#deps.users.nameConflict(name)
      if (conflict !== undefined) this.#report.refuse(['users', index], conflict)
      if ((await this.#isAnotherUser(name, user)) && !this.#replacePassword(name, user)) {
        this.#report.skip('users', `user '${name}'`, 'another user has this name; its password, tags and permissions are unchanged')
        if (this.#deps.users.get(name)?.source === 'cluster') this.#report.ignoredProtections.push(`the password hash of user '${name}'`)
        else this.#report.ignoredProtections.push(`changing the password of '${name}', a user of the configuration file,`)
      } else {
        this.#addUser(index, name, user)
        this.#addRecord(['users', index], name, this.#origin === 'management' ? this.#deps.permissions.recordOf(name) : undefined)
      }
    }
    await this.#deps.share.each(new Set([...this.#permissions.keys(), ...this.#topicPermissions.keys()]), (name) => {
      if (!seen.has(name)) this.#extendRecord(name)
    })
    this.#warnings.finish()
    if (this.#changedRecords.length > 0) this.#warnOfRules()
  }

  async effects(allowAnonymous: boolean | undefined): Promise<readonly Effect[]> {
    const changed = new Set([...this.#changedRecords.map(({ userName }) => userName), ...this.#changedTags.keys()])
    const existing = [...changed].filter((name) => this.#deps.users.get(name) !== undefined)
    const others = existing.length > 1 ? ` and ${existing.length - 1} more` : ''
    return [
      ...(existing.length > 0 ? widening(`the file changes the permissions or tags of the existing user '${existing[0]}'${others}`) : []),
      ...(allowAnonymous === true && !this.#deps.users.awaitsFirstUser ? widening('anonymous clients may connect') : []),
      ...(this.#changedRecords.length > 0 ? await this.#deps.accessPreviews.setPermissions(this.#changedRecords) : []),
    ]
  }

  /**
   * Stores the permissions before their users, and before the rules that they replace are deleted, so that an interrupted import leaves
   * nobody with too much access. Those rules lose their denials first, so that connected clients keep their access throughout.
   */
  async apply(allowAnonymous: boolean | undefined): Promise<void> {
    const { users, permissions, managedSecurity: managed } = this.#deps
    await inBatches(this.#changedRecords, (record) => permissions.store(record.userName, () => record))
    for (const permission of ['deny', 'allow']) {
      const rules = this.#replacedRules.filter((name) => managed.rules.entries.get(name)?.table['permission'] === permission)
      await inBatches(rules, (name) => managed.rules.remove(name))
    }
    const created = []
    for (const [name, change] of this.#newUsers) created.push({ name, change, credentials: await users.credentialsOf(change) })
    if (allowAnonymous !== undefined || created.length > 0) await users.decideAnonymous(allowAnonymous)
    await inBatches(created, ({ name, credentials, change }) => users.insert(name, credentials, change))
    await inBatches(this.#changedTags, async ([name, tags]) => {
      if (managed.users.entries.has(name)) await users.put(name, { tags })
    })
    for (const [name, change] of this.#changedPasswords) await users.put(name, change)
    await managed.applyNow()
  }

  /** An entry that does not mention a password, as in our own export, stands for whichever user has the name. */
  async #isAnotherUser(name: string, user: Entry<'users'>): Promise<boolean> {
    const { users, managedSecurity, ports } = this.#deps
    if (user.password === undefined && user.password_hash === undefined) return false
    if (users.get(name)?.source === 'file') return true
    const existing = managedSecurity.users.entries.get(name)
    if (existing === undefined || existing.passwordHash === hashOf(user)) return false
    const stored = parseStoredPassword(existing.passwordHash ?? '')
    return !(stored && user.password && (await verifyPassword(ports.hashing, Buffer.from(user.password), stored)))
  }

  /** Returns whether the entry's password will replace that of the stored user. */
  #replacePassword(name: string, user: Entry<'users'>): boolean {
    const isWithdrawn = this.#origin === 'management' && user.password_hash === '' && !user.password
    const passwordHash = isWithdrawn ? NO_PASSWORD : hashOf(user)
    if (this.#origin === 'admin' || this.#deps.users.get(name)?.source !== 'cluster' || !(passwordHash ?? user.password)) return false
    this.#changedPasswords.set(name, passwordHash === undefined ? { password: user.password } : { passwordHash })
    return true
  }

  #addUser(index: number, name: string, user: Entry<'users'>): void {
    const subject = `user '${name}'`
    const tags = [...new Set(splitTags(String(user.tags)))]
    const passwordHash = hashOf(user)
    const existing = this.#deps.users.get(name)
    const reading = readUser({ userName: name, password: 'unused', ...(tags.length > 0 && { tags }) })
    if (reading.kind === 'refused') for (const { text } of reading.problems) this.#report.refuse(['users', index], text)
    if (existing !== undefined) {
      this.#report.counts.users.existing++
      const isChanged = !isSame(existing.tags, tags)
      if (isChanged && existing.source === 'file')
        this.#report.warn(subject, 'its tags are not imported; set them in the configuration file')
      else if (isChanged) this.#changedTags.set(name, tags)
      if (this.#changedTags.has(name) && existing.tags.length > 0) this.#report.warn(subject, `its tags (${existing.tags}) are replaced`)
    } else if (passwordHash !== undefined || user.password) {
      if (passwordHash === undefined && hasReference(user.password ?? ''))
        this.#report.refuse(['users', index, 'password'], REFERENCE_REFUSED)
      this.#newUsers.set(name, passwordHash === undefined ? { password: user.password, tags } : { passwordHash, tags })
      this.#report.counts.users.new++
    } else {
      const reason = user.password_hash ? 'its password hash is not salted SHA-256 or SHA-512' : 'it has no password'
      const lost = tags.length > 0 ? `, but not its tags (${tags})` : ''
      this.#report.skip('users', subject, `${reason}; its permissions are imported, and apply once it can log in${lost}`)
    }
    for (const limit of Object.keys(user.limits)) this.#report.warn(subject, `the limit ${limit} is not imported`)
  }

  /** The file has permissions of a user that it does not describe, so they add to those that the user has. */
  #extendRecord(name: string): void {
    const stored = this.#deps.permissions.recordOf(name)
    const skip = (reason: string): void => {
      this.#report.skipped.add(`user '${name}'`)
      this.#report.warn(`permissions of '${name}'`, `not imported, because ${reason}`)
    }
    if (this.#importedRules.has(name)) skip('the file must list the user to replace the ACL rules of an earlier import')
    else if (stored === undefined && this.#deps.users.get(name) === undefined) skip('the file has no such user')
    else this.#addRecord(['permissions'], name, stored)
  }

  /** As in RabbitMQ, the last entry for a virtual host, or for an exchange in it, replaces earlier ones. */
  #addRecord(path: readonly PropertyKey[], userName: string, base: PermissionRecord | undefined): void {
    const permissions = [...(base?.permissions ?? []), ...(this.#permissions.get(userName) ?? [])]
    const topics = [...(base?.topicPermissions ?? []), ...(this.#topicPermissions.get(userName) ?? [])]
    const record: PermissionRecord = {
      userName,
      permissions: lastOfEach(permissions, ({ vhost }) => vhost).map(({ vhost, configure, write, read }) => ({
        vhost,
        configure,
        write,
        read,
      })),
      topicPermissions: lastOfEach(topics, ({ vhost, exchange }) => JSON.stringify([vhost, exchange])).map(
        ({ vhost, exchange, write, read }) => ({ vhost, exchange, write, read }),
      ),
      isLoopbackOnly: base?.isLoopbackOnly ?? userName === 'guest',
    }
    if (Buffer.byteLength(JSON.stringify(record)) > RECORD_BYTES_MAX)
      this.#report.refuse(path, `the permissions of '${userName}' exceed ${RECORD_BYTES_MAX} bytes`)
    this.#warnings.check(record)
    const stored = this.#deps.permissions.recordOf(userName)
    const rules = this.#importedRules.get(userName) ?? []
    const isChanged = !isSame(stored, record)
    if (isChanged) this.#changedRecords.push(record)
    this.#replacedRules.push(...rules)
    if (rules.length === 0 && this.#deps.users.get(userName) !== undefined)
      for (const { message } of noticesOfGrant(this.#deps, userName)) this.#report.warn('permissions', message)
    if (rules.length > 0) this.#report.warn(`user '${userName}'`, 'the rules of an earlier import are replaced')
    else if (isChanged && stored !== undefined && base === undefined)
      this.#report.warn(`user '${userName}'`, 'its permissions are replaced')
  }

  #warnOfRules(): void {
    const imported = new Set([...this.#importedRules.values()].flat())
    if (this.#deps.config().security.acl.length + this.#deps.managedSecurity.rules.entries.size > imported.size)
      this.#report.warn(
        'existing ACL rules',
        `a deny rule refuses the imported users what their permissions grant, and an allow rule adds to them only with an order below ${PERMISSIONS_ORDER}`,
      )
  }
}

const lastOfEach = <T>(entries: readonly T[], keyOf: (entry: T) => string): readonly T[] => [
  ...new Map(entries.map((entry) => [keyOf(entry), entry])).values(),
]

/** Undefined if the user has no hash that can be verified here. */
function hashOf({ password_hash, hashing_algorithm }: Entry<'users'>): string | undefined {
  const hash = `rabbitmq_${hashing_algorithm?.replace('rabbit_password_hashing_', '') ?? 'sha256'}$${password_hash}`
  return parseStoredPassword(hash) && hash
}

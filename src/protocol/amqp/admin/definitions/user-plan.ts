// SPDX-License-Identifier: Apache-2.0
// Validates the users and permissions of a definitions file, and then stores them as managed users and ACL rules.
import { groupBy } from '#base/collection/group-by'
import { readRule } from '#base/config/security-table'
import { formatStoredPassword, hashWithScrypt, parseStoredPassword, SALT_BYTES, verifyPassword } from '#base/password'
import { userNameOf } from '#base/text/saslprep'
import type { StoredRule } from '#broker'
import { type AdminDeps, knownVhosts } from '../common-admin.ts'
import type { Definitions, Entry } from './file-admin.ts'
import type { ImportReport } from './report.ts'
import { inBatches } from './topology-plan.ts'
import { RULE_KINDS, type RuleDeps, UserRules } from './user-rules.ts'

const RULE_PREFIX = 'rabbitmq-'
/** Before the operator's rules, whose default order is 0, so that a general allow rule adds nothing to a user's permissions. */
const RULE_ORDER = -100
const RULE_BYTES_MAX = 200 * 1024

export class UserPlan {
  readonly #deps: AdminDeps
  readonly #file: Definitions
  readonly #report: ImportReport
  readonly #newUsers = new Map<string, Entry<'users'>>()
  /** By rule name. Undefined removes a rule of an earlier import. */
  readonly #changedRules = new Map<string, StoredRule | undefined>()

  constructor(deps: AdminDeps, file: Definitions, report: ImportReport) {
    this.#deps = deps
    this.#file = file
    this.#report = report
  }

  /** From the first user on, the cluster checks passwords. */
  get createsFirstUser(): boolean {
    const { managedSecurity, config } = this.#deps
    return this.#newUsers.size > 0 && managedSecurity.users.entries.size === 0 && config().security.users.length === 0
  }

  async validate(): Promise<void> {
    const ruleDeps = this.#ruleDeps()
    const permissions = groupBy(this.#file.permissions, ({ user }) => user)
    const topicPermissions = groupBy(this.#file.topic_permissions, ({ user }) => user)
    const configured = new Set(this.#deps.config().security.users.map(({ userName }) => userNameOf(userName)))
    const seen = new Set<string>()
    for (const [index, user] of this.#file.users.entries()) {
      await this.#deps.share.enter()
      const name = userNameOf(user.name)
      if (seen.has(name)) this.#report.refuse(['users', index], `the user '${name}' appears twice`)
      seen.add(name)
      if (configured.has(name) || (await this.#hasOtherPassword(name, user))) {
        this.#report.skip('users', `user '${name}'`, 'another user has this name; its password and rules are unchanged')
        continue
      }
      this.#addUser(name, user)
      const rules = new UserRules(ruleDeps, name)
      // As in RabbitMQ, the last entry for a virtual host replaces earlier ones.
      for (const [vhost, entry] of new Map(permissions.get(user.name)?.map((one) => [one.vhost, one])))
        await rules.grant(entry, topicPermissions.get(user.name)?.filter((one) => one.vhost === vhost) ?? [])
      this.#addRules(index, name, rules)
    }
    for (const name of [...permissions.keys(), ...topicPermissions.keys()].filter((user) => !seen.has(userNameOf(user))))
      this.#report.warn(`permissions of '${name}'`, 'not imported, because the file has no such user')
    this.#warnOfOtherRules()
  }

  /** Stores deny rules, then allow rules, then users, so that an interrupted import leaves nobody with too much access. */
  async apply(allowAnonymous: boolean | undefined): Promise<void> {
    const { hashing, random } = this.#deps.ports
    const managed = this.#deps.managedSecurity
    for (const permission of ['deny', 'allow', undefined]) {
      const rules = [...this.#changedRules].filter(([, rule]) => rule?.table['permission'] === permission)
      await inBatches(rules, ([name, rule]) => (rule === undefined ? managed.rules.remove(name) : managed.rules.put(name, rule)))
    }
    const hashes = new Map<string, string>()
    for (const [name, user] of this.#newUsers)
      hashes.set(
        name,
        hashOf(user) ?? formatStoredPassword(await hashWithScrypt(hashing, Buffer.from(user.password ?? ''), random.bytes(SALT_BYTES))),
      )
    if (allowAnonymous !== undefined) await managed.setAllowAnonymous(allowAnonymous)
    await inBatches(hashes, ([userName, passwordHash]) => managed.users.add(userName, { userName, passwordHash, superuser: false }))
    await managed.applyNow()
  }

  #ruleDeps(): RuleDeps {
    const { share, topology } = this.#deps
    const { queues, exchanges } = this.#file
    const imported = { queue: groupBy(queues, ({ vhost }) => vhost), exchange: groupBy(exchanges, ({ vhost }) => vhost) }
    return {
      share,
      report: this.#report,
      vhosts: knownVhosts(this.#deps),
      *namesIn(type, vhost) {
        for (const { name } of imported[type].get(vhost) ?? []) yield name
        yield* topology.catalog[`${type}s`](vhost).keys()
      },
    }
  }

  async #hasOtherPassword(name: string, user: Entry<'users'>): Promise<boolean> {
    const existing = this.#deps.managedSecurity.users.entries.get(name)
    if (existing === undefined || existing.passwordHash === hashOf(user)) return false
    const stored = parseStoredPassword(existing.passwordHash ?? '')
    return !(stored && user.password && (await verifyPassword(this.#deps.ports.hashing, Buffer.from(user.password), stored)))
  }

  #addUser(name: string, user: Entry<'users'>): void {
    const subject = `user '${name}'`
    if (this.#deps.managedSecurity.users.entries.has(name)) this.#report.counts.users.existing++
    else if (hashOf(user) !== undefined || user.password) {
      this.#newUsers.set(name, user)
      this.#report.counts.users.new++
    } else {
      const reason = user.password_hash ? 'its password hash is not salted SHA-256 or SHA-512' : 'it has no password'
      this.#report.skip('users', subject, `${reason}; its permissions are imported, and apply once it can log in`)
    }
    if (user.tags.length > 0) this.#report.warn(subject, `tags are not imported (${user.tags}); console access needs an operator account`)
    for (const limit of Object.keys(user.limits)) this.#report.warn(subject, `the limit ${limit} is not imported`)
  }

  #addRules(index: number, user: string, rules: UserRules): void {
    // Rule names allow few characters, so the hash keeps those of different users apart.
    const hash = this.#deps.ports.hashing.hash('sha256', Buffer.from(user)).toString('hex', 0, 6)
    const tables = rules.finish()
    for (const [offset, kind] of RULE_KINDS.entries()) {
      const name = `${RULE_PREFIX}${user.replace(/[^\w.-]/g, '_').slice(0, 64)}-${hash}-${kind}`
      const table = tables.get(kind)
      const rule = table && { order: RULE_ORDER + offset, table }
      const stored = this.#deps.managedSecurity.rules.entries.get(name)
      if (JSON.stringify(stored) === JSON.stringify(rule)) continue
      this.#changedRules.set(name, rule)
      if (stored !== undefined) this.#report.warn(`user '${user}'`, 'the rules of an earlier import are replaced')
      if (table !== undefined) this.#checkRule(index, table)
    }
  }

  #checkRule(index: number, table: StoredRule['table']): void {
    const reading = readRule(table)
    if (reading.kind === 'refused') for (const { text } of reading.problems) this.#report.refuse(['users', index], text)
    if (Buffer.byteLength(JSON.stringify(table)) > RULE_BYTES_MAX)
      this.#report.refuse(
        ['users', index],
        `the permissions need a rule of more than ${RULE_BYTES_MAX} bytes; use prefixes such as ^orders\\.`,
      )
  }

  #warnOfOtherRules(): void {
    const { managedSecurity, config } = this.#deps
    const hasOthers =
      config().security.acl.length > 0 || [...managedSecurity.rules.entries.keys()].some((name) => !name.startsWith(RULE_PREFIX))
    if (hasOthers && this.#changedRules.size > 0)
      this.#report.warn('existing ACL rules', `only those with an order below ${RULE_ORDER} apply to the imported users`)
  }
}

/** Undefined if the user has no hash that can be verified here. */
function hashOf({ password_hash, hashing_algorithm }: Entry<'users'>): string | undefined {
  const hash = `rabbitmq_${hashing_algorithm?.replace('rabbit_password_hashing_', '') ?? 'sha256'}$${password_hash}`
  return parseStoredPassword(hash) && hash
}

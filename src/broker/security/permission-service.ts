// SPDX-License-Identifier: Apache-2.0
// Reads and changes RabbitMQ permissions, for the admin API, the management API and imports. A change resolves once it applies to the
// clients of all brokers. Virtual hosts belong to AMQP, so callers check that they exist.
import { Semaphore } from '#base/async/semaphore'
import { readUser } from '#base/config/security-table'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { NamePattern, PATTERN_RULE } from '#base/text/name-pattern'
import { userNameOf } from '#base/text/saslprep'
import { RequestProblem } from '#contract/http/route'
import type { ManagedSecurity } from './managed-security.ts'
import { emptyRecord, type PermissionRecord, type TopicPermission, type VhostPermission } from './permission-record.ts'

const READ_DEADLINE_MS = 10_000

export const RECORD_BYTES_MAX = 200 * 1024
const ATTEMPTS_MAX = 20

export type UserPermission = VhostPermission & { readonly user: string }

/** Replaces or, without `patterns`, removes the permission in a virtual host. */
export const withPermission =
  (vhost: string, patterns: Omit<VhostPermission, 'vhost'> | undefined) =>
  (record: PermissionRecord): PermissionRecord => ({
    ...record,
    permissions: [...record.permissions.filter((one) => one.vhost !== vhost), ...(patterns ? [{ vhost, ...patterns }] : [])],
  })

export const withTopicPermission =
  (permission: TopicPermission) =>
  (record: PermissionRecord): PermissionRecord => ({
    ...record,
    topicPermissions: [...record.topicPermissions.filter(isOtherThan(permission.vhost, permission.exchange)), permission],
  })

export class PermissionService {
  readonly #managed: ManagedSecurity
  /** The changes of one node would only make each other retry. */
  readonly #changes = new Semaphore(1)

  constructor(managed: ManagedSecurity) {
    this.#managed = managed
  }

  /** By user name. */
  get records(): ReadonlyMap<string, PermissionRecord> {
    return this.#managed.permissions.entries
  }

  recordOf(user: string): PermissionRecord | undefined {
    return this.records.get(userNameOf(user))
  }

  list({ vhost, user }: { readonly vhost?: string | undefined; readonly user?: string | undefined } = {}): readonly UserPermission[] {
    const records = user === undefined ? [...this.records.values()] : [this.recordOf(user) ?? emptyRecord(user)]
    return records.flatMap(({ userName, permissions }) =>
      permissions.filter((one) => (vhost ?? one.vhost) === one.vhost).map((one) => ({ user: userName, ...one })),
    )
  }

  get(vhost: string, user: string): UserPermission | undefined {
    return this.list({ vhost, user })[0]
  }

  /** Throws if the user cannot be given these patterns. */
  check(user: string, patterns: Readonly<Record<string, string>>): void {
    checkPatterns(patterns)
    const userName = userNameOf(user)
    const reading = readUser({ userName, password: 'unused' })
    if (reading.kind === 'refused') throw new RequestProblem(reading.problems.map(({ text }) => ({ field: 'user', message: text })))
    // Their last rule denies everything, so a new permission would have no effect.
    const rules = this.#managed.importedRules().get(userName)
    if (rules !== undefined)
      throw new PlatformError(
        ERROR_CODES.conflict,
        `the imported permissions of '${userName}' are stored as ACL rules; import the definitions again to convert them, or delete the rules ${rules.join(', ')}`,
      )
  }

  /** Returns whether the permission is new. Rejects with RequestProblem if a pattern is unsupported. */
  async put(vhost: string, user: string, { configure, write, read }: Omit<VhostPermission, 'vhost'>): Promise<boolean> {
    this.check(user, { configure, write, read })
    const before = await this.#extend(user, withPermission(vhost, { configure, write, read }))
    return before?.permissions.some((one) => one.vhost === vhost) !== true
  }

  /** Returns whether the permission existed. The user stays restricted when its last one is deleted. */
  async delete(vhost: string, user: string): Promise<boolean> {
    const isKept = (one: VhostPermission): boolean => one.vhost !== vhost
    const before = await this.#change(user, (record) => record && { ...record, permissions: record.permissions.filter(isKept) })
    return before?.permissions.every(isKept) === false
  }

  async putTopic(vhost: string, user: string, { exchange, write, read }: Omit<TopicPermission, 'vhost'>): Promise<void> {
    this.check(user, { write, read })
    await this.#extend(user, withTopicPermission({ vhost, exchange, write, read }))
  }

  /** Without `exchange`, deletes all of the user's topic permissions in the virtual host. Returns whether one existed. */
  async deleteTopic(vhost: string, user: string, exchange: string | undefined): Promise<boolean> {
    const isKept = isOtherThan(vhost, exchange)
    const before = await this.#change(user, (record) => record && { ...record, topicPermissions: record.topicPermissions.filter(isKept) })
    return before?.topicPermissions.every(isKept) === false
  }

  /** Deletes all permissions in a virtual host. */
  async deleteVhost(vhost: string): Promise<void> {
    const isKept = (one: { readonly vhost: string }): boolean => one.vhost !== vhost
    // A permission that this node has not seen yet would apply to the next virtual host of that name.
    await this.#managed.permissions.upToDate(READ_DEADLINE_MS)
    for (const { userName, permissions, topicPermissions } of [...this.records.values()]) {
      if (permissions.every(isKept) && topicPermissions.every(isKept)) continue
      await this.store(
        userName,
        (record) =>
          record && {
            ...record,
            permissions: record.permissions.filter(isKept),
            topicPermissions: record.topicPermissions.filter(isKept),
          },
      )
    }
    await this.#managed.applyEverywhere()
  }

  /** Deletes the user's record, so that only the ACL applies to it. Returns whether it had one. */
  async lift(user: string): Promise<boolean> {
    return (await this.#change(user, () => undefined)) !== undefined
  }

  /**
   * Replaces a record by compare-and-set, and returns the previous one. Checks no pattern, and leaves it to the caller to apply the
   * change.
   */
  async store(user: string, change: (record: PermissionRecord | undefined) => PermissionRecord | undefined) {
    const table = this.#managed.permissions
    const userName = userNameOf(user)
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const before = table.entries.get(userName)
      const after = change(before)
      if (Buffer.byteLength(JSON.stringify(after ?? '')) > RECORD_BYTES_MAX)
        throw new PlatformError(ERROR_CODES.tooLarge, `the permissions of one user are limited to ${RECORD_BYTES_MAX} bytes`)
      if (await table.commitIf(new Map([[userName, table.revisionOf(userName)]]), new Map([[userName, after]]))) return before
    }
    throw new PlatformError(ERROR_CODES.conflict, `the permissions of '${userName}' keep being changed by others; try again`)
  }

  async #change(user: string, change: Parameters<PermissionService['store']>[1]): Promise<PermissionRecord | undefined> {
    const before = await this.#changes.run(() => this.store(user, change))
    await this.#managed.applyEverywhere()
    return before
  }

  async #extend(user: string, change: (record: PermissionRecord) => PermissionRecord): Promise<PermissionRecord | undefined> {
    const userName = userNameOf(user)
    return await this.#change(userName, (record) => change(record ?? emptyRecord(userName)))
  }
}

const isOtherThan =
  (vhost: string, exchange: string | undefined) =>
  (one: TopicPermission): boolean =>
    one.vhost !== vhost || one.exchange !== (exchange ?? one.exchange)

function checkPatterns(patterns: Readonly<Record<string, string>>): void {
  const problems = Object.entries(patterns).flatMap(([name, source]) =>
    new NamePattern(source).unsupported.slice(0, 1).map((part) => ({
      field: `body.${name}`,
      message: `'${part.slice(0, 200)}' cannot be evaluated, so the names that it should match would be refused: ${PATTERN_RULE}`,
    })),
  )
  if (problems.length > 0) throw new RequestProblem(problems)
}

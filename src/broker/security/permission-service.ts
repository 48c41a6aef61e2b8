// SPDX-License-Identifier: Apache-2.0
// Reads and changes RabbitMQ permissions, for the admin API, the management API and imports. A change resolves once it applies to the
// clients of all brokers. Virtual hosts belong to AMQP, so callers check that they exist.
import { readUser } from '#base/config/security-table'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { NamePattern, PATTERN_RULE } from '#base/text/name-pattern'
import { userNameOf } from '#base/text/saslprep'
import { RequestProblem } from '#contract/http/route'
import type { Precondition } from '#contract/resource/binding'
import type { ManagedSecurity } from './managed-security.ts'
import { emptyRecord, type PermissionRecord, type TopicPermission, type VhostPermission } from './permission-record.ts'

const READ_DEADLINE_MS = 10_000

export const RECORD_BYTES_MAX = 200 * 1024
const ATTEMPTS_MAX = 20

type Patterns = Readonly<Record<string, string>>

export type UserPermission = VhostPermission & { readonly user: string }

/** Undefined is a user without a record. */
export type RecordEdit = (record: PermissionRecord | undefined, userName: string) => PermissionRecord | undefined

/** Replaces or, without `patterns`, removes the permission in a virtual host. */
export const withPermission =
  (vhost: string, patterns: Omit<VhostPermission, 'vhost'> | undefined): RecordEdit =>
  (current, userName) => {
    const record = current ?? (patterns && emptyRecord(userName))
    const added = patterns ? [{ vhost, ...patterns }] : []
    return record && { ...record, permissions: [...record.permissions.filter((one) => one.vhost !== vhost), ...added] }
  }

/** Like `withPermission`. A removal without `exchange` applies to all exchanges. */
export const withTopicPermission =
  (vhost: string, exchange: string | undefined, patterns: Pick<TopicPermission, 'write' | 'read'> | undefined): RecordEdit =>
  (current, userName) => {
    const record = current ?? (patterns && emptyRecord(userName))
    const isKept = (one: TopicPermission): boolean => one.vhost !== vhost || one.exchange !== (exchange ?? one.exchange)
    const added = patterns && exchange !== undefined ? [{ vhost, exchange, ...patterns }] : []
    return record && { ...record, topicPermissions: [...record.topicPermissions.filter(isKept), ...added] }
  }

export class PermissionService {
  readonly #managed: ManagedSecurity
  /** By user name. Concurrent changes of one record would only make each other retry. */
  readonly #lastWrites = new Map<string, Promise<unknown>>()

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

  /** The record that the cluster has now. */
  async read(user: string): Promise<PermissionRecord | undefined> {
    await this.#managed.permissions.upToDate(READ_DEADLINE_MS)
    return this.recordOf(user)
  }

  /** Validates an edit that stores the `granted` patterns, if any. The returned function writes it, and returns the previous record. */
  plan(user: string, edit: RecordEdit, granted?: Patterns) {
    const userName = granted === undefined ? userNameOf(user) : checkGrant(user, granted)
    // Their last rule denies everything, so a new permission would have no effect.
    const rules = granted && this.#managed.importedRules().get(userName)
    if (rules !== undefined)
      throw new PlatformError(
        ERROR_CODES.conflict,
        `the imported permissions of '${userName}' are stored as ACL rules; import the definitions again to convert them, or delete the rules ${rules.join(', ')}`,
      )
    return (precondition?: Precondition<PermissionRecord>) =>
      this.#afterOthers(userName, () =>
        this.store(userName, (record) => {
          precondition?.(record)
          return edit(record, userName)
        }),
      )
  }

  /** Returns whether the permission is new. Rejects with RequestProblem if a pattern is unsupported. */
  async put(vhost: string, user: string, { configure, write, read }: Omit<VhostPermission, 'vhost'>): Promise<boolean> {
    const before = await this.#change(user, withPermission(vhost, { configure, write, read }), { configure, write, read })
    return before?.permissions.some((one) => one.vhost === vhost) !== true
  }

  /** Returns whether the permission existed. The user stays restricted when its last one is deleted. */
  async delete(vhost: string, user: string): Promise<boolean> {
    const before = await this.#change(user, withPermission(vhost, undefined))
    return before?.permissions.some((one) => one.vhost === vhost) === true
  }

  async putTopic(vhost: string, user: string, { exchange, write, read }: Omit<TopicPermission, 'vhost'>): Promise<void> {
    await this.#change(user, withTopicPermission(vhost, exchange, { write, read }), { write, read })
  }

  /** Without `exchange`, deletes all of the user's topic permissions in the virtual host. */
  async deleteTopic(vhost: string, user: string, exchange: string | undefined): Promise<void> {
    await this.#change(user, withTopicPermission(vhost, exchange, undefined))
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

  async #change(user: string, edit: RecordEdit, granted?: Patterns): Promise<PermissionRecord | undefined> {
    const before = await this.plan(user, edit, granted)()
    await this.#managed.applyEverywhere()
    return before
  }

  async #afterOthers<T>(userName: string, write: () => Promise<T>): Promise<T> {
    const written = (this.#lastWrites.get(userName) ?? Promise.resolve()).then(write, write)
    this.#lastWrites.set(userName, written)
    try {
      return await written
    } finally {
      if (this.#lastWrites.get(userName) === written) this.#lastWrites.delete(userName)
    }
  }
}

/** Returns the name as it is stored. Throws RequestProblem if no user can have it, or a pattern is unsupported. */
export function checkGrant(user: string, patterns: Patterns): string {
  const problems = Object.entries(patterns).flatMap(([name, source]) =>
    new NamePattern(source).unsupported.slice(0, 1).map((part) => ({
      field: `body.${name}`,
      message: `'${part.slice(0, 200)}' cannot be evaluated, so the names that it should match would be refused: ${PATTERN_RULE}`,
    })),
  )
  if (problems.length > 0) throw new RequestProblem(problems)
  const userName = userNameOf(user)
  const reading = readUser({ userName, password: 'unused' })
  if (reading.kind === 'read') return userName
  throw new RequestProblem(reading.problems.map(({ text }) => ({ field: 'body.username', message: text })))
}

// SPDX-License-Identifier: Apache-2.0
// Users, permissions, ACL rules and bans that are managed at runtime. The cluster stores them, and every node watches them and merges them
// with its configuration file.

import { withTimeout } from '#base/async/deadline'
import { SECURITY } from '#base/config/section/security-schema'
import { type RuleRow, readRule } from '#base/config/security-table'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { ClusterTable, ClusterTables, SerialTable, VersionedTable } from '#contract/client/cluster/cluster-table'
import type { StoredSecrets } from '#contract/client/cluster/stored-secrets'
import type { Precondition } from '#contract/resource/binding'
import { ANONYMOUS_OVERRULED, ANONYMOUS_REFUSED, ANONYMOUS_SETTING } from './access-warnings.ts'
import { type AclBinding, readBinding } from './acl-bindings.ts'
import { type Ban, readBan } from './ban-list.ts'
import { importedUserOf, PERMISSIONS_ORDER, type PermissionRecord, readPermissionRecord } from './permission-record.ts'
import { lacksAclDefault, type SecuritySettings } from './security-settings.ts'
import { USER_SECRETS } from './stored-user.ts'
import type { UserEntry } from './user-table.ts'

/** Keys and values as in a table of the configuration file. */
export type StoredTable = Readonly<Record<string, unknown>>

export interface StoredRule {
  /** Rules are evaluated by ascending order, then name, and before the file's rules. */
  readonly order: number
  readonly table: StoredTable
}

/** What the cluster stores about access. */
export interface StoredSecurity {
  readonly users: ReadonlyMap<string, UserEntry>
  readonly permissions: ReadonlyMap<string, PermissionRecord>
  readonly rules: ReadonlyMap<string, StoredRule>
  readonly bindings: ReadonlyMap<string, AclBinding>
  readonly allowsAnonymous: boolean | undefined
  readonly isRefusalPermanent: boolean
  /** Undefined if the rule is unreadable. Parses each table once, so an unchanged rule keeps the identity of its row. */
  readonly rowOf: (table: StoredTable) => RuleRow | undefined
}

export const RULES_TABLE = 'mqtt-rules'

const DEBOUNCE_MS = 50
/** A stream of changes, such as an import, must not postpone a ban or a deletion for as long as it lasts. */
const DELAY_MS_MAX = 1_000
/** Without a leader, a login is refused after this long. */
const USER_READ_MS_MAX = 1_000

export class ManagedSecurity {
  readonly users: ClusterTable<UserEntry>
  readonly permissions: VersionedTable<PermissionRecord>
  readonly bindings: SerialTable<AclBinding>
  readonly rules: ClusterTable<StoredRule> & VersionedTable<StoredRule>
  readonly bans: ClusterTable<Ban>
  /** See `ANONYMOUS_KEY` and `PERMANENT_KEY`. */
  readonly #anonymousSetting: ClusterTable<boolean>
  /** Has an entry once a broker has served clients that log in by signature. */
  readonly #signatureLogins: ClusterTable<boolean>
  #servesSignatureLogins = false
  #importedRules: ReadonlyMap<string, readonly string[]> | undefined
  readonly #ruleRows = new WeakMap<StoredTable, RuleRow>()
  readonly #clock: Clock
  readonly #changed: () => Promise<void>
  readonly #awaitOthers: () => Promise<void>
  #timer: Timer | undefined
  #dueByMs: number | undefined
  #applying: Promise<void> = Promise.resolve()
  #isQueued = false
  /** The changed users that await the next call of `changed`, and those of the running one. */
  #pendingUsers: Set<string> | undefined
  #applyingUsers: Set<string> | undefined

  /** `changed` applies the current state. Calls never overlap. `awaitOthers` passes the access barrier. */
  constructor(tables: ClusterTables, secrets: StoredSecrets, clock: Clock, changed: () => Promise<void>, awaitOthers: () => Promise<void>) {
    this.users = secrets.open(tables, USER_SECRETS)
    this.permissions = tables.versionedTable('rabbitmq-permissions', readPermissionRecord)
    this.bindings = tables.serialTable('kafka-acls', readBinding)
    this.rules = tables.versionedTable(RULES_TABLE, readStoredRule)
    this.bans = tables.table('mqtt-bans', readBan)
    this.#anonymousSetting = tables.table(ANONYMOUS_TABLE, readFlag)
    this.#signatureLogins = tables.table('signature-logins', readFlag)
    this.#clock = clock
    this.#changed = changed
    this.#awaitOthers = awaitOthers
  }

  /** Resolves when the tables have loaded. */
  async start(): Promise<void> {
    const others = [this.permissions, this.bindings, this.bans, this.#anonymousSetting, this.#signatureLogins]
    await Promise.all([
      this.users.watch((names) => this.#onUsersChanged(names)),
      this.rules.watch(() => this.#onRulesChanged()),
      ...others.map((table) => table.watch(this.scheduleApply)),
    ])
  }

  #onUsersChanged(names: readonly string[]): void {
    this.#pendingUsers ??= new Set()
    for (const name of names) this.#pendingUsers.add(name)
    this.scheduleApply()
  }

  #onRulesChanged(): void {
    this.#importedRules = undefined
    this.scheduleApply()
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /** Undefined until an operator sets it. */
  get allowsAnonymous(): boolean | undefined {
    return this.#anonymousSetting.entries.get(ANONYMOUS_KEY)
  }

  /** The decision that the cluster has now. */
  readAllowAnonymous(): Promise<boolean | undefined> {
    return this.#anonymousSetting.read(ANONYMOUS_KEY)
  }

  /** Undefined leaves the decision to the configuration. */
  async setAllowAnonymous(allowed: boolean | undefined, precondition?: Precondition<boolean>): Promise<void> {
    await this.#anonymousSetting.update(ANONYMOUS_KEY, (stored) => {
      precondition?.(stored)
      return allowed
    })
    if (allowed === false) await this.makeRefusalPermanent()
  }

  /** Undefined for a decision that has ended with the last user. */
  get decisionInEffect(): boolean | undefined {
    return this.users.entries.size > 0 || this.refusesAnonymousPermanently ? this.allowsAnonymous : undefined
  }

  /** An allow applies only while the cluster has users. One that is left without them must not return with the next user. */
  get decisionForNewUsers(): boolean | undefined {
    return this.allowsAnonymous === true && this.users.entries.size === 0 ? undefined : this.allowsAnonymous
  }

  /** Call before adding users, with the request's decision about anonymous clients if it has one. */
  async decideForNewUsers(allowAnonymous: boolean | undefined, ofFile: SecuritySettings): Promise<void> {
    if (allowAnonymous === false || (allowAnonymous === true && !ofFile.isAnonymousRefused)) await this.setAllowAnonymous(allowAnonymous)
    else if (this.decisionForNewUsers !== this.allowsAnonymous) await this.#anonymousSetting.remove(ANONYMOUS_KEY)
  }

  /** Replaces a stored allow that the configuration overrules, so that it cannot return later. */
  async reconcileAnonymous({ isAnonymousRefused }: SecuritySettings): Promise<void> {
    if (isAnonymousRefused && this.allowsAnonymous === true) await this.setAllowAnonymous(false)
  }

  get refusesAnonymousPermanently(): boolean {
    return this.allowsAnonymous === false && this.#anonymousSetting.entries.has(PERMANENT_KEY)
  }

  /** Lets a refusal of anonymous clients outlast the users. */
  async makeRefusalPermanent(): Promise<void> {
    if (!this.#anonymousSetting.entries.has(PERMANENT_KEY)) await this.#anonymousSetting.put(PERMANENT_KEY, true)
  }

  /** Whether clients of this cluster may log in by signature. The node that stores a password need not be the one that serves them. */
  get hasSignatureLogins(): boolean {
    return this.#servesSignatureLogins || this.#signatureLogins.entries.size > 0
  }

  async announceSignatureLogins(protocol: string): Promise<void> {
    this.#servesSignatureLogins = true
    if (!this.#signatureLogins.entries.has(protocol)) await this.#signatureLogins.put(protocol, true)
  }

  /** Resolves when all changes so far have been applied on this node. */
  async applyNow(): Promise<void> {
    this.#timer?.cancel()
    this.#apply()
    await this.#applying
  }

  /** Like `applyNow`, but does nothing unless a change is waiting. */
  applyPending(): Promise<void> {
    return this.#dueByMs === undefined ? this.#applying : this.applyNow()
  }

  /** For a change that may withdraw access. Resolves when every broker has applied it or is fenced. Rejects with outcomeUnknown. */
  async applyEverywhere(): Promise<void> {
    await Promise.all([this.applyNow(), this.applyOnOthers()])
  }

  /** Like `applyEverywhere`, but this node applies the change only after its usual delay. */
  applyOnOthers(): Promise<void> {
    return this.#awaitOthers()
  }

  /** Resolves when the leader's entry of this user is applied, or its read has failed. Other users' changes stay scheduled. */
  async catchUpUser(userName: string): Promise<void> {
    const tooSlow = (): PlatformError => new PlatformError(ERROR_CODES.notReady, 'the stored user could not be read in time')
    await withTimeout(this.#clock, USER_READ_MS_MAX, this.users.refresh(userName), tooSlow).catch(ignoreFailure)
    if (this.#pendingUsers?.has(userName)) await this.applyNow()
    else if (this.#applyingUsers?.has(userName)) await this.#applying
  }

  get stored(): StoredSecurity {
    return {
      users: this.users.entries,
      permissions: this.permissions.entries,
      rules: this.rules.entries,
      bindings: this.bindings.entries,
      allowsAnonymous: this.allowsAnonymous,
      isRefusalPermanent: this.#anonymousSetting.entries.has(PERMANENT_KEY),
      rowOf: this.#rowOf,
    }
  }

  readonly #rowOf = (table: StoredTable): RuleRow | undefined => {
    const known = this.#ruleRows.get(table)
    if (known !== undefined) return known
    const reading = readRule(table)
    if (reading.kind === 'refused') return undefined
    this.#ruleRows.set(table, reading.row)
    return reading.row
  }

  /** The names of the stored rules that stand for imported permissions, by user. */
  importedRules(): ReadonlyMap<string, readonly string[]> {
    if (this.#importedRules !== undefined) return this.#importedRules
    const byUser = new Map<string, string[]>()
    for (const [name, { table }] of this.rules.entries) {
      const user = importedUserOf(name, table)
      if (user !== undefined) byUser.set(user, [...(byUser.get(user) ?? []), name])
    }
    this.#importedRules = byUser
    return byUser
  }

  /** Applies the current state soon. */
  readonly scheduleApply = (): void => {
    const nowMs = this.#clock.monotonic()
    this.#dueByMs ??= nowMs + DELAY_MS_MAX
    if (nowMs + DEBOUNCE_MS > this.#dueByMs) return
    this.#timer?.cancel()
    this.#timer = this.#clock.after(DEBOUNCE_MS, () => this.#apply())
  }

  #apply(): void {
    this.#dueByMs = undefined
    if (this.#isQueued) return
    this.#isQueued = true
    this.#applying = this.#applying.then(async () => {
      this.#isQueued = false
      this.#applyingUsers = this.#pendingUsers
      this.#pendingUsers = undefined
      await this.#changed()
      this.#applyingUsers = undefined
    })
  }
}

const ANONYMOUS_TABLE = 'mqtt-anonymous'
/** Whether anonymous clients are allowed while managed users exist. */
const ANONYMOUS_KEY = 'allowed'
/** Set if a refusal also holds without users. Without it, a refusal ends with the last user. */
const PERMANENT_KEY = 'permanent'

/** Says why a runtime override would have no effect. It reads the table, so that nodes of every role can answer. */
export async function obstacleToOverride(
  tables: Pick<ClusterTables, 'readEntry'>,
  path: string,
  text: string,
): Promise<string | undefined> {
  if (path !== ANONYMOUS_SETTING || SECURITY.entries.allowAnonymous.parseText(text) !== true) return undefined
  return (await tables.readEntry(ANONYMOUS_TABLE, ANONYMOUS_KEY)) === false ? ANONYMOUS_REFUSED : undefined
}

/** Throws conflict if the configuration overrules allowing anonymous clients. */
export function requireAllowable({ isAnonymousRefused }: SecuritySettings): void {
  if (isAnonymousRefused) throw new PlatformError(ERROR_CODES.conflict, ANONYMOUS_OVERRULED)
}

export function mergeSecurity(ofFile: SecuritySettings, stored: StoredSecurity): SecuritySettings {
  const settings = combine(ofFile, stored)
  return lacksAclDefault(settings) ? { ...settings, aclDefault: 'deny' } : settings
}

function combine(ofFile: SecuritySettings, stored: StoredSecurity): SecuritySettings {
  const { users, permissions, rules, bindings } = stored
  // A user in the file overrides a stored user of the same name.
  const named = new Set(users.size === 0 ? [] : ofFile.users.map(({ userName }) => userName))
  const ownUsers = [...users.values()].filter(({ userName }) => !named.has(userName))
  const settings = { ...ofFile, ...anonymousAccessOf(ofFile, stored, ownUsers.length > 0) }
  if ([users, permissions, rules, bindings].every(({ size }) => size === 0)) return settings
  const ownRules = orderedRules(stored)
  return {
    ...settings,
    users: [...settings.users, ...ownUsers],
    acl: [...ownRules.map(({ row }) => row), ...settings.acl],
    overridingCount: ownRules.filter(({ order }) => order < PERMISSIONS_ORDER).length,
    permissions: [...permissions.values()],
    bindings: [...bindings.values()],
  }
}

/** Undefined if the configuration decides. */
function anonymousAccessOf(ofFile: SecuritySettings, { allowsAnonymous, isRefusalPermanent }: StoredSecurity, hasUsers: boolean) {
  if (allowsAnonymous === undefined || ofFile.isAnonymousRefused) return undefined
  if (!hasUsers && (allowsAnonymous || !isRefusalPermanent)) return undefined
  return { allowAnonymous: allowsAnonymous, anonymousSetting: `robustmq ctl anonymous ${allowsAnonymous ? 'allow' : 'refuse'}` }
}

/** Names the rule at an index of the effective ACL. */
export function ruleNamesOf(stored: StoredSecurity): (place: number) => string {
  const own = orderedRules(stored)
  return (place) => (place < own.length ? `rule '${own[place]?.name}'` : `[[security.acl]] ${place - own.length + 1}`)
}

export const byEvaluationOrder = ([nameA, a]: readonly [string, StoredRule], [nameB, b]: readonly [string, StoredRule]): number =>
  a.order - b.order || (nameA < nameB ? -1 : 1)

/** The readable rules in evaluation order. */
const orderedRules = ({ rules, rowOf }: StoredSecurity) =>
  [...rules].sort(byEvaluationOrder).flatMap(([name, { order, table }]) => {
    const row = rowOf(table)
    return row === undefined ? [] : { name, order, row }
  })

const readFlag = (value: unknown): boolean | undefined => (typeof value === 'boolean' ? value : undefined)

export function readStoredRule(value: unknown): StoredRule | undefined {
  const { order, table } = value as Partial<StoredRule>
  if (typeof order !== 'number' || table === undefined || readRule(table).kind === 'refused') return undefined
  return { order, table }
}

// SPDX-License-Identifier: Apache-2.0
// Users, rules and bans that are made while nodes run: the cluster keeps them, and every node follows. Those of the configuration file stay in force beside them.
import { readRule, readUser, type UserRow } from '#base/config/security-table'
import type { Clock, Timer } from '#base/port/clock'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import { type Ban, readBan } from './ban-list.ts'
import type { SecuritySettings } from './security.ts'

/** Keys and values as in a table of the configuration file. */
export type StoredTable = Readonly<Record<string, unknown>>

export interface StoredRule {
  /** Rules are looked at in this order, equal ones by name, and before those of the file. */
  readonly order: number
  readonly table: StoredTable
}

/** Changes that come together are put in force together. */
const GATHER_MS = 50

export class ManagedSecurity {
  readonly users: ClusterTable<UserRow>
  readonly rules: ClusterTable<StoredRule>
  readonly bans: ClusterTable<Ban>
  /** Whether clients without a user name are let in while there are users here. */
  readonly #choices: ClusterTable<boolean>
  readonly #clock: Clock
  readonly #changed: () => Promise<void>
  #timer: Timer | undefined
  #applying: Promise<void> = Promise.resolve()

  /** `changed` is called after changes, one call at a time, and puts them in force. */
  constructor(tables: ClusterTables, clock: Clock, changed: () => Promise<void>) {
    this.users = tables.table('mqtt-users', (value) => rowOf(readUser(value as StoredTable)))
    this.rules = tables.table('mqtt-rules', readStoredRule)
    this.bans = tables.table('mqtt-bans', readBan)
    this.#choices = tables.table('mqtt-anonymous', (value) => (typeof value === 'boolean' ? value : undefined))
    this.#clock = clock
    this.#changed = changed
  }

  /** Resolves when what there is can be put in force. */
  async start(): Promise<void> {
    await Promise.all([this.users, this.rules, this.bans, this.#choices].map((table) => table.follow(this.#gather)))
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /** Undefined until somebody has decided. */
  get allowsAnonymous(): boolean | undefined {
    return this.#choices.entries.get(CHOICE)
  }

  decideOnAnonymous(allowed: boolean): Promise<void> {
    return this.#choices.put(CHOICE, allowed)
  }

  /** Resolves when all changes up to now are in force on this node. */
  async inForce(): Promise<void> {
    this.#timer?.cancel()
    this.#apply()
    await this.#applying
  }

  /** What is in force: the file's settings with what the cluster keeps. A user of the file counts more than one of the same name here. */
  mergeInto(settings: SecuritySettings): SecuritySettings {
    const { users, rules } = this
    if (users.entries.size === 0 && rules.entries.size === 0) return settings
    const named = new Set(settings.users.map(({ userName }) => userName))
    const ownUsers = [...users.entries.values()].filter(({ userName }) => !named.has(userName))
    const ownRules = this.#ownRules().map(({ row }) => row)
    return {
      ...settings,
      users: [...settings.users, ...ownUsers],
      acl: [...ownRules, ...settings.acl],
      allowAnonymous: ownUsers.length === 0 ? settings.allowAnonymous : (this.allowsAnonymous ?? settings.allowAnonymous),
    }
  }

  /** Name of a rule by its place in `acl` of what is in force; undefined for one of the file. */
  ruleNameAt(place: number): string | undefined {
    return this.#ownRules()[place]?.name
  }

  /** Those that the cluster keeps, in their order. */
  #ownRules() {
    return [...this.rules.entries]
      .sort(([nameA, a], [nameB, b]) => a.order - b.order || (nameA < nameB ? -1 : 1))
      .flatMap(([name, { table }]) => {
        const row = rowOf(readRule(table))
        return row === undefined ? [] : { name, row }
      })
  }

  readonly #gather = (): void => {
    this.#timer?.cancel()
    this.#timer = this.#clock.after(GATHER_MS, () => this.#apply())
  }

  #apply(): void {
    this.#applying = this.#applying.then(this.#changed)
  }
}

const CHOICE = 'allowed'

const rowOf = <Row>(reading: { readonly kind: 'read'; readonly row: Row } | { readonly kind: 'refused' }): Row | undefined =>
  reading.kind === 'read' ? reading.row : undefined

function readStoredRule(value: unknown): StoredRule | undefined {
  const { order, table } = value as Partial<StoredRule>
  if (typeof order !== 'number' || table === undefined || readRule(table).kind === 'refused') return undefined
  return { order, table }
}

// SPDX-License-Identifier: Apache-2.0
// Validates, previews and stores the changes of connectors. An item has its literal secrets masked, and carries new ones in `secrets`,
// so that an unchanged connector compares equal and no diff shows a secret (D-4641).

import { LoopShare } from '#base/async/loop-share'
import { isSame } from '#base/config/same-value'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { isJsonObject } from '#base/text/json'
import type { Effect } from '#contract/change/effect'
import { listNames } from '#contract/change/name-list'
import type { MirrorGateway } from '#contract/client/kafka-mirror'
import type { QuotaGuard } from '#contract/client/quota-guard'
import { type ItemPlan, type Precondition, StaleItem } from '#contract/resource/binding'
import { CONNECTORS } from '#contract/resource/connectors'
import { sortedTable } from '#contract/resource/fields'
import { pick } from '#contract/resource/item'
import type { ItemOf } from '#contract/resource/resource'
import type { SchemaCatalog } from '#schema'
import { checkConfinement } from '../definition/confinement.ts'
import {
  type ConnectorTable,
  type Definition,
  filtersOf,
  isMirror,
  mirrorSpecOf,
  readDefinition,
  secretsOf,
  writesTable,
} from '../definition/definition.ts'
import { keepSecrets, withoutSecrets } from '../definition/secrets.ts'
import { type ConnectorEntry, maskedKeysOf } from '../run/connector-entries.ts'
import type { Connectors, KnownConnector } from '../run/connectors.ts'
import type { Edit } from '../run/hold/connector-holds.ts'
import { selectionOf } from '../run/hold/filter-change.ts'
import { KAFKA_MIRROR } from '../source/kafka-mirror/mirror-type.ts'
import { settingEffects } from './connector-changes.ts'
import { type PublishAdvice, topicHints } from './rule-hints.ts'

type Item = ItemOf<typeof CONNECTORS>
type Content = Pick<KnownConnector, 'table' | 'isPaused'>

export type NamedConnector = KnownConnector & { readonly name: string }

export interface ConnectorEditorDeps {
  readonly schemas: SchemaCatalog
  readonly quota: QuotaGuard | undefined
  readonly mirrors: () => MirrorGateway
  readonly publishAdviceOf: PublishAdvice
}

const CONNECTORS_MAX = 1000
const LOCAL_TABLE = 'each node has its own directory: after a failover, two of them can have the same batch. On S3, each row appears once'

export const itemOf = ({ name, isPaused, table }: Content & { readonly name: string }): Item => ({
  name,
  isPaused,
  settings: sortedTable(withoutSecrets(table, secretsOf(String(table['type']))), 'type'),
})

export class ConnectorEditor {
  readonly #connectors: Connectors
  readonly #clock: Clock
  readonly #deps: ConnectorEditorDeps

  constructor(connectors: Connectors, clock: Clock, deps: ConnectorEditorDeps) {
    this.#connectors = connectors
    this.#clock = clock
    this.#deps = deps
    deps.quota?.countStored('connectors', () => connectors.known.size)
  }

  /** Leaves out the connectors of the configuration file. */
  all(): readonly NamedConnector[] {
    return [...this.#connectors.known].flatMap(([name, connector]) => (connector.isFileDefined ? [] : { name, ...connector }))
  }

  cached(name: string): NamedConnector | undefined {
    const connector = this.#connectors.known.get(name)
    return connector && { name, ...connector }
  }

  async find(name: string): Promise<NamedConnector | undefined> {
    return this.#connectorOf(name, await this.#connectors.entries.read(name))
  }

  /** The hosts that a tenant may reach are left to `plan`, because the same file may grant them. Rejects with configInvalid. */
  async check(item: Item, current: NamedConnector | undefined, tenant: string | undefined): Promise<Item> {
    rejectIfFileDefined(current)
    const given = givenTableOf(item)
    const table = withStoredSecrets(given, current)
    if (!isSameTable(table, current?.table)) {
      const { secrets } = this.#connectors
      if (tenant !== undefined || secrets.allowedHosts !== undefined) checkConfinement(table, undefined)
      await refuseDefects(await readDefinition(item.name, table, { ...secrets, allowedHosts: undefined }, new LoopShare(this.#clock)))
    }
    // The routes leave `isPaused` out.
    const checked = itemOf({ name: item.name, isPaused: item.isPaused ?? current?.isPaused ?? false, table })
    const isNewSecret = (key: string): boolean => !isSame(table[key], checked.settings[key]) && !isSame(table[key], current?.table[key])
    const keys = Object.keys(table).filter(isNewSecret)
    return { ...checked, ...(keys.length > 0 && { secrets: pick(given, keys) }) }
  }

  /** Rejects with configInvalid, conflict or quotaExceeded. */
  async plan(item: Item, current: NamedConnector | undefined): Promise<Required<ItemPlan<NamedConnector>>> {
    const connectors = this.#connectors
    const { name, isPaused } = item
    rejectIfFileDefined(current)
    if (current === undefined && connectors.known.size >= CONNECTORS_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `there are ${CONNECTORS_MAX} connectors already`)
    const table = withStoredSecrets(givenTableOf(item), current)
    const isEdited = !isSameTable(table, current?.table)
    const definition = await readDefinition(name, table, connectors.secrets, new LoopShare(this.#clock))
    if (isMirror(definition)) this.#deps.mirrors().requireAvailable()
    if (writesTable(definition)) connectors.requireTables()
    // Tools that apply an existing definition again keep working.
    if (isEdited) await refuseDefects(definition, this.#deps.schemas)
    await connectors.checkHosts(table)
    return {
      effects: ({ isDryRun }) => this.#effectsOf(definition, table, current, isDryRun),
      commit: async (precondition) => {
        // Every write restarts the connector.
        if (!isEdited && isPaused === current?.isPaused) precondition(await this.find(name))
        else await this.#store(definition, { table, isPaused }, current, precondition)
      },
    }
  }

  planDeletion(current: NamedConnector): ItemPlan<NamedConnector> {
    const connectors = this.#connectors
    const { name, table } = current
    rejectIfFileDefined(current)
    return {
      effects: () => {
        const stranded = table['type'] === KAFKA_MIRROR.type ? this.#deps.mirrors().readOnlyTopicsOf(name) : []
        if (stranded.length === 0) return connectors.holds.effectsOfDeletion(name, filtersOf(table))
        return [
          { kind: 'notice', message: `these topics stay read-only until the mirror '${name}' is created again: ${listNames(stranded)}` },
        ]
      },
      commit: async (precondition) => {
        await connectors.entries.update(name, (entry) => void precondition(this.#connectorOf(name, entry)))
        await connectors.forget(name)
      },
    }
  }

  /** Replaces the table of a connector. */
  async save(name: string, settings: ConnectorTable): Promise<void> {
    const current = await this.find(name)
    await (await this.plan({ name, settings, isPaused: current?.isPaused ?? false }, current)).commit(() => {})
  }

  async #effectsOf(definition: Definition, table: ConnectorTable, current: NamedConnector | undefined, isDryRun: boolean) {
    const { name } = definition
    const notices = topicHints(definition, [table], this.#deps.publishAdviceOf).map((message): Effect => ({ kind: 'notice', message }))
    if (writesTable(definition) && definition.source === undefined && definition.sink?.writesFiles === true && this.#connectors.failsOver)
      notices.push({ kind: 'notice', message: LOCAL_TABLE })
    // Only a dry run waits for a mirror's source.
    if (isDryRun && isMirror(definition))
      for (const effect of await this.#deps.mirrors().inspect(mirrorSpecOf(definition)))
        notices.push({ ...effect, message: definition.redact(effect.message) })
    if (current === undefined) return notices
    const held = await this.#connectors.holds.effectsOfEdit(name, editOf(current.table, table))
    return [...notices, ...held, ...settingEffects(name, current.table, table)]
  }

  async #store(
    definition: Definition,
    entry: Content,
    current: NamedConnector | undefined,
    precondition: Precondition<NamedConnector>,
  ): Promise<void> {
    const connectors = this.#connectors
    const { name } = definition
    const quota = current === undefined ? this.#deps.quota : undefined
    const reservation = await quota?.reserve('connectors')
    if (quota !== undefined && reservation?.count === 0) throw new PlatformError(ERROR_CODES.quotaExceeded, quota.refuse('connectors'))
    try {
      if (current === undefined) await connectors.begin(definition)
      await connectors.holds.record(name, editOf(current?.table, entry.table))
      await connectors.entries.update(name, (stored) => {
        const found = this.#connectorOf(name, stored)
        precondition(found)
        // The precondition sees no secrets, but the new table may have been given those of `current`.
        if (!isSameTable(found?.table, current?.table)) throw new StaleItem(CONNECTORS, { name })
        return entry
      })
    } catch (error) {
      if (error instanceof StaleItem) await this.#withdrawEdit(name)
      throw error
    } finally {
      reservation?.release()
    }
    await connectors.coverBirths()
    if (current === undefined) await connectors.announce(definition)
  }

  /** An edit is recorded before it is stored. If another writer wins, the record must follow that writer's filters again. */
  async #withdrawEdit(name: string): Promise<void> {
    const { holds } = this.#connectors
    const table = (await this.find(name))?.table
    await (table === undefined ? holds.forget(name) : holds.record(name, editOf(table, table)))
  }

  /** An entry without a table only pauses a connector of the configuration file. */
  #connectorOf(name: string, entry: ConnectorEntry | undefined): NamedConnector | undefined {
    if (entry?.table !== undefined) return { name, ...entry, table: entry.table, isFileDefined: false }
    const known = this.#connectors.known.get(name)
    return known?.isFileDefined === true ? { name, ...known, isPaused: entry?.isPaused === true } : undefined
  }
}

/** Without `schemas`, the one in `decode` need not exist yet. */
export async function refuseDefects({ defects, decode }: Definition, schemas?: SchemaCatalog): Promise<void> {
  const missing = decode === undefined ? undefined : await schemas?.problemWith(decode)
  const problems = missing === undefined ? defects : [...defects, `decode: ${missing}`]
  if (problems.length > 0) throw new PlatformError(ERROR_CODES.configInvalid, problems.join('; '))
}

/** Expands dotted keys: 'headers.accept' = … becomes headers = { accept = … }. The keys are added to those of `base`. */
export function nest(table: ConnectorTable, base: ConnectorTable = {}): ConnectorTable {
  const nested: Record<string, unknown> = { ...base }
  for (const [name, value] of Object.entries(table)) {
    const [first = '', ...rest] = name.split('.')
    if (rest.length === 0) nested[name] = value
    else nested[first] = { ...(nested[first] as object | undefined), [rest.join('.')]: value }
  }
  return nested
}

/** The table after `changes`, in which null removes a key and 'headers.accept' names one member. */
export function withChanges(before: ConnectorTable, changes: ConnectorTable): ConnectorTable {
  const withoutRemoved = (members: ConnectorTable, prefix: string): ConnectorTable =>
    Object.fromEntries(
      Object.entries(members)
        .filter(([key]) => changes[prefix + key] !== null)
        .map(([key, value]) => [key, prefix === '' && isJsonObject(value) ? withoutRemoved(value, `${key}.`) : value]),
    )
  return withoutRemoved(nest(changes, before), '')
}

const givenTableOf = ({ settings, secrets = {} }: Item): ConnectorTable => nest(secrets, nest(settings))

function withStoredSecrets(given: ConnectorTable, current: KnownConnector | undefined): ConnectorTable {
  const table = keepSecrets(given, current?.table ?? {}, secretsOf(String(given['type'])))
  const lost = current?.encrypted === undefined ? [] : maskedKeysOf(table)
  if (lost.length === 0) return table
  throw new PlatformError(ERROR_CODES.configInvalid, `${lost.join(', ')}: the secret cannot be decrypted; enter it again`)
}

/** Only the order of nested members counts, as in `set`. */
const isSameTable = (a: ConnectorTable = {}, b: ConnectorTable = {}): boolean =>
  JSON.stringify(sortedTable(a, 'type')) === JSON.stringify(sortedTable(b, 'type'))

const editOf = (before: ConnectorTable | undefined, after: ConnectorTable): Edit => ({
  origin: 'api',
  before: before === undefined ? { filters: [] } : selectionOf(before),
  after: selectionOf(after),
})

function rejectIfFileDefined(connector: NamedConnector | undefined): void {
  if (connector?.isFileDefined !== true) return
  throw new PlatformError(
    ERROR_CODES.invalid,
    `'${connector.name}' is in the configuration file of the nodes: change it there, and reload them`,
  )
}

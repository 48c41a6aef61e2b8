// SPDX-License-Identifier: Apache-2.0
// Migrates the stored connectors whose progress lacks `hasCurrentDefaults`: first the table, then the flag.
//
// Every write is a compare-and-set that changes nothing else, so runs may overlap or be repeated after a crash, while connectors run on
// other nodes. A row is read before the progress that decides about it. An edit that followed another run's flag is therefore never
// migrated: either the flag is seen, or the compare-and-set fails.
import { keyAfter } from '#base/binary/bytes'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import { isJsonObject } from '#base/text/json'
import type { KvAction, KvClient, KvItem } from '#contract/client/kv-client'
import type { TenantMeta } from '#contract/client/tenant-meta'
import { PROGRESS_PREFIX } from '../run/progress-store.ts'
import { ENTRY_PREFIX, entryOf, HOLD_PREFIX, HOLDS_HEAD, lacksFlag, needsMigration, type Row, rowOf, tableOf } from './stored-rows.ts'
import { changesOf, type TableChange, withChanges } from './table-changes.ts'

interface MigrationOptions {
  /** This machine's zone. */
  readonly timeZone: string
  readonly logger: Logger
}

interface MigrationDeps extends MigrationOptions {
  readonly kv: KvClient
}

const MESSAGES: Readonly<Record<TableChange['cause'], string>> = {
  element:
    'a connector was migrated: ${payload} is the whole message, and ${item} the element of `each`, without quotes if that is a string',
  timeZone: "a connector was migrated: its time_zone is this machine's zone",
  formulas: 'a connector was migrated: it puts an apostrophe before each CSV cell that would start a formula',
}

/** Must resolve before the tenant's connectors start on this node. Rejects only as calls of the store do, and can then be repeated. */
export async function migrateConnectors({ kv }: Pick<TenantMeta, 'kv'>, { timeZone, logger }: MigrationOptions): Promise<void> {
  const deps = { kv, logger, timeZone }
  for (const item of await itemsAt(kv, HOLD_PREFIX)) await migrateHold(deps, item)
  for (const item of await itemsAt(kv, ENTRY_PREFIX)) await migrateEntry(deps, item)
}

async function migrateEntry(deps: MigrationDeps, item: KvItem): Promise<void> {
  const { kv, logger, timeZone } = deps
  const connector = item.key.toString().slice(ENTRY_PREFIX.length)
  // The progress of a file's connector stays without the flag until it runs, so that the file of every node is checked.
  if (tableOf(rowOf(item.value)) === undefined) return
  let changes: readonly TableChange[] = []
  const outcome = await update(deps, item, async (row) => {
    const table = tableOf(row)
    changes = table !== undefined && (await isUnmigrated(kv, connector)) ? await changesOf(table, timeZone) : []
    return table && changes.length > 0 ? { ...row, entry: { ...entryOf(row), table: withChanges(table, changes) } } : undefined
  })
  if (outcome === 'tooLarge') return
  for (const { cause, key, value } of outcome === 'written' ? changes : [])
    logger.log('warn', MESSAGES[cause], {
      connector,
      key,
      ...(value === undefined && { isRemoved: true }),
      ...(cause === 'timeZone' && { timeZone }),
    })
  for (const progress of await progressOf(kv, connector))
    await update(deps, progress, async (row) => (lacksFlag(row) ? { ...row, hasCurrentDefaults: true } : undefined))
}

/** A hold has the whole table of a file's connector, which an undo of its removal prints. Other undos restore only filters. */
async function migrateHold(deps: MigrationDeps, item: KvItem): Promise<void> {
  const migrated = async (selection: unknown): Promise<unknown> => {
    if (!isJsonObject(selection) || !isJsonObject(selection['settings'])) return selection
    return { ...selection, settings: withChanges(selection['settings'], await changesOf(selection['settings'], deps.timeZone)) }
  }
  const change = async (row: Row): Promise<Row | undefined> => {
    const entry = entryOf(row)
    if (entry === undefined || !Array.isArray(entry['changes'])) return undefined
    const changes: unknown[] = []
    for (const held of entry['changes']) changes.push(isJsonObject(held) ? { ...held, before: await migrated(held['before']) } : held)
    const after = { ...entry, current: await migrated(entry['current']), changes }
    return JSON.stringify(after) !== JSON.stringify(entry) && (await isUnmigrated(deps.kv, connector))
      ? { ...row, entry: after }
      : undefined
  }
  const connector = item.key.toString().slice(HOLD_PREFIX.length)
  const head: KvAction = { kind: 'put', key: Buffer.from(HOLDS_HEAD), value: Buffer.alloc(0) }
  if ((await update(deps, item, change, [head])) === 'written')
    deps.logger.log('info', "the stored copy of a file's connector was migrated", { connector })
}

/** A compare-and-set loop. It ends without a write when `change` gives undefined, or the row is deleted or unreadable. */
async function update(
  { kv, logger }: MigrationDeps,
  first: KvItem,
  change: (row: Row) => Promise<Row | undefined>,
  alongside: readonly KvAction[] = [],
): Promise<'written' | 'unchanged' | 'tooLarge'> {
  const { key } = first
  for (let item: KvItem | undefined = first; item !== undefined; item = (await kv.get(key)).item) {
    const row = rowOf(item.value)
    const changed = row && (await change(row))
    if (changed === undefined) break
    try {
      const { succeeded } = await kv.transaction({
        compares: [{ kind: 'revision', key, revision: item.modRevision }],
        success: [...alongside, { kind: 'put', key, value: Buffer.from(JSON.stringify(changed)) }],
        failure: [],
      })
      if (succeeded) return 'written'
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.tooLarge)) throw error
      logger.log('error', 'a connector is too large to be migrated: shorten it, and set its time_zone', { key: key.toString() })
      return 'tooLarge'
    }
  }
  return 'unchanged'
}

async function isUnmigrated(kv: KvClient, name: string): Promise<boolean> {
  return needsMigration(name, new Map((await progressOf(kv, name)).map(({ key, value }) => [key.toString(), value])))
}

async function progressOf(kv: KvClient, name: string): Promise<readonly KvItem[]> {
  const { item } = await kv.get(Buffer.from(PROGRESS_PREFIX + name))
  return [...(item === undefined ? [] : [item]), ...(await itemsAt(kv, `${PROGRESS_PREFIX}${name}/`))]
}

/** `prefix` ends with '/', which '0' follows. */
async function itemsAt(kv: KvClient, prefix: string): Promise<readonly KvItem[]> {
  const lt = Buffer.from(`${prefix.slice(0, -1)}0`)
  const found: KvItem[] = []
  for (let gte: Buffer = Buffer.from(prefix); ; ) {
    const { items, more } = await kv.range({ gte, lt })
    found.push(...items)
    const last = items.at(-1)
    if (!more || last === undefined) return found
    gte = keyAfter(last.key)
  }
}

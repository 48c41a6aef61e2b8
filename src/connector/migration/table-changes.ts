// SPDX-License-Identifier: Apache-2.0
// The settings that a connector needs if its progress lacks `hasCurrentDefaults`. In such a connector, `${payload}` means the element of
// `each`, and timestamp() means the machine's zone. A member such as `${payload.site}` is one of the whole message in every connector.
import { ignoreFailure } from '#base/error'
import { isJsonObject } from '#base/text/json'
import { compileExpression } from '#search'
import { type ConnectorTable, expressionsIn } from '../definition/definition.ts'
import { CSV_TYPE } from '../sink/http/request-body.ts'
import { sinkTypeOf } from '../sink/sink-types.ts'

export interface TableChange {
  readonly cause: 'element' | 'timeZone' | 'formulas'
  readonly key: string
  /** Undefined removes the key. */
  readonly value: unknown
}

/** The keys of each sink that hold templates, besides `key`. In any other string, such as a password, `${payload}` is plain text. */
const TEMPLATE_KEYS: ReadonlyMap<unknown, readonly string[]> = new Map([
  ['elasticsearch', ['index']],
  ['http', ['url', 'headers', 'body']],
  ['influxdb', ['measurement', 'tags', 'fields', 'time']],
  ['kafka', ['topic', 'payload', 'headers']],
  ['mqtt', ['topic', 'payload']],
  ['mysql', ['sql']],
  ['postgresql', ['sql']],
  ['rabbitmq', ['routing_key']],
  ['redis', ['stream', 'command']],
  ['republish', ['topic', 'payload', 'properties']],
])

const PAYLOAD = /\$\{\s*payload\s*\}/g
const ITEM = '${item}'

/** Empty for a table that has them all, so applying the changes is idempotent. `table` need not be valid. */
export async function changesOf(table: ConnectorTable, timeZone: string): Promise<readonly TableChange[]> {
  const changes = elementChanges(table)
  if (await lacksTimeZone(table)) changes.push({ cause: 'timeZone', key: 'time_zone', value: timeZone })
  // The default is the same, but a node of 0.4.0 applies it only while the progress has the flag, which a running owner may overwrite.
  if (table['escape_formulas'] === undefined && sendsCsv(table)) changes.push({ cause: 'formulas', key: 'escape_formulas', value: true })
  return changes
}

export function withChanges(table: ConnectorTable, changes: readonly TableChange[]): ConnectorTable {
  const changed = { ...table, ...Object.fromEntries(changes.map(({ key, value }) => [key, value])) }
  return Object.fromEntries(Object.entries(changed).filter(([, value]) => value !== undefined))
}

/** With `payload_type`, `${payload}` is the whole message in every connector. */
function elementChanges(table: ConnectorTable): TableChange[] {
  const { type, each, payload_type: payloadType } = table
  if (each === undefined || payloadType !== undefined || typeof type !== 'string' || sinkTypeOf(type) === undefined) return []
  return ['key', ...(TEMPLATE_KEYS.get(type) ?? [])].flatMap((key): TableChange[] => {
    const value = withItem(table[key])
    if (JSON.stringify(value) === JSON.stringify(table[key])) return []
    // The default payload is the element as JSON, whereas `${item}` alone would drop the quotes of a string.
    if (key === 'payload' && value === ITEM) return [{ cause: 'element', key, value: undefined }]
    // A body of only `${payload}` is sent without the whitespace around it.
    const isSoleBody = key === 'body' && typeof value === 'string' && value.trim() === ITEM
    return [{ cause: 'element', key, value: isSoleBody ? ITEM : value }]
  })
}

function withItem(value: unknown): unknown {
  if (typeof value === 'string') return value.replace(PAYLOAD, () => ITEM)
  if (Array.isArray(value)) return value.map(withItem)
  return isJsonObject(value) ? Object.fromEntries(Object.entries(value).map(([name, member]) => [name, withItem(member)])) : value
}

/** An expression that does not compile counts if it calls timestamp() at all, so that it has its zone once it is corrected. */
async function lacksTimeZone(table: ConnectorTable): Promise<boolean> {
  if (table['time_zone'] !== undefined) return false
  for (const text of expressionsIn(table).filter((text) => /\btimestamp\s*\(/.test(text))) {
    const expression = await compileExpression(text, { hasItem: true, hasAuthor: true }).catch(ignoreFailure)
    if (expression?.mayReadLocalTime !== false) return true
  }
  return false
}

/** Of two spellings of a header's name, the later one is sent. */
function sendsCsv({ type, body, headers }: ConnectorTable): boolean {
  if (type !== 'http' || body === undefined || !isJsonObject(headers)) return false
  const [, contentType] = Object.entries(headers).findLast(([name]) => name.toLowerCase() === 'content-type') ?? []
  return typeof contentType === 'string' && CSV_TYPE.test(contentType)
}

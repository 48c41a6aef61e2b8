// SPDX-License-Identifier: Apache-2.0
// Parses a connector's table of settings, from the configuration file or the API, into a runnable definition.

import * as z from 'zod'
import type { LoopShare } from '#base/async/loop-share'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Redact } from '#base/secret/redaction'
import { isValidFilter } from '#base/topic-filter'
import { AUDIT_FILTER } from '#contract/client/audit'
import type { MirrorSpec } from '#contract/client/kafka-mirror'
import { PLAIN_MESSAGES } from '#contract/http/issue-message'
import { isUnparsed, PAYLOAD_TYPES } from '#contract/record/payload'
import { isTimeZone } from '#search'
import { MQTT_BRIDGE } from '../bridge/bridge-type.ts'
import { TopicRoutes } from '../bridge/topic-routes.ts'
import { LINK } from '../link/link-type.ts'
import { filtersIn } from '../link/routes.ts'
import { serverNameDefects } from '../sink/server.ts'
import { DURATION } from '../sink/setting.ts'
import type { SinkType } from '../sink/sink.ts'
import { SINK_TYPES, sinkTypeOf } from '../sink/sink-types.ts'
import { journalDefects } from '../sink/table-journal.ts'
import { hasAuthorPlaceholder, hasPayloadPlaceholder, parseTemplate, TEMPLATE, type Template } from '../sink/template.ts'
import type { MirrorType, SourceType } from '../source/source.ts'
import { SOURCE_TYPES, sourceTypeOf } from '../source/source-types.ts'
import { checkConfinement } from './confinement.ts'
import { compileExpressions, type Expressions, readsAuthor } from './expressions.ts'
import { roleRefusal } from './role-grant.ts'
import { resolveTable, type SecretStores, stringsIn } from './secrets.ts'
import { formatSettingError, settingErrorsIn } from './setting-error.ts'
import { templateDefects } from './template-defects.ts'
import { toleratingDeletions } from './transform.ts'

export type ConnectorTable = Readonly<Record<string, unknown>>

/** Has the connects and disconnects of MQTT clients while a sink's filter names it. */
export const CONNECTIONS_TOPIC = '$SYS/connections'

const FILTER = z.string().refine(isValidFilter, 'expected a topic filter: "+" and "#" alone in their level, "#" in the last')

/** Memory for one batch. */
const BATCH_BYTES = 1024 * 1024
/** With a larger `batch_records`, a batch gets this much for each record. */
const RECORD_BYTES = 640

const EXPRESSION = z.string().max(10_000).meta({ 'x-multiline': true })

/** Keys of connectors of all types. */
const COMMON_SCHEMA = z.strictObject({
  type: z.string().describe('The sink or source type.'),
  filter: z
    .union([FILTER, z.array(FILTER).min(1).max(100)])
    .meta({ title: 'Topics', examples: ['plant/#'] })
    .describe('Which topics: a topic filter, or a list of them. "$audit" exports the audit log.'),
  payload_type: z
    .enum(PAYLOAD_TYPES)
    .optional()
    .describe('How payloads are read. Any other payload is then a dead letter. By default, each is the first of these that fits.'),
  where: EXPRESSION.meta({ title: 'Condition' })
    .optional()
    .describe('Only messages for which this CEL expression is true: payload.temp > 30.'),
  set: z
    .record(z.string().regex(/^\w{1,64}$/, 'expected a name of letters, digits and "_"'), EXPRESSION)
    .optional()
    .describe('Values that CEL expressions compute, for ${fields.NAME}: { fahrenheit = "payload.temp * 1.8 + 32" }.'),
  time_zone: z
    .string()
    .refine(isTimeZone, 'expected a name such as "Europe/Berlin", or an offset such as "+01:00"')
    .optional()
    .describe('The zone in which timestamp() reads times without an offset. By default they are errors.'),
})

const SOURCE_SCHEMA = z.strictObject({
  ...COMMON_SCHEMA.shape,
  filter: COMMON_SCHEMA.shape.filter.default('#').describe('Remote topics: a topic filter, or a list of them. By default all.'),
})

const UNFILTERED_SCHEMA = COMMON_SCHEMA.omit({ filter: true })

const SINK_SCHEMA = z.strictObject({
  ...COMMON_SCHEMA.shape,
  decode: z
    .string()
    .min(1)
    .max(600)
    .optional()
    .describe(
      'Decode "cbor" or "sparkplug", or Avro or Protobuf with a schema: "reading", its version "reading:3", its Protobuf message "reading#Alarm", or "auto" for the id in the payload or the topic\'s schema.',
    ),
  each: EXPRESSION.optional().describe(
    'One output for each element of this list, which `where`, `set` and templates see as item: payload.samples.',
  ),
  key: TEMPLATE.optional().describe(
    'Messages with the same key are forwarded in order. Defaults to the topic; republish and mqtt keep the stored order.',
  ),
  start: z
    .enum(['latest', 'earliest'])
    .default('latest')
    .meta({ title: 'Start from' })
    .describe('Where a new connector begins: with what is published from now on, or with all that is stored.'),
  store_qos0: z.boolean().default(true).describe('Store QoS 0 messages for the connector. Otherwise they are not forwarded.'),
  rate: z.number().positive().max(1_000_000).optional().describe('Maximum messages per second.'),
  batch_records: z.number().int().min(1).max(10_000).optional().describe('Maximum messages per write.'),
  batch_time: DURATION.optional().describe('How long a partial batch waits for more messages, such as "1s".'),
})

interface CommonDefinition extends Expressions {
  readonly name: string
  readonly settings: unknown
  /** Removes the connector's secrets from an error text. */
  readonly redact: Redact
  /** Settings that parse but can never work, each as 'key: reason'. Refused for a new connector; an existing one runs and raises an alarm. */
  readonly defects: readonly string[]
  /** Local topic filters for a sink, remote ones for a source. */
  readonly filters: readonly string[]
  /** Which schema decodes the payloads. */
  readonly decode: string | undefined
  /** With `each`: a template inserts the whole message in every output. */
  readonly repeatsMessage?: boolean
  /** Set for a bridge or link, whose `filters` are the local ones. */
  readonly remoteFilters?: readonly string[]
}

export interface SourceDefinition extends CommonDefinition {
  readonly source: SourceType
}

export interface MirrorDefinition extends CommonDefinition {
  readonly source: MirrorType
}

export interface SinkDefinition extends CommonDefinition {
  readonly source?: undefined
  readonly sink: SinkType
  readonly writesTable?: boolean
  /** The ordering key; undefined orders by topic. */
  readonly key: Template | undefined
  readonly start: 'latest' | 'earliest'
  /** Infinity for no limit. */
  readonly rate: number
  readonly batch: { readonly records: number; readonly bytes: number; readonly waitMs: number }
}

/** A bridge or link: both directions share one connection. */
export interface BridgeDefinition extends Omit<SinkDefinition, 'sink'> {
  readonly sink?: undefined
  readonly twoWay: TwoWayType
}

export type Definition = SinkDefinition | SourceDefinition | MirrorDefinition | BridgeDefinition

export const isMirror = (definition: Definition): definition is MirrorDefinition =>
  definition.source !== undefined && 'specOf' in definition.source

export const writesTable = (definition: Definition): boolean => definition.source === undefined && definition.writesTable === true

export const mirrorSpecOf = ({ source, settings, name }: MirrorDefinition): MirrorSpec => source.specOf(settings, name)

type TwoWayType = Omit<SinkType, 'open' | 'batch'>

export const TWO_WAY_TYPES: readonly TwoWayType[] = Object.freeze([MQTT_BRIDGE, LINK])

export const twoWayTypeOf = (type: unknown): TwoWayType | undefined => TWO_WAY_TYPES.find((known) => known.type === type)

/** The settings of a type whose values are masked. */
export const secretsOf = (type: string): readonly string[] => (sinkTypeOf(type) ?? sourceTypeOf(type) ?? twoWayTypeOf(type))?.secrets ?? []

/** The valid values of `type`, for error messages. */
export const TYPES = [...SINK_TYPES, ...SOURCE_TYPES, ...TWO_WAY_TYPES].map(({ type }) => type).join(', ')

/** The connectors of the configuration file, with the list and row that define each. */
export const fileConnectors = ({ connector, link }: Pick<Config, 'connector' | 'link'>) => [
  ...connector.map(({ name, settings }, index) => ({ list: 'connector' as const, index, name, table: settings })),
  ...link.map(({ name, settings }, index) => ({ list: 'link' as const, index, name, table: { ...settings, type: LINK.type } })),
]

export const expressionsIn = ({ each, where, set }: ConnectorTable): readonly string[] => stringsIn({ each, where, set })

/** All keys that a connector of the type has; undefined when there is no such type. */
export function schemaOf({ type }: ConnectorTable): z.ZodObject | undefined {
  if (typeof type !== 'string') return undefined
  const [sink, source] = [sinkTypeOf(type), sourceTypeOf(type)]
  const verbatim = source !== undefined && 'specOf' in source ? source : twoWayTypeOf(type)
  if (verbatim !== undefined) return z.strictObject({ type: COMMON_SCHEMA.shape.type, ...verbatim.schema.shape })
  const own = (source ?? sink)?.schema
  const common = source === undefined ? SINK_SCHEMA : source.hasNoFilter === true ? UNFILTERED_SCHEMA : SOURCE_SCHEMA
  const crossKeyChecks = (own?.def.checks ?? []) as z.core.$ZodCheck<unknown>[]
  return own && z.strictObject({ ...common.shape, ...own.shape }).check(...crossKeyChecks)
}

/** Rejects with configInvalid, listing every error. With `share`, compilation yields to the event loop between expressions. */
export async function readDefinition(name: string, table: ConnectorTable, places: SecretStores, share?: LoopShare): Promise<Definition> {
  const type = String(table['type'])
  const [sink, source, schema] = [sinkTypeOf(type), sourceTypeOf(type), schemaOf(table)]
  const kind = source ?? sink ?? twoWayTypeOf(type)
  if (schema === undefined || kind === undefined) throw new PlatformError(ERROR_CODES.configInvalid, `type: expected one of ${TYPES}`)
  if (places.allowedHosts !== undefined) checkConfinement(table, places.allowedHosts())
  const { resolved, redact } = await resolveTable(table, kind.secrets, places)
  const { success, data, error } = schema.safeParse(resolved, PLAIN_MESSAGES)
  if (!success)
    throw new PlatformError(ERROR_CODES.configInvalid, redact(settingErrorsIn(error, schema, resolved).map(formatSettingError).join('; ')))
  const refusal = roleRefusal(data, places.environment)
  if (refusal !== undefined) throw new PlatformError(ERROR_CODES.configInvalid, redact(refusal))
  const own = kind.schema.shape
  const settings = Object.fromEntries(Object.entries(data).filter(([key]) => Object.hasOwn(own, key)))
  const {
    filter = [],
    decode,
    each,
    where,
    set = {},
    time_zone: timeZone,
    payload_type: payloadType,
  } = data as Partial<z.output<typeof SINK_SCHEMA>>
  if (decode !== undefined && isUnparsed(payloadType))
    throw new PlatformError(ERROR_CODES.configInvalid, 'payload_type: expected "json", because decode gives JSON')
  const compiled = await compileExpressions({ each, where, set, timeZone, payloadType }, share).catch((cause: unknown) => {
    throw isPlatformError(cause) ? new PlatformError(cause.code, redact(cause.message)) : cause
  })
  const defects = [
    ...compiled.defects,
    ...serverNameDefects(resolved),
    ...templateDefects(data, { fieldNames: Object.keys(set), hasItem: each !== undefined, payloadType }),
  ]
  if (source !== undefined && (stringsIn(table).some(hasAuthorPlaceholder) || readsAuthor(compiled)))
    defects.push('${clientid} and ${username} are only available in sinks')
  const repeatsMessage = each !== undefined && stringsIn(table).some(hasPayloadPlaceholder)
  const common = { ...compiled, name, filters: [filter].flat(), decode, repeatsMessage, settings, redact, defects }
  const definition =
    sink !== undefined
      ? sinkDefinition(common, sink, data as z.output<typeof SINK_SCHEMA>)
      : source !== undefined
        ? ({ ...common, source } as SourceDefinition | MirrorDefinition)
        : bridgeDefinition(common, table)
  const ofType = [...(kind.defects?.(settings, definition.filters) ?? []), ...(writesTable(definition) ? journalDefects(table) : [])]
  return { ...definition, defects: [...definition.defects, ...ofType].map((defect) => redact(defect)) }
}

function sinkDefinition(common: CommonDefinition, sink: SinkType, data: z.output<typeof SINK_SCHEMA>): SinkDefinition {
  const size = sink.batch(common.settings)
  const isTable = sink.writesTable?.(common.settings) === true
  const rate = data.rate ?? Number.POSITIVE_INFINITY
  const waitMs = size.records === 1 ? 0 : (data.batch_time ?? size.waitMs)
  // A default batch must not exceed the rate in one burst.
  const recordsDefault = Math.min(size.records, Math.ceil(rate * Math.max(1, waitMs / 1000)))
  return {
    ...common,
    defects: [
      ...common.defects,
      ...filterDefects(common.filters),
      ...(size.records === 1 ? unbatchedDefects(data) : []),
      ...(isTable && data.key !== undefined ? ['key: has no effect, because a table has no order'] : []),
    ],
    compute: sink.forwardsDeletions?.(common.settings) === true ? toleratingDeletions(common.compute) : common.compute,
    sink,
    writesTable: isTable,
    key: data.key,
    start: data.start,
    rate,
    batch: {
      records: size.records === 1 ? 1 : (data.batch_records ?? recordsDefault),
      bytes: isTable ? Number.POSITIVE_INFINITY : Math.max(BATCH_BYTES, (data.batch_records ?? 0) * RECORD_BYTES),
      waitMs,
    },
  }
}

function bridgeDefinition(common: CommonDefinition, table: ConnectorTable): BridgeDefinition {
  const isLink = table['type'] === LINK.type
  // One key keeps the order across topics.
  const key = parseTemplate('')
  return {
    ...common,
    twoWay: isLink ? LINK : MQTT_BRIDGE,
    filters: filtersOf(table),
    remoteFilters: remoteFiltersOf(table),
    key,
    start: 'latest',
    rate: Number.POSITIVE_INFINITY,
    batch: { ...MQTT_BRIDGE.batch(), bytes: BATCH_BYTES },
  }
}

function unbatchedDefects({ batch_records = 1, batch_time = 0 }: z.output<typeof SINK_SCHEMA>): readonly string[] {
  return [...(batch_records > 1 ? ['batch_records'] : []), ...(batch_time > 0 ? ['batch_time'] : [])].map(
    (key) => `${key}: has no effect, because these settings send one message per request (HTTP batches need array = true)`,
  )
}

/** Filters that no stored message can match. Below $SYS, only connection events and the states of bridges are stored. */
function filterDefects(filters: readonly string[]): readonly string[] {
  return filters.flatMap((filter) => {
    if (filter === AUDIT_FILTER && filters.length > 1)
      return `filter: ${AUDIT_FILTER} cannot be combined with topics: use a connector of its own`
    if (filter.startsWith(`${AUDIT_FILTER}/`))
      return `filter: ${filter} matches no audit entry: use the filter ${AUDIT_FILTER} to export the audit log`
    if (filter === CONNECTIONS_TOPIC) return []
    if (/^\$(?:SYS\/)?events\/client[_/](?:dis)?connected$/.test(filter))
      return `filter: ${filter} is not stored by the broker: use ${CONNECTIONS_TOPIC}, which has connects and disconnects in order`
    if (/^\$events\/(?:client|session|message|delivery)[_/]/.test(filter))
      return `filter: ${filter} is an event topic of EMQX, to which this broker does not publish`
    if (/^\$SYS(?:$|\/(?!broker\/connection\/))/.test(filter))
      return `filter: ${filter} is not stored, so a connector cannot read it: subscribe to events and statistics with an MQTT client`
    if (/^\$(?:share|exclusive|delayed)\//.test(filter))
      return `filter: ${filter} has a prefix that is not part of the topic: leave the prefix out`
    return []
  })
}

/** The local topic filters of a validated table. A source has none. */
export function filtersOf({ type, filter, topics, up }: ConnectorTable): readonly string[] {
  if (type === LINK.type) return filtersIn(up)
  if (type === MQTT_BRIDGE.type) return TopicRoutes.of(topics).localFilters
  return sourceTypeOf(String(type)) === undefined ? ([filter].flat() as readonly string[]) : []
}

/** The filters of a validated table for which another broker keeps a backlog. */
export function remoteFiltersOf({ type, filter = '#', topics, down }: ConnectorTable): readonly string[] {
  if (type === LINK.type) return filtersIn(down)
  if (type === MQTT_BRIDGE.type) return TopicRoutes.of(topics).remoteFilters
  return type === 'mqtt-source' ? ([filter].flat() as readonly string[]) : []
}

/** Whether the connector is a sink that reads the audit log instead of topics. */
export const exportsAudit = (table: ConnectorTable): boolean =>
  sinkTypeOf(String(table['type'])) !== undefined && isAuditFilter(filtersOf(table))

export const isAuditFilter = (filters: readonly string[]): boolean => filters.length === 1 && filters[0] === AUDIT_FILTER

/** Reads the unparsed table, because every broker must know the answer, even one that lacks the connector's secrets. */
export const needsAuthor = (table: ConnectorTable): boolean =>
  stringsIn(table).some(hasAuthorPlaceholder) || expressionsIn(table).some((text) => /(?<![\w."'])(?:clientid|username)\b/.test(text))

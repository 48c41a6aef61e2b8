// SPDX-License-Identifier: Apache-2.0
// Dry runs of a connector: on a sample, or on the newest stored messages. Nothing is sent or published.

import type { LoopShare } from '#base/async/loop-share'
import { Slicer } from '#base/async/slicer'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { matches } from '#base/topic-filter'
import { stringifyValue } from '#base/value/json'
import { isValueObject, type Value } from '#base/value/value'
import type { FoundMessage } from '#contract/client/search-client'
import { jsonOf } from '#contract/record/payload'
import type { RecordAuthor } from '#contract/record/record-author'
import type { SchemaCatalog } from '#schema'
import type { Searches } from '#search'
import { type Definition, isMirror, writesTable } from '../definition/definition.ts'
import { decodeRecord, outputsOf, schemasOf, viewOf } from '../definition/transform.ts'
import { RecordError } from '../sink/record-error.ts'
import type { SinkRecord } from '../sink/sink.ts'
import type { RecordSchemas } from '../sink/table-journal.ts'
import { isDeletion } from '../sink/template-bytes.ts'
import { guessHint } from './rule-hints.ts'

/** The outputs that are shown for one message, and the characters of its payload. */
const OUTPUTS_SHOWN_MAX = 20
const INPUT_SHOWN_MAX = 2048
/** No further outputs are shown once those of a preview have this size. */
const SHOWN_BYTES_MAX = 1024 * 1024
const PAYLOAD_BYTES_MAX = 1024 * 1024
const ALL_STORED = Object.freeze({ fromMs: 0, toMs: Number.POSITIVE_INFINITY, fromOffset: 0, isNewestFirst: true })

export interface PreviewDeps {
  readonly schemas: SchemaCatalog
  readonly searches: Pick<Searches, 'find' | 'definitionsAt'>
  readonly share: LoopShare
  /** Stands in for every publisher: messages are stored with theirs only once a connector needs it. */
  readonly author: RecordAuthor
  readonly warn: (hint: string) => void
}

export interface PreviewedMessage {
  readonly topic: string
  readonly timeMs: number
  /** The beginning of the payload, after `decode`. */
  readonly input: string
  readonly outcome: 'matched' | 'filtered' | 'failed'
  readonly outputCount: number
  readonly outputs: readonly unknown[]
  readonly reason?: string
}

type Sample = Pick<SinkRecord, 'topic' | 'payload' | 'timeMs'> & Partial<SinkRecord>

/** What the sink would be sent for each output. Throws a RecordError if the message would become a dead letter. */
export async function previewSample(definition: Definition, sample: Sample, deps: PreviewDeps): Promise<readonly unknown[]> {
  const { filters } = definition
  if (isMirror(definition)) throw noPreview()
  if (filters.length > 0 && !filters.some((filter) => matches(filter, sample.topic))) return []
  const record = recordOf(definition, sample, deps)
  return await resultsOf(definition, record, await decodedOf(definition, record, deps), deps)
}

/** The newest first. */
export async function previewStored(definition: Definition, limit: number, deps: PreviewDeps): Promise<readonly PreviewedMessage[]> {
  if (definition.source !== undefined) throw new PlatformError(ERROR_CODES.invalid, 'a source has no stored messages to preview')
  const found = new Map<string, FoundMessage>()
  const query = { range: ALL_STORED, where: undefined, after: undefined, isAbandoned: () => false, payloadBytesMax: PAYLOAD_BYTES_MAX }
  for (const filter of definition.filters) {
    const page = await deps.searches.find({ ...query, filter, limit })
    for (const message of 'messages' in page ? page.messages : []) found.set(`${message.log}-${message.offset}`, message)
    for (const [id] of [...found].sort(([, a], [, b]) => b.storedMs - a.storedMs).slice(limit)) found.delete(id)
  }
  const previewed: PreviewedMessage[] = []
  let shownBytes = 0
  for (const [id, message] of [...found].sort(([, a], [, b]) => b.storedMs - a.storedMs)) {
    await deps.share.enter()
    const one = await previewMessage(definition, `cluster-${id}`, message, deps)
    shownBytes += stringifyValue(one.outputs).length
    previewed.push(shownBytes > SHOWN_BYTES_MAX ? { ...one, outputs: [] } : one)
  }
  return previewed
}

async function previewMessage(definition: Definition, id: string, message: FoundMessage, deps: PreviewDeps): Promise<PreviewedMessage> {
  const { topic, payload, storedMs: timeMs, qos, retain, properties } = message
  const record = recordOf(definition, { id, topic, payload, timeMs, qos, retain, properties }, deps)
  let input = payload.toString('utf8', 0, INPUT_SHOWN_MAX)
  try {
    if (message.payloadBytes > payload.length) throw new RecordError(`a preview reads payloads of up to ${PAYLOAD_BYTES_MAX} bytes`)
    const decoded = await decodedOf(definition, record, deps, message)
    if (decoded !== undefined) input = stringifyValue(decoded).slice(0, INPUT_SHOWN_MAX)
    const results = await resultsOf(definition, record, decoded, deps)
    const outcome = results.length > 0 ? 'matched' : 'filtered'
    return { topic, timeMs, input, outcome, outputCount: results.length, outputs: results.slice(0, OUTPUTS_SHOWN_MAX) }
  } catch (error) {
    if (!(error instanceof RecordError)) throw error
    return { topic, timeMs, input, outcome: 'failed', outputCount: 0, outputs: [], reason: definition.redact(error.message) }
  }
}

/** A sample is decoded as if it followed all stored messages. */
async function decodedOf(
  { decode, filters }: Definition,
  record: SinkRecord,
  { schemas, searches, share }: PreviewDeps,
  stored?: FoundMessage,
): Promise<Value | undefined> {
  const { topic } = record
  const place = { topic, log: stored?.log, position: stored?.offset ?? 0, timeMs: stored?.storedMs ?? Number.POSITIVE_INFINITY }
  const findBirth = () => searches.definitionsAt(filters.find((filter) => matches(filter, topic)) ?? topic, place)
  const decoded =
    decode === undefined || isDeletion(record) ? undefined : await decodeRecord(schemas, decode, record, findBirth, new Slicer(share))
  if (typeof decoded === 'string') throw new RecordError(`decode: ${decoded}`)
  return decoded?.value
}

async function resultsOf(definition: Definition, record: SinkRecord, decoded: Value | undefined, deps: PreviewDeps) {
  const { share, warn } = deps
  const found = writesTable(definition) ? await schemasOf(deps.schemas, definition, record) : undefined
  if (typeof found === 'string') throw new RecordError(found)
  const isGuessed = definition.payloadType === undefined
  const onWhereError = (reason: string): void => {
    if (isGuessed) warn(`${reason}; such a message is filtered out, and with payload_type it is a dead letter`)
  }
  const results: unknown[] = []
  for (const output of await outputsOf(definition, record, { decoded, share, onWhereError })) {
    await share.enter()
    const view = viewOf(record, output)
    const result = resultOf(definition, view, found)
    const isJson = decoded !== undefined || output.index !== undefined || isValueObject(view.json) || Array.isArray(view.json)
    if (isGuessed && results.length === 0 && found === undefined && differsWithType(definition, view, isJson, result))
      warn(guessHint('the output'))
    results.push(results.length < OUTPUTS_SHOWN_MAX ? result : undefined)
  }
  return results
}

/** Whether the result would be another if text stayed text. */
function differsWithType(definition: Definition, record: SinkRecord, isJson: boolean, result: unknown): boolean {
  const typed: SinkRecord = isJson ? { ...record, payloadType: 'json' } : { ...record, payloadType: 'text', json: undefined }
  try {
    return stringifyValue(resultOf(definition, typed)) !== stringifyValue(result)
  } catch (error) {
    if (error instanceof RecordError) return true
    throw error
  }
}

const recordOf = ({ payloadType }: Definition, sample: Sample, { author }: PreviewDeps): SinkRecord => ({
  id: 'cluster-0-0',
  properties: {},
  qos: 0,
  retain: false,
  payloadType,
  json: jsonOf({ payload: sample.payload, payloadType }),
  fields: {},
  author,
  ...sample,
})

const noPreview = (): PlatformError =>
  new PlatformError(
    ERROR_CODES.invalid,
    'a mirror copies records unchanged; robustmq ctl connectors put --dry-run shows what it would copy',
  )

/** What the target would be sent, or what would be published here. */
function resultOf(definition: Definition, record: SinkRecord, found?: RecordSchemas): unknown {
  if (isMirror(definition)) throw noPreview()
  if (definition.source === undefined) return (definition.sink ?? definition.twoWay).preview(definition.settings, record, found?.schemas)
  const { topic, payload, qos, retain } = definition.source.publishedAs(definition.settings, record, '')
  return { topic, payload: payload.toString(), qos, retain }
}

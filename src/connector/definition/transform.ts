// SPDX-License-Identifier: Apache-2.0
// Turns one message into what a sink gets, by `decode`, `each`, `where` and `set`. A failure anywhere fails the whole message.
import type { LoopShare } from '#base/async/loop-share'
import type { Slicer } from '#base/async/slicer'
import { isPlatformError } from '#base/error'
import { stringifyValue } from '#base/value/json'
import type { Value } from '#base/value/value'
import { compileCandidates, type Decoded, decodePayload, frameIdOf, loadFormat, type PayloadFormat, type SchemaCatalog } from '#schema'
import { WorkBudget } from '#search'
import { RecordError } from '../sink/record-error.ts'
import type { SinkRecord } from '../sink/sink.ts'
import type { RecordSchemas } from '../sink/table-journal.ts'
import { isDeletion } from '../sink/template-bytes.ts'
import type { Expressions, OnWhereError } from './expressions.ts'

export const ELEMENTS_MAX = 10_000
/** The evaluation steps of all elements of a message. Each expression also keeps its own limit. */
const STEPS_MAX = 4_000_000
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024

/** What an output has in place of its input's members. */
export interface Output extends Pick<SinkRecord, 'payload' | 'payloadType' | 'json' | 'whole' | 'parent' | 'fields'> {
  /** The element's index; undefined without `each`. */
  readonly index: number | undefined
}

/** Finds the definitions of the Sparkplug birth before the record. */
type FindBirth = () => Promise<string | undefined> | undefined

/** A string says why the schema or the births are unavailable, which is not the message's fault. Throws a RecordError. */
export async function decodeRecord(
  catalog: SchemaCatalog,
  choice: string,
  record: SinkRecord,
  findBirth: FindBirth,
  slicer: Slicer,
): Promise<{ value: Value } | string> {
  const format = catalog.formatOf(choice)
  const decoded = await (format === undefined ? decodeBySchema(catalog, choice, record) : decodeFormat(format, record, findBirth, slicer))
  if (typeof decoded === 'string' || 'value' in decoded) return decoded
  throw new RecordError(`decode: ${decoded.problem}`)
}

async function decodeFormat(
  format: PayloadFormat,
  { topic, payload }: SinkRecord,
  findBirth: FindBirth,
  slicer: Slicer,
): Promise<Decoded | string> {
  const decode = await loadFormat(format)
  try {
    return await slicer.run(decode(payload, { topic, definitions: format === 'sparkplug' ? await findBirth() : undefined }))
  } catch (error) {
    if (isPlatformError(error)) return `the Sparkplug births cannot be read: ${error.message}`
    throw error
  }
}

async function decodeBySchema(catalog: SchemaCatalog, choice: string, record: SinkRecord): Promise<Decoded | string> {
  const selected = catalog.select(choice, record.topic, frameIdOf(record.payload))
  const candidates = typeof selected === 'string' ? selected : await compileCandidates(catalog, selected)
  return typeof candidates === 'string' ? candidates : decodePayload(record.payload, candidates)
}

const NO_SCHEMAS: RecordSchemas = { key: '', schemas: undefined }

/** An output's schema versions, from `decode` or else from its topic. An element of `each` has none. */
export async function schemasOf(
  catalog: SchemaCatalog,
  { decode, elementsOf }: Pick<Expressions, 'elementsOf'> & { readonly decode: string | undefined },
  record: SinkRecord,
): Promise<RecordSchemas | string> {
  if (elementsOf !== undefined) return NO_SCHEMAS
  const choice = decode === undefined || catalog.formatOf(decode) !== undefined ? 'auto' : decode
  const selected = catalog.select(choice, record.topic, frameIdOf((record.original ?? record).payload))
  if (typeof selected === 'string') return selected
  const schemas = await compileCandidates(catalog, selected)
  return typeof schemas === 'string'
    ? schemas
    : { key: [selected.framed, ...selected.plain].map((version) => version?.serial).join(), schemas }
}

/** Leaves a deletion without fields if they need a payload, so that it does not become a dead letter. */
export const toleratingDeletions = (compute: Expressions['compute']): Expressions['compute'] =>
  compute &&
  ((record, budget) => {
    try {
      return compute(record, budget)
    } catch (error) {
      if (error instanceof RecordError && isDeletion(record)) return record.fields
      throw error
    }
  })

interface OutputOptions {
  readonly decoded: Value | undefined
  readonly share: LoopShare
  /** Selects the output of a replayed dead letter, to which `where` does not apply again. */
  readonly only?: number | undefined
  readonly onWhereError?: OnWhereError
}

/** Throws a RecordError. */
export async function outputsOf(
  { accepts, compute, elementsOf, payloadType, repeatsMessage = false }: Expressions & { readonly repeatsMessage?: boolean },
  record: SinkRecord,
  { decoded, share, only, onWhereError }: OutputOptions,
): Promise<readonly Output[]> {
  const json = decoded === undefined ? record.json : decoded
  const message = viewOf(record, { json, payload: record.payload, payloadType, fields: {}, index: undefined })
  const decodedPayload = (): Buffer => (decoded === undefined ? record.payload : Buffer.from(stringifyValue(decoded)))
  if (elementsOf === undefined) {
    if (only === undefined && !accepts(message, undefined, onWhereError)) return []
    return [{ index: undefined, payload: decodedPayload(), payloadType, json, fields: compute?.(message) ?? record.fields }]
  }
  const elements = isDeletion(record) ? [] : elementsOf(message)
  if (elements.length > ELEMENTS_MAX)
    throw new RecordError(`each: the list has ${elements.length} elements, and the limit is ${ELEMENTS_MAX}`)
  const parent = repeatsMessage ? { ...message, payload: decodedPayload() } : undefined
  const shared = { whole: json ?? null, parent, payloadType: payloadType && ('json' as const) }
  const outputs: Output[] = []
  let [steps, bytes] = [0, 0]
  const input = { ...message, item: null as Value }
  for (const [index, item] of elements.entries()) {
    const turn = share.enter()
    if (turn !== undefined) await turn
    const [ofWhere, ofSet] = [new WorkBudget(), new WorkBudget()]
    input.item = item
    if (only === undefined ? accepts(input, ofWhere, onWhereError) : index === only) {
      const payload = Buffer.from(stringifyValue(item))
      outputs.push({ index, payload, json: item, ...shared, fields: compute?.(input, ofSet) ?? record.fields })
      bytes += parent?.payload.length ?? payload.length
    }
    steps += ofWhere.spent + ofSet.spent
    if (steps > STEPS_MAX) throw new RecordError(`each: the elements together exceed the limit of ${STEPS_MAX} evaluation steps`)
    if (bytes > OUTPUT_BYTES_MAX) throw new RecordError(`each: the elements together exceed ${OUTPUT_BYTES_MAX} bytes`)
  }
  return outputs
}

/** An output as a plain record. */
export function viewOf(record: SinkRecord, { index, ...output }: Output): SinkRecord {
  const { id, topic, properties, timeMs, qos, retain, expiryMs, author } = record
  return { id: index === undefined ? id : `${id}.${index}`, topic, properties, timeMs, qos, retain, expiryMs, author, ...output }
}

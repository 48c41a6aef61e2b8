// SPDX-License-Identifier: Apache-2.0
// Publishes the transformed messages in this cluster: a rule. Origin marks make the logs store each output once (D-2200).
import * as z from 'zod'
import { isValidTopic, matches } from '#base/topic-filter'
import type { MessageProperties } from '#contract/client/message-client'
import type { OutgoingMessage } from '#messaging'
import { isRouteProperty } from '../loop-detection.ts'
import { MarkedWriter } from '../marked-writer.ts'
import { encodeEach, RecordError } from '../record-error.ts'
import { type LocalTopics, type Refusal, type Sink, type SinkRecord, type SinkServices, sinkType, type WriteOutcome } from '../sink.ts'
import { fillTemplate, PAYLOAD_TEMPLATE, TEMPLATE } from '../template.ts'
import { isDeletion, optionalInJson, payloadFor, requiredText } from '../template-bytes.ts'
import { LEVELS_MAX, STRIP_PREFIX, topicFor } from '../topic-name.ts'

/** A user property for each rule that a message has passed: 'CLUSTER/NAME'. */
const RULE_PROPERTY = 'robustmq-rule'
const RULES_MAX = 8
const PROPERTY_BYTES_MAX = 65_535
/** All outputs of one input. */
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024
/** The outputs that are submitted together end with the one that brings them to this size. */
const ROUND_BYTES = 1024 * 1024
const RETRY_MS = 250

const SCHEMA = z.strictObject({
  topic: TEMPLATE.describe(
    'Topic of the output: alerts/${fields.site}. Values other than the topic must not contain "/", "+" or "#".',
  ).meta({
    examples: ['alerts/${topic.1}'],
  }),
  strip_prefix: STRIP_PREFIX,
  payload: PAYLOAD_TEMPLATE.optional().describe(
    'Payload template; "${fields}" is all of `set` as JSON. By default the message, or with `each` the element.',
  ),
  retain: z.boolean().default(false).describe('Retain the output.'),
  properties: z
    .record(z.string().regex(/^[^\0]{1,256}$/, 'expected a name of 1 to 256 characters'), TEMPLATE)
    .optional()
    .describe('User properties to set on the output: { unit = "${payload.unit}" }.'),
})
type Settings = z.output<typeof SCHEMA>

class RepublishSink implements Sink {
  readonly #settings: Settings
  readonly #local: LocalTopics
  readonly #writer: MarkedWriter
  readonly #services: SinkServices

  constructor(settings: Settings, services: SinkServices) {
    this.#settings = settings
    this.#services = services
    this.#local = services.local
    this.#writer = new MarkedWriter(services.local, services.hashing, services.name)
  }

  checkTogether(records: readonly SinkRecord[]): void {
    let bytes = 0
    for (const record of records) {
      const message = this.#messageOf(record)
      const problem = this.#local.scope.precheck(message)
      if (problem !== undefined) throw new RecordError(problem)
      bytes += sizeOf(message)
      if (bytes > OUTPUT_BYTES_MAX) throw new RecordError(`the outputs of one message exceed ${OUTPUT_BYTES_MAX} bytes`)
    }
  }

  async write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    const refused: Refusal[] = []
    for (let count = 0; count < records.length; ) {
      const { encoded, refused: unsent, length } = this.#encodeRound(records.slice(count))
      const stored = await this.#writer.store(encoded.map(({ value }) => value))
      if (typeof stored === 'string') return { kind: 'retry', reason: stored, afterMs: RETRY_MS, taken: { count, refused } }
      // A schema's refusal says nothing about the rule's other inputs, so it must not block the rule.
      const invalid = stored.map(({ index, reason }) => ({ index: encoded[index]?.index as number, reason }))
      for (const { index, reason } of [...unsent, ...invalid]) refused.push({ index: count + index, reason, isUnsent: true })
      count += length
    }
    return { kind: 'done', refused }
  }

  async close(): Promise<void> {}

  /** Encodes the first `length` records. */
  #encodeRound(records: readonly SinkRecord[]) {
    let [bytes, length] = [0, 0]
    const { encoded, refused } = encodeEach(records, (record) => {
      if (bytes >= ROUND_BYTES) return undefined
      length++
      const message = this.#messageOf(record)
      bytes += sizeOf(message)
      return message
    })
    return { encoded: encoded.flatMap(({ index, value }) => (value === undefined ? [] : [{ index, value }])), refused, length }
  }

  #messageOf(record: SinkRecord): OutgoingMessage {
    const { cluster, name } = this.#services
    return this.#writer.messageOf(outputOf(this.#settings, record, cluster, name), record.input)
  }
}

const sizeOf = ({ topic, headers, payload }: OutgoingMessage): number => topic.length + headers.length + payload.length

/** Throws a RecordError. */
function outputOf(settings: Settings, record: SinkRecord, cluster: string, name: string) {
  const { payload, retain } = settings
  return {
    topic: topicFor(settings.topic, record, settings.strip_prefix),
    payload: payloadFor(payload, record, optionalInJson),
    properties: propertiesOf(settings, record, cluster, name),
    qos: 1,
    retain,
    expiryMs: record.expiryMs,
  }
}

/** An output is a new message, which bridges and links may forward whatever way its input came. */
function propertiesOf({ properties: set = {}, payload }: Settings, record: SinkRecord, cluster: string, name: string): MessageProperties {
  const { userProperties: inherited = [], contentType, isText, ...others } = record.properties
  const rule = `${cluster}/${name}`
  const path = inherited.flatMap(([key, value]) => (key === RULE_PROPERTY && value.startsWith(`${cluster}/`) ? value : []))
  if (path.includes(rule)) throw new RecordError(`the message has returned to the rule '${name}', which would loop`)
  if (path.length >= RULES_MAX) throw new RecordError(`the message has already passed ${RULES_MAX} rules`)
  const userProperties = inherited.filter(([key]) => !isRouteProperty(key) && !Object.hasOwn(set, key))
  for (const [key, template] of isDeletion(record) ? [] : Object.entries(set)) {
    const value = fillTemplate(template, record, requiredText)
    if (value.includes('\0') || Buffer.byteLength(value) > PROPERTY_BYTES_MAX)
      throw new RecordError(`the property '${key}' has a NUL or more than ${PROPERTY_BYTES_MAX} bytes`)
    userProperties.push([key, value])
  }
  userProperties.push([RULE_PROPERTY, rule])
  return { ...others, ...(payload === undefined && { contentType, isText }), userProperties }
}

function defectsOf({ topic: { texts, places } }: Settings, filters: readonly string[]): string[] {
  const [constant = ''] = texts
  if (constant.startsWith('$')) return ['topic: a rule cannot publish to topics that begin with "$"']
  if (!isValidTopic(texts.join('x'), LEVELS_MAX)) return ['topic: expected a topic without "+" and "#"']
  const isLoop = places.length === 0 ? filters.some((filter) => matches(filter, constant)) : filters.includes('#')
  return isLoop ? ['topic: matches the filter, so every output would return to the rule'] : []
}

export const REPUBLISH_SINK = sinkType({
  type: 'republish',
  summary: 'Publishes transformed messages to other topics of this cluster, each exactly once.',
  schema: SCHEMA,
  secrets: [],
  isLocal: true,
  keepsLogOrder: true,
  defects: defectsOf,
  forwardsDeletions: ({ retain }) => retain,
  batch: () => ({ records: 1000, waitMs: 0 }),
  open: (settings, services) => new RepublishSink(settings, services),
  preview: (settings, record) => {
    const { topic, payload, retain, properties } = outputOf(settings, record, '', '')
    const userProperties = properties.userProperties?.slice(0, -1) ?? []
    return { topic, payload: payload.toString(), retain, ...(userProperties.length > 0 && { properties: userProperties }) }
  },
})

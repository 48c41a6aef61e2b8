// SPDX-License-Identifier: Apache-2.0
// Parses RabbitMQ's definitions file one entry at a time, so that a large file does not block the event loop.
import * as z from 'zod'
import type { LoopShare } from '#base/async/loop-share'
import { outlineJson } from '#base/text/json-outline'
import { parseValue } from '#base/value/json'
import { PLAIN_MESSAGES } from '#contract/http/issue-message'
import { RequestProblem } from '#contract/http/route'
import { DESTINATION_TYPE, NAME, SHORT_STRING, TABLE } from '#contract/resource/amqp-fields'
import { QUEUE_TYPES } from '../../topology/model.ts'
import { TOPOLOGY_LIMITS } from '../../topology/store.ts'
import { anyNotation } from '../common-admin.ts'
import type { ImportReport } from './report.ts'

const DEPTH_MAX = 64
const SECTIONS_MAX = 100
const ENTRY_BYTES_MAX = 64 * 1024
/** Top-level members that only describe the export. */
const DESCRIPTIVE =
  /^(rabbit(mq)?_version|product_(name|version)|rabbitmq_definition_format|original_(cluster|vhost)_name|explanation|description)$/

/** Erlang writes some objects as lists of pairs, and therefore an empty one as []. */
const PAIRS = z.array(z.tuple([SHORT_STRING, z.unknown()])).transform((pairs) => Object.fromEntries(pairs))
const OBJECT = z.union([TABLE, PAIRS], 'expected an object').default({})

export const POLICY_BODY = z.object({
  pattern: z.string(),
  'apply-to': z.enum(['all', 'exchanges', 'queues', 'classic_queues', 'quorum_queues', 'streams']).default('all'),
  priority: anyNotation(z.number()).default(0),
  definition: OBJECT,
})

const splitTags = (text: string): string[] => text.split(',').flatMap((tag) => tag.trim() || [])

/** RabbitMQ writes the type as 'quorum', 'rabbit_quorum_queue' or, if there is none, 'undefined'. */
const QUEUE_TYPE = z
  .string()
  .transform((type) => (type === 'undefined' ? undefined : type.replace(/^rabbit_(.*)_queue$/, '$1')))
  .pipe(z.enum(QUEUE_TYPES).optional())

export const VHOST_PROPERTIES = z.object({
  description: z.string().nullish(),
  tags: z.union([z.array(z.string()), z.string().transform(splitTags)], 'expected a list of strings').nullish(),
  default_queue_type: QUEUE_TYPE.nullish(),
})

/** The entries in the export of a single virtual host do not name it. */
function schemasOf(defaultVhost: string) {
  const vhost = z.string().default(defaultVhost)
  const text = z.string()
  const declared = { vhost, durable: z.boolean().default(true), auto_delete: z.boolean().default(false), arguments: OBJECT }
  return {
    vhosts: z.object({
      name: text,
      limits: OBJECT,
      metadata: OBJECT,
      default_queue_type: text.nullish(),
      description: z.unknown().optional(),
      tags: z.unknown().optional(),
      protected_from_deletion: z.unknown().optional(),
    }),
    exchanges: z.object({ ...declared, name: NAME.or(z.literal('')), type: text, internal: z.boolean().default(false) }),
    queues: z.object({ ...declared, name: NAME, type: text.optional() }),
    bindings: z.object({
      vhost,
      source: text,
      destination: text,
      destination_type: DESTINATION_TYPE,
      routing_key: text.default(''),
      arguments: OBJECT,
    }),
    policies: POLICY_BODY.extend({ vhost, name: text }),
    parameters: z.object({ vhost, component: text, name: text, value: z.unknown() }),
    global_parameters: z.object({ name: text, value: z.unknown() }),
    users: z.object({
      name: text.min(1),
      password: text.optional(),
      password_hash: text.nullish(),
      hashing_algorithm: text.nullish(),
      tags: text.or(z.array(text)).default(''),
      limits: OBJECT,
    }),
    permissions: z.object({ vhost, user: text, configure: text, write: text, read: text }),
    topic_permissions: z.object({ vhost, user: text, exchange: text, write: text, read: text }),
  }
}

type Schemas = ReturnType<typeof schemasOf>
export type Entry<Section extends keyof Schemas> = z.output<Schemas[Section]>
export type Definitions = { readonly [Section in keyof Schemas]: readonly Entry<Section>[] }

/** Rejects with RequestProblem. */
export async function parseDefinitions(bytes: Buffer, defaultVhost: string, share: LoopShare, report: ImportReport): Promise<Definitions> {
  const outline = await outlineJson(bytes, { depthMax: DEPTH_MAX, membersMax: SECTIONS_MAX }, share)
  if (outline.kind !== 'valid') throw new RequestProblem([{ field: 'body', message: outline.reason }])
  const schemas = new Map(Object.entries(schemasOf(defaultVhost)))
  const sections = new Map<string, readonly unknown[]>()
  for (const member of outline.isArray ? [] : outline.members) {
    const name = JSON.parse(String(member.name)) as string
    const schema = schemas.get(name)
    if (sections.has(name)) report.refuse([name], 'appears twice')
    else if (schema !== undefined)
      sections.set(name, await parseSection(name, bytes.subarray(member.start, member.end), schema, share, report))
    else if (!DESCRIPTIVE.test(name)) report.warn(`section '${name}'`, 'not imported')
  }
  if (sections.size === 0 || outline.memberCount > SECTIONS_MAX)
    report.refuse([], 'expected a RabbitMQ definitions file: an object with lists such as "queues" and "exchanges"')
  report.throwIfRefused()
  return Object.fromEntries(Array.from(schemas.keys(), (name) => [name, sections.get(name) ?? []])) as Definitions
}

async function parseSection(name: string, bytes: Buffer, schema: z.ZodObject, share: LoopShare, report: ImportReport): Promise<unknown[]> {
  const entries: unknown[] = []
  const outline = await outlineJson(bytes, { depthMax: DEPTH_MAX, membersMax: TOPOLOGY_LIMITS.binding }, share)
  if (outline.kind !== 'valid' || !outline.isArray || outline.memberCount > TOPOLOGY_LIMITS.binding) {
    report.refuse([name], `expected a list of at most ${TOPOLOGY_LIMITS.binding} entries`)
    return entries
  }
  for (const [index, { start, end }] of outline.members.entries()) {
    await share.enter()
    entries.push(parseEntry(name, index, bytes.subarray(start, end), schema, report))
  }
  return entries
}

function parseEntry(section: string, index: number, bytes: Buffer, schema: z.ZodObject, report: ImportReport): unknown {
  const parsed = bytes.length > ENTRY_BYTES_MAX ? { error: `an entry is limited to ${ENTRY_BYTES_MAX} bytes` } : parseValue(bytes)
  if ('error' in parsed) return report.refuse([section, index], parsed.error)
  const { data, error } = schema.safeParse(parsed.value, PLAIN_MESSAGES)
  for (const { path, message } of error?.issues ?? []) report.refuse([section, index, ...path], message)
  for (const field of Object.keys((data && parsed.value) ?? {}))
    if (!Object.hasOwn(schema.shape, field)) report.warn(`section '${section}'`, `the field '${field}' is not imported`)
  return data
}

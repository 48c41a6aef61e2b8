// SPDX-License-Identifier: Apache-2.0
// Validates messages on topics that have a schema, and reports violations.
import type { TopicRow } from '#base/config/topic-table'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Counter, Metrics } from '#base/port/metrics'
import { encodeMessageProperties } from '#contract/record/message-properties'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import { DEAD_LETTER, type MessageAuthor, type OnInvalid, type PayloadGuard, type PayloadProblem, type Shard } from '#messaging'
import type { PayloadErrorReason } from '#schema'
import type { RefusalLog } from '../metric/refusal-log.ts'
import type { SchemaTarget } from './schema-catalog.ts'
import type { SchemaRegistry } from './schema-registry.ts'

export interface GuardServices {
  readonly refusals: RefusalLog
  readonly metrics: Metrics
  readonly shard: (topic: string) => Shard
}

type Counters = Readonly<Record<PayloadErrorReason | 'unchecked', Counter>>

/** Error messages may quote the payload, so they are truncated. */
const PROBLEM_CHARACTERS_MAX = 300

export class SchemaGuards {
  /** The connectors that name a schema in `decode`. */
  decoders = (): readonly (SchemaTarget & { readonly connector: string })[] => []
  readonly #registry: SchemaRegistry
  readonly #services: GuardServices
  readonly #counters: Counters
  readonly #guards = new Map<string, PayloadGuard>()
  #topics: readonly TopicRow[] = []

  constructor(registry: SchemaRegistry, services: GuardServices) {
    this.#registry = registry
    this.#services = services
    const counter = (reason: PayloadErrorReason): Counter =>
      services.metrics.counter('robustmq_messages_invalid_total', 'Messages that do not fit the schema of their topic, by reason.', {
        reason,
      })
    const unchecked = services.metrics.counter(
      'robustmq_messages_unchecked_total',
      'Messages whose schema is missing or unusable. They are refused, unless on_invalid is count.',
    )
    this.#counters = { unchecked, malformed: counter('malformed'), mismatch: counter('mismatch'), limit: counter('limit') }
  }

  setTopics(topics: TopicResolver): void {
    const rows = topics.rows.filter(({ schema }) => schema !== undefined)
    this.#topics = rows.map((row) => ({ ...row, onInvalid: topics.resolve(row.filter).own('onInvalid') ?? 'reject' }))
    this.#guards.clear()
    this.#registry.setInUse(rows.flatMap(({ schema }) => schema ?? []))
  }

  /** The settings of the topics that use a schema. */
  usersOf(schema: string): readonly TopicRow[] {
    return this.#topics.filter((topic) => topic.schema === schema)
  }

  /** Throws conflict if topics or connectors need a version of the schema besides the `kept` ones. */
  demandUnused(schema: string, kept: readonly number[]): void {
    const [user] = this.usersOf(schema)
    if (user !== undefined && kept.length === 0)
      throw new PlatformError(ERROR_CODES.conflict, `the topics '${user.filter}' have the schema '${schema}': change their settings first`)
    const decoder = this.decoders().find(
      ({ subject, pinned }) => subject === schema && (pinned === undefined ? kept.length === 0 : !kept.includes(pinned)),
    )
    if (decoder === undefined) return
    const which = `${decoder.pinned === undefined ? '' : `version ${decoder.pinned} of `}the schema '${schema}'`
    throw new PlatformError(ERROR_CODES.conflict, `the connector '${decoder.connector}' decodes with ${which}: change or delete it first`)
  }

  warnings(): readonly string[] {
    return this.#topics.flatMap(({ filter, schema = '', onInvalid }) => {
      const obstacle = this.#registry.obstacleOf(schema)
      const effect = onInvalid === 'count' ? 'are not checked' : 'are refused'
      return obstacle === undefined ? [] : [`messages of the topics '${filter}' ${effect}: ${obstacle}`]
    })
  }

  readonly guardOf = (schema: string, onInvalid: OnInvalid): PayloadGuard => {
    const key = `${onInvalid} ${schema}`
    const known = this.#guards.get(key)
    if (known !== undefined) return known
    const guard = new SchemaGuard(schema, onInvalid, this.#registry, this.#services, this.#counters)
    this.#guards.set(key, guard)
    return guard
  }
}

class SchemaGuard implements PayloadGuard {
  readonly #schema: string
  readonly onInvalid: OnInvalid
  readonly forAcknowledged: PayloadGuard
  readonly #registry: SchemaRegistry
  readonly #services: GuardServices
  readonly #counters: Counters

  constructor(schema: string, onInvalid: OnInvalid, registry: SchemaRegistry, services: GuardServices, counters: Counters) {
    this.#schema = schema
    this.onInvalid = onInvalid
    this.#registry = registry
    this.#services = services
    this.#counters = counters
    const refuses = onInvalid === 'reject' || onInvalid === 'disconnect'
    this.forAcknowledged = refuses ? new SchemaGuard(schema, 'dead-letter', registry, services, counters) : this
  }

  get obstacle(): string | undefined {
    const reason = this.onInvalid === 'count' ? undefined : this.#registry.obstacleNow(this.#schema)
    return reason && this.#unusable(reason)
  }

  validate(topic: string, retain: boolean, bytes: Buffer, start: number, end: number, author: MessageAuthor): PayloadProblem | undefined {
    // An empty retained payload deletes the retained message.
    if (retain && start === end) return undefined
    const found = this.#registry.check(this.#schema, bytes, start, end)
    if (found === undefined) return undefined
    if (typeof found === 'string') {
      this.#counters.unchecked.add(1)
      const isPublished = this.onInvalid === 'count'
      this.#services.refusals.log(author, isPublished ? UNCHECKED : UNUSABLE, { topic, schema: this.#schema, problem: found }, this.#schema)
      return isPublished ? undefined : { obstacle: this.#unusable(found) }
    }
    this.#counters[found.reason].add(1)
    const problem = found.problem.slice(0, PROBLEM_CHARACTERS_MAX)
    const { userName: user } = author
    this.#services.refusals.refused(author, LOG_MESSAGES[this.onInvalid], { user, topic, schema: this.#schema, problem })
    return this.onInvalid === 'count' ? undefined : `the payload does not fit the schema '${this.#schema}': ${problem}`
  }

  deadLetter(topic: string, headers: Buffer, problem: string, { clientId }: MessageAuthor) {
    const { shard } = this.#services
    const userProperties: (readonly [string, string])[] = [
      [DEAD_LETTER.reason, problem.replaceAll('\0', '')],
      [DEAD_LETTER.topic, topic],
    ]
    if (clientId !== undefined) userProperties.push(['dlq-client', clientId])
    return { shard: shard(`$dlq/schema/${this.#schema}`), headers: Buffer.concat([headers, encodeMessageProperties({ userProperties })]) }
  }

  #unusable(reason: string): string {
    return `the schema '${this.#schema}' of the topic cannot be used: ${reason}`
  }
}

const UNUSABLE = 'a message is refused: the schema of its topic cannot be used'
const UNCHECKED = 'a message is published without validation: the schema of its topic cannot be used'
const LOG_MESSAGES: Readonly<Record<OnInvalid, string>> = {
  reject: 'a message is refused: it does not fit the schema of its topic',
  drop: 'a message is dropped: it does not fit the schema of its topic',
  disconnect: 'a client is disconnected for a message: it does not fit the schema of its topic',
  'dead-letter': 'a message goes to the dead letters: it does not fit the schema of its topic',
  count: 'a message is published although it does not fit the schema of its topic',
}

// SPDX-License-Identifier: Apache-2.0
// Finds the records of a batch that their topic's former logs have stored already. A target cannot inherit their sequences and origin
// marks, as a split's child does, because it may be created long after the handover. The writer asks the former logs instead.
import { BoundedMap } from '#base/collection/bounded-map'
import { groupBy } from '#base/collection/group-by'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { LogId } from '#contract/client/engine-client'
import { markOf } from '#contract/record/origin-mark'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { willSequenceOf } from '#contract/record/session'
import type { HandoverQueries, MarkKey, SequenceKey } from './handover-queries.ts'

/**
 * How long sequences are looked up after a handover or a start. A session that resumes later learns them from `unreleased`, so this has to
 * outlast only the retransmissions under way, and the second attempt at a will or delayed message.
 */
const SEQUENCE_WINDOW_MS = 120_000
const ORIGINS_MAX = 100_000

export interface RepeatFinderDeps {
  readonly findKnown: HandoverQueries['findKnown']
  /** The former logs of a topic that can be asked. */
  readonly sourcesOf: (topic: string) => readonly LogId[]
  /** A repeated sequence must be released in the log that has it. */
  readonly onRepeated: (publisher: number, sequence: number, log: LogId) => void
}

/** `offset` is that of the record in its batch. 'will' asks for the will message that the record must precede. */
type Question = { readonly source: LogId; readonly offset: number } & (
  | { readonly kind: 'sequence' | 'will'; readonly key: SequenceKey }
  | { readonly kind: 'mark'; readonly key: MarkKey }
)

export class RepeatFinder {
  readonly #ports: Pick<Ports, 'clock' | 'probe'>
  readonly #deps: RepeatFinderDeps
  /** By source, publisher and origin. A rule or link may resend days later, but only marks below this end need a query. */
  #markEnds: BoundedMap<string, number> | undefined
  #windowEndMs = 0

  constructor(ports: Pick<Ports, 'clock' | 'probe'>, deps: RepeatFinderDeps) {
    this.#ports = ports
    this.#deps = deps
  }

  /** Call when the boundaries have changed. */
  reset(hasSources: boolean): void {
    this.#markEnds = hasSources ? new BoundedMap(ORIGINS_MAX) : undefined
    this.#windowEndMs = this.#ports.clock.monotonic() + SEQUENCE_WINDOW_MS
  }

  /** Resolves with the ascending offsets of the repeats, or rejects if the batch must be refused. Undefined if there can be none. */
  find(log: LogId, batch: RecordBatch): Promise<readonly number[]> | undefined {
    if (this.#markEnds === undefined) return undefined
    const hasSequences = (batch.hasSequences || batch.hasBeforeWill) && this.#ports.clock.monotonic() < this.#windowEndMs
    const questions = hasSequences || batch.hasMarks ? [...this.#questionsAbout(log, batch, hasSequences)] : []
    if (questions.length === 0) return undefined
    const answers = [...groupBy(questions, ({ source }) => source)].map(([source, asked]) => this.#ask(source, asked))
    return Promise.all(answers).then((offsets) => [...new Set(offsets.flat())].sort((a, b) => a - b))
  }

  *#questionsAbout(log: LogId, batch: RecordBatch, hasSequences: boolean): Generator<Question> {
    const sources = batch.topics.map((topic) => this.#deps.sourcesOf(topic).filter((source) => source !== log))
    const record = new RecordCursor()
    for (record.reset(batch); record.next(); )
      for (const source of sources[record.topic] ?? []) {
        if (hasSequences) yield* sequenceQuestions(source, record)
        const mark = markOf(batch.bytes, record)
        const key = mark && ([record.publisher, mark.origin, mark.position, mark.index] as const)
        if (key !== undefined && this.#mayHaveMark(source, key)) yield { kind: 'mark', source, offset: record.start, key }
      }
  }

  #mayHaveMark(source: LogId, key: MarkKey): boolean {
    const [, , position] = key
    return position < (this.#markEnds?.get(originKeyOf(source, key)) ?? Number.POSITIVE_INFINITY)
  }

  async #ask(source: LogId, questions: readonly Question[]): Promise<readonly number[]> {
    const markEnds = this.#markEnds
    const sequences = questions.filter((question) => question.kind !== 'mark')
    const marks = questions.filter((question) => question.kind === 'mark')
    const known = await this.#deps.findKnown(source, sequences.map(keyOf), marks.map(keyOf))
    // The end keeps rising with the topics that have stayed in the source. Its first value covers all moved ones.
    for (const [at, { key }] of marks.entries())
      if (markEnds?.get(originKeyOf(source, key)) === undefined) markEnds?.set(originKeyOf(source, key), known?.marks[at]?.[1] ?? 0)
    const repeated = sequences.filter((_, at) => known?.sequences[at])
    if (repeated.some(({ kind }) => kind === 'will')) throw new PlatformError(ERROR_CODES.conflict, 'the will message is stored already')
    for (const [publisher, sequence] of repeated.map(keyOf)) this.#deps.onRepeated(publisher, sequence, source)
    const repeats = [...repeated, ...marks.filter((_, at) => known?.marks[at]?.[0])]
    if (repeats.length > 0) this.#ports.probe.reached('handover.repeat-dropped')
    return repeats.map(({ offset }) => offset)
  }
}

function* sequenceQuestions(source: LogId, { start: offset, attributes, publisher, sequence, epoch }: RecordCursor): Generator<Question> {
  if (sequence >= 0) yield { kind: 'sequence', source, offset, key: [publisher, sequence, epoch] }
  if ((attributes & ATTRIBUTE.beforeWill) !== 0) yield { kind: 'will', source, offset, key: [publisher, willSequenceOf(epoch), 0] }
}

const keyOf = <Key>({ key }: { readonly key: Key }): Key => key

const originKeyOf = (source: LogId, [publisher, origin]: MarkKey): string => `${source} ${publisher} ${origin}`

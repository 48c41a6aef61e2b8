// SPDX-License-Identifier: Apache-2.0
// Passes each record of a produced batch through the client's scope, and translates the verdicts. Kafka can only refuse a whole batch. A
// record that is dropped or dead-lettered is removed as compaction would remove it, so the others keep their offsets (D-1782).
import { assert } from '#base/assert'
import { awaited, type Sliced } from '#base/async/slicer'
import type { Compression } from '#base/port/compression'
import type { ClientScope } from '#broker'
import { encodeMessageProperties } from '#contract/record/message-properties'
import { PUBLISHER_NONE } from '#contract/record/record-batch'
import { Draft, type Shard } from '#messaging'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { compactBatch, emptiedBatch, type ReducedBatch } from '../record/compact-batch.ts'
import { type KafkaRecordCursor, openRecords } from '../record/kafka-record-cursor.ts'
import { propertiesOf } from '../record/property-mapping.ts'
import type { Caller } from '../service.ts'
import { RECORD_ERRORS_MAX, unreadableRefusal } from './batch-check.ts'
import { BatchRefusal, DEAD_LETTER_FAILED, unusableSchema } from './batch-refusal.ts'

interface Screening {
  readonly scope: ClientScope
  readonly target: Shard
  readonly caller: Pick<Caller, 'close' | 'onDeadLetter'>
  readonly partition: number
}

/** Bytes of dead letters in flight. A small compressed batch can hold a million invalid records. */
const DEAD_LETTER_BYTES_MAX = 1024 * 1024

/** Returns undefined if the batch is accepted unchanged. */
export function* screenBatch(
  compression: Compression,
  batch: Buffer,
  screening: Screening,
): Sliced<ReducedBatch | BatchRefusal | undefined> {
  try {
    const screen = new RecordScreen(screening)
    const refusal = yield* screen.run(yield* openRecords(compression, batch))
    if (refusal !== undefined || screen.removed.size === 0) return refusal
    const remainder = yield* compactBatch(compression, batch, (offsetDelta) => !screen.removed.has(offsetDelta))
    assert(remainder !== 'all', 'a batch that was just read can be read again')
    return remainder === 'none' ? emptiedBatch(batch) : remainder
  } catch (error) {
    return unreadableRefusal(error)
  }
}

class RecordScreen {
  /** The offset deltas of the records to leave out. */
  readonly removed = new Set<number>()
  readonly #screening: Screening
  readonly #draft = new Draft()
  readonly #rejected: number[] = []
  #refusal: BatchRefusal | undefined
  readonly #deadLetters: Promise<boolean>[] = []
  #deadLetterBytes = 0

  constructor(screening: Screening) {
    this.#screening = screening
    this.#draft.publisher = PUBLISHER_NONE
  }

  *run(records: KafkaRecordCursor): Sliced<BatchRefusal | undefined> {
    while (this.#rejected.length < RECORD_ERRORS_MAX && records.next()) {
      // A tombstone deletes its key, and has no payload. Without a key, a null value is an empty payload.
      if (!records.value.isNull || records.key.isNull) this.#check(records)
      if (this.#refusal?.error === KAFKA_ERROR.notEnoughReplicas) break
      if (this.#deadLetterBytes >= DEAD_LETTER_BYTES_MAX) yield* this.#awaitDeadLetters()
      yield
    }
    yield* this.#awaitDeadLetters()
    return this.#refusal
  }

  #check(records: KafkaRecordCursor): void {
    const { scope, target, caller } = this.#screening
    const draft = this.#draft
    draft.release()
    draft.bytes = records.bytes
    draft.start = records.value.start
    draft.end = records.value.end
    const verdict = scope.validate(target, draft)
    if (verdict === 'accept') return
    if (verdict === 'dead-letter' && this.#refusal === undefined) this.#publishDeadLetter(records)
    if (verdict === 'disconnect') caller.close('a record does not fit the schema of its topic')
    if (verdict === 'drop' || verdict === 'dead-letter') this.removed.add(records.offsetDelta)
    else if (verdict === 'unavailable') this.#refusal ??= unusableSchema(draft.problem)
    else {
      this.#rejected.push(records.offsetDelta)
      const error = verdict === 'too-large' ? KAFKA_ERROR.messageTooLarge : KAFKA_ERROR.invalidRecord
      this.#refusal ??= new BatchRefusal(error, 'a record breaks the schema or size limit of its topic', this.#rejected, draft.problem)
    }
  }

  #publishDeadLetter(records: KafkaRecordCursor): void {
    const { scope, target, partition, caller } = this.#screening
    const draft = this.#draft
    caller.onDeadLetter?.(draft.problem)
    const properties = { ...propertiesOf(records, { partition: String(partition) }), isText: false }
    draft.headers = Buffer.concat([encodeMessageProperties(properties), draft.headers])
    this.#deadLetterBytes += draft.headers.length + draft.end - draft.start
    this.#deadLetters.push(
      new Promise((resolve) => scope.publish(target, draft, { published: (_tag, { kind }) => resolve(kind === 'appended') }, 0)),
    )
  }

  *#awaitDeadLetters(): Sliced<void> {
    if (this.#deadLetters.length === 0) return
    const stored = yield* awaited(() => Promise.all(this.#deadLetters.splice(0)))
    this.#deadLetterBytes = 0
    if (stored.includes(false)) this.#refusal ??= DEAD_LETTER_FAILED
  }
}

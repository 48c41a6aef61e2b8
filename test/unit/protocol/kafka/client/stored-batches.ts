// SPDX-License-Identifier: Apache-2.0
// Batches as a broker returns them.
import { encodeControlBatch } from '../../../../../src/protocol/kafka/record/control-batch.ts'
import { BATCH_AT, BATCH_ATTRIBUTE, writeInt64 } from '../../../../../src/protocol/kafka/record/kafka-batch.ts'
import { changed, type SentMessage, sentBatch } from '../record/sent-batch.ts'

const placed = (batch: Buffer, offset: number): Buffer => changed(batch, (copy) => writeInt64(copy, offset, BATCH_AT.baseOffset))

export const plainBatch = (offset: number, ...messages: readonly (SentMessage | string)[]): Buffer => placed(sentBatch(messages), offset)

export const transactionalBatch = (offset: number, producer: number, ...messages: readonly (SentMessage | string)[]): Buffer =>
  changed(placed(sentBatch(messages, { producer, sequence: 0 }), offset), (copy) =>
    copy.writeUInt16BE(BATCH_ATTRIBUTE.transactional, BATCH_AT.attributes),
  )

export const marker = (offset: number, producer: number, outcome: 'commit' | 'abort'): Buffer =>
  placed(encodeControlBatch({ producer: producer + 1, epoch: 0, coordinatorEpoch: 0, isCommit: outcome === 'commit' }, 0), offset)

// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import { asOneBuffer } from '#base/binary/gathered'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { WRITE_STREAM } from '../../../../src/engine/cluster/append-stream.ts'
import { decodeReplies, encodeRequest } from '../../../../src/engine/cluster/append-wire.ts'
import { createLogService } from '../../../../src/engine/cluster/log-service.ts'

test('a node that does not know a log yet redirects the writer instead of reporting the log as removed', async () => {
  const answers: Buffer[] = []
  const service = createLogService(
    { replicaOf: () => undefined, retainedUpTo: async () => {}, reads: undefined, searches: {} as never },
    { unary: [], duplex: [] },
  )
  const open = must(service.duplex?.get(WRITE_STREAM), 'other nodes write here')
  const stream = { write: (frame: Buffer) => answers.push(frame) }
  const writer = open(stream as never, { nodeId: 2, bootEpoch: 1 })
  const builder = new RecordBatchBuilder(256)
  builder.append(builder.topic('t'), 1, 1, 0, -1, Buffer.alloc(0), Buffer.from('x'), 0, 1)
  writer.onMessage(asOneBuffer(encodeRequest(7, { boot: 1, number: 1, lowest: 1 }, builder.build())))
  await null
  const [answer] = decodeReplies(must(answers[0], 'it is answered'))
  assert.deepEqual(answer, { log: 7, number: 1, outcome: { kind: 'refused', reason: 'notLeader' } })
})

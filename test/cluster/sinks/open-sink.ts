// SPDX-License-Identifier: Apache-2.0
// Sinks as the runtime opens them, with the real ports of a node.

import type { TestContext } from 'node:test'
import { Semaphore } from '#base/async/semaphore'
import type { SourceLimits } from '#base/port/source-client'
import type { Sink, SinkRecord, SinkServices, SinkType, WriteOutcome } from '../../../src/connector/sink/sink.ts'
import { createKafkaGateway } from '../../../src/protocol/kafka/client/gateway.ts'
import { NodeBackends } from '../../../src/runtime/backend/node-backends.ts'
import { NodeDisk } from '../../../src/runtime/file/node-disk.ts'
import { NodeClock } from '../../../src/runtime/node-clock.ts'
import { NodeHashing } from '../../../src/runtime/node-hashing.ts'
import { NodeHttp } from '../../../src/runtime/node-http.ts'
import { NodeSources } from '../../../src/runtime/source/node-sources.ts'
import { recordOf } from '../../unit/connector/sink-record.ts'
import { until } from '../eventually.ts'
import { clientPorts } from '../kafka/client-ports.ts'
import { temporaryDirectory } from '../server-process.ts'

/** `settings` has the format of a connector's settings. */
export async function openSink(
  context: TestContext,
  type: SinkType,
  settings: Readonly<Record<string, unknown>>,
  dataPath = temporaryDirectory(context),
): Promise<Sink> {
  const services = {
    name: 'test',
    cluster: 'c1',
    kafka: createKafkaGateway(clientPorts()),
    kafkaClusterId: async () => undefined,
    sql: new NodeSources().sqlWriter,
    clock: new NodeClock(),
    backends: new NodeBackends(),
    fileAppends: new Semaphore(1),
    hashing: new NodeHashing(1),
    disk: await NodeDisk.open(dataPath),
    http: (limits: SourceLimits & { readonly answerBytesMax: number }) => new NodeHttp(limits),
  } as unknown as SinkServices
  const sink = type.open(type.schema.parse(settings), services)
  context.after(() => sink.close())
  return sink
}

/** The test record at a log position. Each position has a distinct id. */
export const recordAt = (position: number, payload: unknown = { temp: position }, parts: Partial<SinkRecord> = {}): SinkRecord =>
  recordOf(`plant/${position % 3}`, payload, { id: `7a7a7a7a-3-${position}`, ...parts })

/** Repeats the write until its outcome is not 'retry'. */
export async function writeWithRetry(sink: Sink, records: readonly SinkRecord[]): Promise<WriteOutcome> {
  return await until(async () => {
    const outcome = await sink.write(records)
    return outcome.kind !== 'retry' && outcome
  })
}

/** Writes the records one at a time, and resolves with the indexes of the refused ones. */
export async function refusedOf(sink: Sink, records: readonly SinkRecord[]): Promise<readonly number[]> {
  const refused: number[] = []
  for (const [index, record] of records.entries()) {
    const outcome = await sink.write([record])
    if (outcome.kind === 'refused' || (outcome.kind === 'done' && outcome.refused?.length === 1)) refused.push(index)
  }
  return refused
}

// SPDX-License-Identifier: Apache-2.0
// Page reads between two nodes over real sockets.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it, type TestContext } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ReadRequest, ReadResult } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { NodeClock } from '#runtime'
import { PAGE_STREAM, PageStreams, servePages } from '../../../../src/engine/cluster/page-streams.ts'
import { decodePageRequest, encodePage, encodeReadRequest } from '../../../../src/engine/cluster/read-wire.ts'
import { pair } from '../../server/grpc/grpc-test-node.ts'

const BATCHES = [10, 100_000, 100_000, 1_000_000, 5].map((size) => {
  const builder = new RecordBatchBuilder()
  builder.append(builder.topic('t'), 1, 0, 0, -1, Buffer.alloc(0), randomBytes(size), 0, size)
  return builder.build()
})

const pageAt = (from: number) => ({ from, next: BATCHES.length, atEnd: true, batches: BATCHES.slice(from) }) as ReadResult

/** Position -1 is out of range, and a read of -2 never ends. */
async function read({ from }: ReadRequest): Promise<ReadResult> {
  if (from === -1) throw new PlatformError(ERROR_CODES.offsetOutOfRange, 'not there')
  return from === -2 ? new Promise(() => {}) : pageAt(from)
}

async function setUp(context: TestContext, hasStream: boolean) {
  const [one, two] = await pair(context)
  const calls: number[] = []
  const readPage = async (bytes: Buffer): Promise<Buffer> => {
    calls.push(decodePageRequest(bytes).from)
    return encodePage(await read(decodePageRequest(bytes)))
  }
  const duplex = new Map(hasStream ? [[PAGE_STREAM, servePages({ read })]] : [])
  two.server.register('Log', { unary: new Map([['readPage', readPage]]), serverStream: new Map(), duplex })
  const pages = new PageStreams(one.client, new NodeClock())
  context.after(() => pages.stop())
  return { calls, readFrom: (from: number, deadlineMs = 30_000) => pages.unary(2, 'Log/readPage', encodeReadRequest({ from }), deadlineMs) }
}

for (const hasStream of [true, false])
  it(`concurrent reads get their own pages and errors from a host ${hasStream ? 'with' : 'without'} the stream`, async (context) => {
    const { calls, readFrom } = await setUp(context, hasStream)
    const positions = [0, 3, 4, 5]
    const failed = assert.rejects(readFrom(-1), { code: ERROR_CODES.offsetOutOfRange })
    const answers = await Promise.all(positions.map((from) => readFrom(from)))
    await failed
    assert.deepEqual(
      answers,
      positions.map((from) => encodePage(pageAt(from))),
    )
    assert.deepEqual(calls.sort(), hasStream ? [-1] : [-1, ...positions])
  })

it('a read that misses its deadline does not hold up the next', async (context) => {
  const { readFrom } = await setUp(context, true)
  await assert.rejects(readFrom(-2, 50), { code: ERROR_CODES.outcomeUnknown })
  assert.deepEqual(await readFrom(4), encodePage(pageAt(4)))
})

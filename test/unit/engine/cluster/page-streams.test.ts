// SPDX-License-Identifier: Apache-2.0
// Page reads between two nodes over real sockets.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it, type TestContext } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { DuplexListener } from '#contract/client/cluster/rpc'
import type { ReadRequest, ReadResult } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { NodeClock } from '#runtime'
import { PAGE_STREAM, PageStreams, servePages } from '../../../../src/engine/cluster/page-streams.ts'
import { decodePageRequest, encodePage, encodeReadRequest } from '../../../../src/engine/cluster/read-wire.ts'
import { HandClock } from '../../hand-clock.ts'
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

function slowHost() {
  const clock = new HandClock()
  const host = { listener: undefined as DuplexListener | undefined, ends: 0 }
  const duplex = (_node: number, _call: string, listener: DuplexListener) => {
    host.listener = listener
    return { write: () => true, end: () => void host.ends++, pause: () => {}, resume: () => {} }
  }
  const pages = new PageStreams({ duplex, unary: () => assert.fail('the stream serves every read') }, clock)
  /** Sends one byte of a reply, after most of a deadline. */
  const trickle = (id: number, isLast: boolean): void => {
    clock.pass(900)
    host.listener?.onMessage(Buffer.of(0, 0, 0, id, Number(isLast), id))
  }
  return { clock, host, trickle, backfill: () => pages.unary(2, 'Log/readAll', Buffer.alloc(0), 1_000) }
}

it('a read outlasts its deadline while its reply or an earlier one arrives, and is cancelled when that stops', async () => {
  const { clock, host, trickle, backfill } = slowHost()
  const [first, second, stalled] = [backfill(), backfill(), backfill()]
  for (const id of [1, 2]) for (let byte = 1; byte <= 10; byte++) trickle(id, byte === 10)
  assert.deepEqual([await first, await second], [Buffer.alloc(10, 1), Buffer.alloc(10, 2)])
  clock.pass(2_000)
  await assert.rejects(stalled, { code: ERROR_CODES.outcomeUnknown })
  assert.equal(host.ends, 1)
})

it('replies to later reads do not keep an unanswered one waiting', async () => {
  const { trickle, backfill } = slowHost()
  const unanswered = backfill()
  for (let id = 2; id < 7; id++) {
    void backfill()
    trickle(id, true)
  }
  await assert.rejects(unanswered, { code: ERROR_CODES.outcomeUnknown })
})

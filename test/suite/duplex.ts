// SPDX-License-Identifier: Apache-2.0
// What two-way streams between nodes must do. Run on sockets and on the simulator; how connections break is the concern of their own tests.
import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { DuplexHandler, DuplexListener, RpcDuplex, RpcPeer } from '#contract/client/cluster/rpc'

/** Opens streams from node 1, in its first incarnation, to the service `Test` of node 2. Node 3 is down. */
export type OpenDuplex = (call: string, listener: DuplexListener, to?: number) => RpcDuplex

export type DuplexFixture = (context: TestContext, duplex: ReadonlyMap<string, DuplexHandler>) => Promise<OpenDuplex>

/** Records one side's events, and wakes the waiters. */
export class Side implements DuplexListener {
  readonly frames: Buffer[] = []
  drains = 0
  end: { readonly error: PlatformError | undefined } | undefined
  peer: RpcPeer | undefined
  /** The service's end of the stream, once it is open. */
  stream: RpcDuplex | undefined
  /** Called with each frame after it is recorded. */
  readonly #answer: ((frame: Buffer, side: Side) => void) | undefined
  #waiting: (() => void)[] = []

  constructor(answer?: (frame: Buffer, side: Side) => void) {
    this.#answer = answer
  }

  readonly open: DuplexHandler = (stream, peer) => {
    this.stream = stream
    this.peer = peer
    this.#wake()
    return this
  }

  onMessage(frame: Buffer): void {
    assert.equal(this.end, undefined, 'nothing is told after the end')
    this.frames.push(frame)
    this.#answer?.(frame, this)
    this.#wake()
  }

  onDrain(): void {
    this.drains++
    this.#wake()
  }

  onEnd(error: PlatformError | undefined): void {
    assert.equal(this.end, undefined, 'a stream ends once')
    this.end = { error }
    this.#wake()
  }

  words(): readonly string[] {
    return this.frames.map(String)
  }

  hasEndedWith(code: ErrorCode, words = /./): boolean {
    return isPlatformError(this.end?.error, code) && words.test(this.end.error.message)
  }

  /** Resolves once the condition holds. It is checked on every event of this side. */
  async until(holds: () => boolean): Promise<void> {
    while (!holds())
      await new Promise<void>((resolve) => {
        this.#waiting.push(resolve)
      })
  }

  readonly ended = (): Promise<void> => this.until(() => this.end !== undefined)

  #wake(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const wake of waiting) wake()
  }
}

const numbers = (count: number): readonly string[] => Array.from({ length: count }, (_, ordinal) => String(ordinal))

/** Writes until backpressure starts, and returns the number of frames written. */
export function fill(stream: RpcDuplex, frame: Buffer): number {
  for (let count = 1; ; count++) if (!stream.write(frame)) return count
}

export function duplexSuite(name: string, create: DuplexFixture): void {
  describe(`two-way streams: ${name}`, () => {
    carrying(create)
    ending(create)
    backpressure(create)
  })
}

function carrying(create: DuplexFixture): void {
  it('ten thousand small frames round-trip in order, including those written before the connection is established', async (context) => {
    const service = new Side((frame, { stream }) => stream?.write(frame))
    const open = await create(context, new Map([['echo', service.open]]))
    const caller = new Side()
    const stream = open('Test/echo', caller)
    const sent = numbers(10_000)
    for (const word of sent) stream.write(Buffer.from(word))
    await caller.until(() => caller.frames.length === sent.length)
    assert.deepEqual(service.words(), sent)
    assert.deepEqual(caller.words(), sent)
    assert.deepEqual(service.peer, { nodeId: 1, bootEpoch: 1 })
    stream.end()
    await service.ended()
  })

  it('frames of any size arrive unchanged, including empty and multi-buffer ones', async (context) => {
    const service = new Side((frame, { stream }) => stream?.write(frame))
    const open = await create(context, new Map([['echo', service.open]]))
    const caller = new Side()
    const stream = open('Test/echo', caller)
    const sizes = [0, 1, 262_144, 0, 266_235, 266_236, 266_237, 7, 4 * 1024 * 1024, 532_472, 16_384]
    const frames = sizes.map((size, ordinal) => Buffer.alloc(size, `${ordinal}: `))
    for (const frame of frames) stream.write(frame)
    for (const frame of frames) stream.write([frame.subarray(0, 5), frame.subarray(5, 10_000), frame.subarray(10_000)])
    await caller.until(() => caller.frames.length === 2 * frames.length)
    for (const [ordinal, frame] of [...frames, ...frames].entries())
      assert.ok(caller.frames[ordinal]?.equals(frame), `the frame of ${frame.length} bytes`)
    stream.end()
  })

  it('a service may speak first', async (context) => {
    const greet: DuplexHandler = (stream) => {
      stream.write(Buffer.from('welcome'))
      return new Side()
    }
    const open = await create(context, new Map([['greet', greet]]))
    const caller = new Side()
    const stream = open('Test/greet', caller)
    await caller.until(() => caller.frames.length === 1)
    assert.deepEqual(caller.words(), ['welcome'])
    stream.end()
  })
}

function ending(create: DuplexFixture): void {
  it('either side can end the stream: the peer gets all frames first, and the closing side gets no event', async (context) => {
    const service = new Side()
    const open = await create(context, new Map([['talk', service.open]]))
    const first = new Side()
    const called = open('Test/talk', first)
    for (const word of numbers(100)) called.write(Buffer.from(word))
    called.end()
    await service.ended()
    assert.deepEqual(service.words(), numbers(100))
    assert.deepEqual(service.end, { error: undefined })
    assert.equal(first.end, undefined)

    const other = new Side()
    const another = await create(context, new Map([['talk', other.open]]))
    const second = new Side()
    another('Test/talk', second)
    await other.until(() => other.stream !== undefined)
    for (const word of numbers(100)) other.stream?.write(Buffer.from(word))
    other.stream?.end()
    await second.ended()
    assert.deepEqual(second.words(), numbers(100))
    assert.deepEqual(second.end, { error: undefined })
    assert.equal(other.end, undefined)
    assert.equal(other.stream?.write(Buffer.from('late')), false)
  })

  it('an error from either side arrives after the frames, with its code and message', async (context) => {
    const codes = Object.values(ERROR_CODES)
    const fail: DuplexHandler = (stream) =>
      new Side((frame) => {
        stream.write(Buffer.from('answer'))
        stream.end(new PlatformError(codes[frame.readUInt8()] ?? ERROR_CODES.internal, 'words: ü'))
      })
    const service = new Side()
    const open = await create(
      context,
      new Map([
        ['fail', fail],
        ['hear', service.open],
      ]),
    )
    for (const [ordinal, code] of codes.entries()) {
      const caller = new Side()
      open('Test/fail', caller).write(Buffer.from([ordinal]))
      await caller.ended()
      assert.ok(caller.hasEndedWith(code, /^words: ü$/), code.name)
      assert.deepEqual(caller.words(), ['answer'])
    }
    open('Test/hear', new Side()).end(new PlatformError(ERROR_CODES.fenced, 'too old'))
    await service.ended()
    assert.ok(service.hasEndedWith(ERROR_CODES.fenced, /^too old$/))
  })

  it("an exception ends the stream, whether thrown on open or by either side's frame handler", async (context) => {
    const refuse = (): never => {
      throw new PlatformError(ERROR_CODES.invalid, 'no such frame')
    }
    const service = new Side(refuse)
    const open = await create(
      context,
      new Map([
        ['open', refuse],
        ['read', service.open],
      ]),
    )
    const refused = new Side()
    open('Test/open', refused)
    await refused.ended()
    assert.ok(refused.hasEndedWith(ERROR_CODES.invalid, /no such frame/))

    const caller = new Side()
    const stream = open('Test/read', caller)
    stream.write(Buffer.from('first'))
    stream.write(Buffer.from('second'))
    await caller.ended()
    assert.ok(caller.hasEndedWith(ERROR_CODES.invalid, /no such frame/))
    assert.ok(service.hasEndedWith(ERROR_CODES.invalid))
    assert.deepEqual(service.words(), ['first'])
  })

  it('opening fails if the node is down or the service is unknown', async (context) => {
    const open = await create(context, new Map())
    const lost = new Side()
    open('Test/talk', lost, 3).write(Buffer.from('lost'))
    await lost.ended()
    assert.ok(lost.hasEndedWith(ERROR_CODES.unreachable))
    const unserved = new Side()
    open('Test/talk', unserved).write(Buffer.from('lost'))
    await unserved.ended()
    assert.ok(unserved.hasEndedWith(ERROR_CODES.notReady))
  })
}

function backpressure(create: DuplexFixture): void {
  it('a paused reader applies backpressure, and receives everything in order on resume', async (context) => {
    const service = new Side()
    const pausing: DuplexHandler = (stream, peer) => {
      stream.pause()
      return service.open(stream, peer)
    }
    const open = await create(context, new Map([['pause', pausing]]))
    const caller = new Side()
    const stream = open('Test/pause', caller)
    stream.pause()
    await service.until(() => service.stream !== undefined)
    for (const [writer, side, reader, readingSide] of [
      [stream, caller, service.stream, service],
      [service.stream, service, stream, caller],
    ] as const) {
      assert.ok(writer !== undefined && reader !== undefined)
      let sent = fill(writer, Buffer.alloc(65_536, 1))
      assert.equal(readingSide.frames.length, 0)
      reader.resume()
      await side.until(() => side.drains === 1)
      sent += fill(writer, Buffer.alloc(65_536, 2))
      await readingSide.until(() => readingSide.frames.length === sent)
      assert.deepEqual(
        readingSide.frames.map((frame) => frame[0]),
        readingSide.frames.map((frame) => frame[0]).sort(),
      )
    }
    stream.end()
  })

  it('a reader that pauses on a frame gets no further frame until it resumes', async (context) => {
    const service = new Side((_frame, { stream }) => stream?.pause())
    const open = await create(context, new Map([['step', service.open]]))
    const stream = open('Test/step', new Side())
    for (const word of numbers(20)) stream.write(Buffer.from(word))
    stream.end()
    for (let count = 1; count <= 20; count++) {
      await service.until(() => service.frames.length >= count)
      await new Promise((resolve) => setImmediate(resolve))
      assert.equal(service.frames.length, count)
      assert.equal(service.end, undefined)
      service.stream?.resume()
    }
    await service.ended()
    assert.deepEqual(service.words(), numbers(20))
  })
}

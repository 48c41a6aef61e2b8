// SPDX-License-Identifier: Apache-2.0
// Measures bidirectional streams between two processes on loopback: CPU time per frame at each end, and round-trip latency.
//
//   node dist/test/bench/nodes/node-streams.js [SECONDS FOR EACH SIZE = 3]
import { fork } from 'node:child_process'
import { once } from 'node:events'
import type { DuplexListener, RpcDuplex } from '#contract/client/cluster/rpc'
import { CryptoRandom, directSocket, NodeClock } from '#runtime'
import { createClusterGrpc } from '../../../src/server/grpc/index.ts'
import { RememberedPeers } from '../../unit/server/grpc/grpc-test-node.ts'

const MIB = 1024 * 1024
const SIZES = [100, 1024, 16 * 1024, 64 * 1024, 256 * 1024]

/** A process's CPU time in microseconds. */
interface Usage {
  readonly processor: number
  readonly frames: number
}

const processor = (): number => {
  const { user, system } = process.cpuUsage()
  return user + system
}

async function createNode(nodeId: number) {
  const logger = { log: () => undefined, scope: () => logger }
  const crash = (reason: Error): never => {
    throw reason
  }
  const metrics = { counter: () => ({ add: () => undefined }), gauge: () => undefined, histogram: () => ({ observe: () => undefined }) }
  const ports = { clock: new NodeClock(), random: new CryptoRandom(), logger, crash, metrics }
  const self = { clusterName: 'bench', nodeId, diskId: `disk-${nodeId}`, bootEpoch: 1, address: '' }
  const known = new RememberedPeers()
  const protection = { secret: '', tls: undefined }
  const grpc = createClusterGrpc(ports, self, known, { host: '127.0.0.1', port: 0, protection, messageBytesMax: 16 * MIB, directSocket })
  await grpc.server.start()
  return grpc
}

/** Runs in the child process: counts frames and reports their cost, or echoes them. */
async function serve(): Promise<void> {
  const { server } = await createNode(2)
  const nothing = { onDrain: () => undefined, onEnd: () => undefined }
  const take = (stream: RpcDuplex): DuplexListener => {
    let frames = 0
    const onMessage = (frame: Buffer): void => {
      frames++
      if (frame.length === 0) stream.write(Buffer.from(JSON.stringify({ processor: processor(), frames })))
    }
    return { ...nothing, onMessage }
  }
  const echo = (stream: RpcDuplex): DuplexListener => ({ ...nothing, onMessage: (frame) => void stream.write(frame) })
  const duplex = new Map([
    ['take', take],
    ['echo', echo],
  ])
  server.register('Bench', { unary: new Map(), serverStream: new Map(), duplex })
  process.send?.(String(server.addresses()[0]).replace('grpc ', ''))
}

class Caller implements DuplexListener {
  stream: RpcDuplex | undefined
  #heard: (frame: Buffer) => void = () => undefined
  #drained: () => void = () => undefined

  onMessage(frame: Buffer): void {
    this.#heard(frame)
  }

  onDrain(): void {
    this.#drained()
  }

  onEnd(error: Error | undefined): void {
    throw error ?? new Error('the stream has ended')
  }

  /** Writes a frame and resolves with the next one that comes. */
  ask(frame: Buffer): Promise<Buffer> {
    return new Promise((resolve) => {
      this.#heard = resolve
      this.stream?.write(frame)
    })
  }

  /** Writes a few frames in each turn, as a loaded node does, and respects backpressure. */
  async write(frame: Buffer, perTurn: number): Promise<void> {
    let isBlocked = false
    for (let count = 0; count < perTurn; count++) isBlocked = this.stream?.write(frame) === false
    await new Promise<void>((resolve) => {
      if (isBlocked) this.#drained = resolve
      else setImmediate(resolve)
    })
  }
}

async function measure(caller: Caller, size: number, perTurn: number, seconds: number): Promise<void> {
  const ask = async (): Promise<Usage> => JSON.parse(String(await caller.ask(Buffer.alloc(0)))) as Usage
  const frame = Buffer.alloc(size, 1)
  for (const endMs = performance.now() + 500; performance.now() < endMs; ) await caller.write(frame, perTurn)
  const before = await ask()
  const [ownBefore, beganMs] = [processor(), performance.now()]
  for (const endMs = beganMs + seconds * 1000; performance.now() < endMs; ) await caller.write(frame, perTurn)
  const after = await ask()
  const frames = after.frames - before.frames
  const elapsedMs = performance.now() - beganMs
  const [sender, receiver] = [(processor() - ownBefore) / frames, (after.processor - before.processor) / frames]
  process.stdout.write(
    `${String(size).padStart(7)} bytes, ${String(perTurn).padStart(3)} in a turn: sender ${sender.toFixed(1)} µs, receiver ${receiver.toFixed(1)} µs a frame; ` +
      `${Math.round((frames / elapsedMs) * 1000)} frames/s, ${((frames * size) / MIB / (elapsedMs / 1000)).toFixed(0)} MiB/s\n`,
  )
}

async function main(seconds: number): Promise<void> {
  const other = fork(new URL(import.meta.url), ['serve'])
  const [address] = (await once(other, 'message')) as [string]
  const { client, transport } = await createNode(1)
  transport.setPeers(new Map([[2, address]]))
  const open = (call: string): Caller => {
    const caller = new Caller()
    caller.stream = client.duplex(2, call, caller)
    return caller
  }
  const sink = open('Bench/take')
  for (const size of SIZES) for (const perTurn of [1, 50]) await measure(sink, size, perTurn, seconds)
  const echo = open('Bench/echo')
  const frame = Buffer.alloc(100)
  for (let count = 0; count < 2000; count++) await echo.ask(frame)
  const trips = 20_000
  const [ownBefore, beganMs] = [processor(), performance.now()]
  for (let count = 0; count < trips; count++) await echo.ask(frame)
  const tripUs = ((performance.now() - beganMs) * 1000) / trips
  process.stdout.write(
    `a lone round trip: ${tripUs.toFixed(0)} µs, ${((processor() - ownBefore) / trips).toFixed(0)} µs of processor time at the caller\n`,
  )
  other.kill()
  process.exit()
}

const [argument = '3'] = process.argv.slice(2)
await (argument === 'serve' ? serve() : main(Number(argument)))

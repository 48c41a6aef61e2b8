// SPDX-License-Identifier: Apache-2.0
// A snapshot on its way to another node: slow, and it may break in the middle, arrive twice, or arrive without its sender being told (R38, R40).

import type { NodeId, TransportHandler } from '#base/port/peer-transport'
import { type Incarnation, never } from '../../world/incarnation.ts'
import type { SimRandom } from '../../world/random.ts'
import type { World } from '../../world/world.ts'
import type { Bandwidth } from './bandwidth.ts'
import type { SnapshotConditions } from './conditions.ts'

export interface StreamDependencies {
  readonly world: World
  readonly random: SimRandom
  readonly bandwidth: Bandwidth
  passes(from: NodeId, to: NodeId): boolean
}

/** A limited line takes a chunk in slices, between which other connections get their share. */
const SLICE_BYTES = 16 * 1024

export class SnapshotStream {
  readonly from: NodeId
  readonly to: NodeId
  readonly #network: StreamDependencies
  readonly #sender: Incarnation
  readonly #receiver: Incarnation
  readonly #conditions: SnapshotConditions
  #broken: Error | undefined
  readonly #onBroken: ((reason: Error) => void)[] = []

  constructor(network: StreamDependencies, sender: Incarnation, receiver: Incarnation, conditions: SnapshotConditions) {
    this.from = sender.node
    this.to = receiver.node
    this.#network = network
    this.#sender = sender
    this.#receiver = receiver
    this.#conditions = conditions
  }

  isBetween(a: NodeId, b: NodeId): boolean {
    return (this.from === a && this.to === b) || (this.from === b && this.to === a)
  }

  abort(why: string): void {
    this.#break(new Error(`the snapshot from node ${this.from} to node ${this.to} broke: ${why}`))
  }

  #break(reason: Error): void {
    if (this.#broken !== undefined) return
    this.#broken = reason
    for (const tell of this.#onBroken) tell(this.#broken)
  }

  /** Resolves when the receiver has accepted the snapshot. Rejects on failure or an unknown outcome. */
  async carry(header: Buffer, chunks: AsyncIterable<Buffer>, handler: TransportHandler): Promise<void> {
    const received: Buffer[] = []
    const inbox = new ChunkQueue(this.#receiver)
    // A sender that dies while it reads its store never reaches the catch below.
    this.#onBroken.push((reason) => inbox.fail(reason))
    const taken = this.#handOver(handler, header, inbox)
    try {
      for await (const chunk of chunks) {
        if (this.#network.bandwidth.isLimited(this.to)) await this.#transmit(chunk.length)
        await this.#pass(this.#receiver)
        received.push(Buffer.from(chunk))
        inbox.push(chunk)
      }
      await this.#pass(this.#receiver)
      inbox.end()
    } catch (error) {
      inbox.fail(error)
      throw error
    }
    await this.#orBroken(taken)
    this.#repeat(handler, header, received)
    if (this.#network.random.chance(this.#conditions.denyRatio)) throw new Error('the answer to a snapshot was lost')
  }

  async #transmit(bytes: number): Promise<void> {
    const { world, bandwidth } = this.#network
    for (let left = bytes; left > 0; left -= SLICE_BYTES) {
      const delayMs = bandwidth.transmit(this.to, Math.min(left, SLICE_BYTES))
      await this.#orBroken(new Promise<void>((resolve) => void world.schedule('network', this.#receiver, delayMs, resolve)))
    }
  }

  /** Simulates one network hop, and continues in `incarnation`. */
  async #pass(incarnation: Incarnation): Promise<void> {
    const { world, random } = this.#network
    const step = new Promise<void>((resolve) => {
      world.schedule('network', incarnation, random.delayMs(this.#conditions.chunkMs), resolve)
    })
    await this.#orBroken(step)
    if (random.chance(this.#conditions.breakRatio)) this.abort('of itself')
    if (!this.#network.passes(this.from, this.to)) this.abort('nothing gets through')
    if (this.#broken !== undefined) throw this.#broken
  }

  /** Streams the chunks to the receiver. The promise settles in the sender's process. */
  #handOver(handler: TransportHandler, header: Buffer, chunks: AsyncIterable<Buffer>): Promise<void> {
    const { world } = this.#network
    const taken = new Promise<void>((resolve, reject) => {
      const answer = (settle: () => void): void => {
        world.schedule('network', this.#sender, this.#network.random.delayMs(this.#conditions.chunkMs), settle)
      }
      world.schedule('network', this.#receiver, 0, () => {
        this.#receiver.guard(handler.onSnapshot(this.from, header, chunks)).then(
          () => answer(resolve),
          (error: unknown) => answer(() => reject(error)),
        )
      })
    })
    taken.catch((error: Error) => this.#break(error))
    return taken
  }

  #orBroken<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#broken !== undefined) return reject(this.#broken)
      this.#onBroken.push(reject)
      work.then(resolve, reject)
    })
  }

  #repeat(handler: TransportHandler, header: Buffer, received: readonly Buffer[]): void {
    const { world, random } = this.#network
    if (!random.chance(this.#conditions.repeatRatio)) return
    world.schedule('network', this.#receiver, random.fraction() * 5_000, () => {
      // The outcome is ignored.
      handler.onSnapshot(this.from, header, again(received)).catch(() => {})
    })
  }
}

async function* again(chunks: readonly Buffer[]): AsyncGenerator<Buffer, void> {
  yield* chunks
}

/** Chunks that have arrived, for the receiver to take at its own pace. A process that has ended waits for ever. */
class ChunkQueue implements AsyncIterable<Buffer> {
  readonly #incarnation: Incarnation
  readonly #chunks: Buffer[] = []
  #ended = false
  #failure: unknown
  #wake: (() => void) | undefined

  constructor(incarnation: Incarnation) {
    this.#incarnation = incarnation
  }

  push(chunk: Buffer): void {
    this.#chunks.push(chunk)
    this.#wake?.()
  }

  end(): void {
    this.#ended = true
    this.#wake?.()
  }

  fail(reason: unknown): void {
    this.#failure = reason
    this.#wake?.()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Buffer, void> {
    for (;;) {
      if (!this.#incarnation.alive) return never()
      const chunk = this.#chunks.shift()
      if (chunk !== undefined) yield chunk
      else if (this.#failure !== undefined) throw this.#failure
      else if (this.#ended) return
      else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
      }
    }
  }
}

// SPDX-License-Identifier: Apache-2.0
// Runs CPU-heavy work in worker threads.
import { MessageChannel, receiveMessageOnPort, type TransferListItem, Worker } from 'node:worker_threads'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Thread, Threads } from '#base/port/threads'
import { threadModule } from './program/own-program.ts'

/** These jobs create mostly short-lived objects; a smaller young generation spends too long collecting them. */
const YOUNG_MIB = 64

/**
 * Runs a program module to completion in a thread, with `input` and the port `output` as its `workerData`. Returns the posted
 * messages, deserialized lazily so that the caller can spread them over event-loop turns. Rejects with the module's error or
 * ERR_WORKER_OUT_OF_MEMORY.
 */
export async function runThread(name: string, input: unknown): Promise<Iterable<unknown>> {
  const module = threadModule(name)
  const { port1, port2 } = new MessageChannel()
  try {
    await new Promise<void>((resolve, reject) => {
      const worker = new Worker(module, {
        eval: typeof module === 'string',
        workerData: { input, output: port2 },
        transferList: [port2 as TransferListItem],
        resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MIB },
      })
      worker.on('error', reject)
      worker.on('exit', () => resolve())
    })
  } catch (error) {
    port1.close()
    throw error
  }
  return {
    *[Symbol.iterator]() {
      for (let piece = receiveMessageOnPort(port1); piece !== undefined; piece = receiveMessageOnPort(port1)) yield piece.message as unknown
      port1.close()
    },
  }
}

/** Long-lived threads that run one job at a time. */
export const nodeThreads: Threads = { start: (module, heapBytesMax) => new NodeThread(module, heapBytesMax) }

class NodeThread implements Thread {
  readonly #worker: Worker
  #pending: { resolve(result: unknown): void; reject(reason: Error): void } | undefined
  /** Why the thread has ended. */
  #failure: Error | undefined

  constructor(name: string, heapBytesMax: number) {
    const module = threadModule(name)
    this.#worker = new Worker(module, {
      eval: typeof module === 'string',
      resourceLimits: { maxOldGenerationSizeMb: heapBytesMax / 2 ** 20 },
    })
    this.#worker.on('message', (result) => this.#pending?.resolve(result))
    this.#worker.on('error', (cause: NodeJS.ErrnoException) => {
      const isOutOfMemory = cause.code === 'ERR_WORKER_OUT_OF_MEMORY'
      this.#fail(isOutOfMemory ? new PlatformError(ERROR_CODES.tooLarge, 'the work takes too much memory', { cause }) : cause)
    })
    this.#worker.on('exit', () => this.#fail(new Error(`the thread ${name} has ended`)))
  }

  run(job: unknown, moved: readonly ArrayBuffer[]): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined) return reject(this.#failure)
      this.#pending = { resolve, reject }
      this.#worker.postMessage(job, moved)
    })
  }

  async end(): Promise<void> {
    await this.#worker.terminate()
  }

  #fail(reason: Error): void {
    this.#failure ??= reason
    this.#pending?.reject(this.#failure)
  }
}

// SPDX-License-Identifier: Apache-2.0
// A Kafka client that allocates no memory for the bytes it moves. An ordinary client in Node.js needs as much CPU time as the node that it
// is to measure.
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { TestScope } from '../../cluster/server-process.ts'

const SIZE_BYTES = 4
/** More than all responses in flight at once. */
const MEMORY_BYTES = 4 * 1024 * 1024

export class BulkClient {
  readonly #socket: Socket
  readonly #memory = Buffer.alloc(MEMORY_BYTES)
  readonly #waiting: ((frame: Buffer) => void)[] = []
  #filled = 0

  private constructor(port: number) {
    const onread = { buffer: () => this.#memory.subarray(this.#filled), callback: (length: number) => this.#receive(length) }
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true, onread })
  }

  static async connect(context: TestScope, port: number): Promise<BulkClient> {
    const client = new BulkClient(port)
    await once(client.#socket, 'connect')
    context.after(() => void client.#socket.destroy())
    return client
  }

  /** `request` is a frame with its size, and may be sent many times. `read` is given the response without its size, and must not keep it. */
  call<Result>(request: Buffer, read: (response: Buffer) => Result): Promise<Result> {
    this.#socket.write(request)
    return new Promise((resolve) => this.#waiting.push((frame) => resolve(read(frame))))
  }

  #receive(length: number): boolean {
    const memory = this.#memory
    let at = 0
    this.#filled += length
    while (this.#filled - at >= SIZE_BYTES) {
      const end = at + SIZE_BYTES + memory.readInt32BE(at)
      if (end > this.#filled) break
      this.#waiting.shift()?.(memory.subarray(at + SIZE_BYTES, end))
      at = end
    }
    if (at > 0) memory.copyWithin(0, at, this.#filled)
    this.#filled -= at
    return true
  }
}

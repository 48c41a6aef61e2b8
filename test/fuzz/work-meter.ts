// SPDX-License-Identifier: Apache-2.0
// Counts the work of the product's code, whatever the speed of the machine: executed blocks, from V8's coverage counters, and the bytes
// of the buffers that it allocates. Create the meter before that code first runs, in a process of its own.
import { Session } from 'node:inspector'

export interface Work {
  readonly steps: number
  readonly allocatedBytes: number
}

export class WorkMeter {
  readonly #session = new Session()
  #allocatedBytes = 0

  constructor() {
    this.#session.connect()
    this.#session.post('Profiler.enable')
    this.#session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
    for (const name of ['alloc', 'allocUnsafe'] as const) {
      const allocate: (size: number, ...rest: never[]) => Buffer<ArrayBuffer> = Buffer[name]
      Buffer[name] = (size: number, ...rest: unknown[]) => {
        this.#allocatedBytes += size
        return allocate(size, ...(rest as never[]))
      }
    }
  }

  /** The work since the previous call. */
  take(): Work {
    const work = { allocatedBytes: this.#allocatedBytes, steps: this.#takeSteps() }
    this.#allocatedBytes = 0
    return work
  }

  /** A session on the same thread answers synchronously. */
  #takeSteps(): number {
    let steps = 0
    this.#session.post('Profiler.takePreciseCoverage', (error, { result }) => {
      if (error !== null) throw error
      for (const { url, functions } of result)
        if (url.includes('/dist/src/')) for (const { ranges } of functions) for (const { count } of ranges) steps += count
    })
    return steps
  }
}

// SPDX-License-Identifier: Apache-2.0
// The worker thread shared by a node's searches. It runs one job at a time, so a crash or timeout fails only that job's request
// (D-941).

import { withTimeout } from '#base/async/deadline'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { Thread, Threads } from '#base/port/threads'
import type { SearchJob, SearchJobResults } from './search-job.ts'

const MODULE = 'dist/roles/search-thread.js'
const HEAP_BYTES_MAX = 512 * 1024 * 1024
/** A job takes milliseconds. */
export const JOB_MS_MAX = 10_000
/** A check and a thread's first job load modules, which takes long on a busy machine. */
const LOADING_MS_MAX = 60_000
export const IDLE_MS = 60_000

export class SearchWorker {
  readonly #clock: Clock
  readonly #threads: Threads | undefined
  #thread: Thread | undefined
  #idle: Timer | undefined
  /** The tail of the job queue. Each request submits one job at a time, so requests are served round-robin. */
  #queue: Promise<unknown> = Promise.resolve()
  #isStopped = false

  constructor(clock: Clock, threads: Threads | undefined) {
    this.#clock = clock
    this.#threads = threads
  }

  /** `requireWanted` runs just before the job and throws to cancel it. */
  run<J extends SearchJob>(job: J, requireWanted: () => void): Promise<SearchJobResults[J['kind']]> {
    const result = this.#queue.then(() => {
      requireWanted()
      return this.#execute(job)
    })
    this.#queue = result.catch(() => {})
    return result as Promise<SearchJobResults[J['kind']]>
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#end()
  }

  async #execute(job: SearchJob): Promise<unknown> {
    if (this.#threads === undefined) throw new PlatformError(ERROR_CODES.platformUnsupported, 'searches need threads')
    this.#requireRunning()
    this.#idle?.cancel()
    const limitMs = job.kind === 'check' || this.#thread === undefined ? LOADING_MS_MAX : JOB_MS_MAX
    this.#thread ??= this.#threads.start(MODULE, HEAP_BYTES_MAX)
    try {
      const asked = this.#thread.run(job, job.kind === 'check' ? [] : [job.records.batches.buffer as ArrayBuffer])
      const result = await withTimeout(this.#clock, limitMs, asked, overrun)
      this.#requireRunning()
      this.#idle = this.#clock.after(IDLE_MS, () => void this.#end())
      return result
    } catch (error) {
      await this.#end()
      this.#requireRunning()
      throw error
    }
  }

  #requireRunning(): void {
    if (this.#isStopped) throw new PlatformError(ERROR_CODES.stopping, 'the node is stopping')
  }

  async #end(): Promise<void> {
    const thread = this.#thread
    this.#thread = undefined
    this.#idle?.cancel()
    await thread?.end()
  }
}

const overrun = (): PlatformError =>
  new PlatformError(ERROR_CODES.tooLarge, 'the expressions take too long for a few messages: make them simpler')

// SPDX-License-Identifier: Apache-2.0
// Worker threads for jobs that would block the event loop.

export interface Thread {
  /**
   * Runs one job at a time. The buffers in `moved` are transferred, not copied. Rejects if the thread ends, with tooLarge if it ran
   * out of memory.
   */
  run(job: unknown, moved: readonly ArrayBuffer[]): Promise<unknown>
  /** Terminates the thread, even during a job. */
  end(): Promise<void>
}

export interface Threads {
  /** `module` is a program file that replies once to each message, such as 'dist/roles/search-thread.js'. */
  start(module: string, heapBytesMax: number): Thread
}

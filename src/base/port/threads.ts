// SPDX-License-Identifier: Apache-2.0
// Threads that do work which would hold the event loop for long.

export interface Thread {
  /**
   * Gives a job to the thread and resolves with its result; one job at a time. `moved` is memory of the job that is handed over, not copied.
   * Rejects when the thread has ended or ends meanwhile: with tooLarge when it has run out of memory.
   */
  ask(job: unknown, moved: readonly ArrayBuffer[]): Promise<unknown>
  /** Ends the thread, also in the middle of a job. */
  end(): Promise<void>
}

export interface Threads {
  /** `module`: a file of the program that answers each message with one message, such as 'dist/roles/search-thread.js'. */
  start(module: string, heapBytesMax: number): Thread
}

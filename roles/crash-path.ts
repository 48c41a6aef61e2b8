// SPDX-License-Identifier: Apache-2.0
// Terminates a failed process: writes the final log line, closes the store, and exits.
//
// Closing the store joins RocksDB's threads. If `exit` destroyed their globals first, the process would abort without an exit code.
import { isPlatformError } from '#base/error'
import type { Kv } from '#base/port/kv'

/** Deadline for closing the store, since a hung store is often the cause of the crash. */
const CLOSE_MS = 500

export interface CrashPathEffects {
  /** Writes a line to standard error. */
  readonly say: (line: string) => void
  readonly after: (delayMs: number, fire: () => void) => void
  readonly exit: (code: number) => void
  /** Sends SIGKILL. A normal exit would wait forever for the threads of a hung store. */
  readonly kill: () => void
}

export class CrashPath {
  readonly #effects: CrashPathEffects
  #store: Pick<Kv, 'close'> | undefined
  #isExiting = false

  constructor(effects: CrashPathEffects) {
    this.#effects = effects
  }

  /** True once the final line is written; nothing may be logged after it. */
  get isExiting(): boolean {
    return this.#isExiting
  }

  /** Registers the store to close before exiting. */
  closeOnExit(store: Pick<Kv, 'close'>): void {
    this.#store = store
  }

  /**
   * Exits because of an error; only the first call has an effect.
   *
   * After a `PlatformError`, the event loop keeps running while the store closes: the failed component has already halted, and
   * anything acknowledged meanwhile is durable in the log. Any other error is a bug, and exits immediately.
   */
  crash(reason: unknown, exitCode: number): void {
    this.#end(`fatal: ${formatFatal(reason)}`, exitCode, isPlatformError(reason) ? this.#store : undefined)
  }

  /** Like `crash`, with a preformatted message. */
  end(line: string, exitCode: number): void {
    this.#end(line, exitCode, this.#store)
  }

  #end(line: string, exitCode: number, store: Pick<Kv, 'close'> | undefined): void {
    if (this.#isExiting) return
    this.#isExiting = true
    const { say, after, exit, kill } = this.#effects
    say(line)
    const leave = (): void => exit(exitCode)
    if (store === undefined) leave()
    else {
      after(CLOSE_MS, kill)
      // Exits even if closing fails.
      store.close().then(leave, leave)
    }
  }
}

/** Formats an error on one line: the message of a `PlatformError`, or the stack trace of a bug. */
export function formatFatal(reason: unknown): string {
  if (!(reason instanceof Error)) return `a non-Error value was thrown: ${String(reason)}`
  const words = isPlatformError(reason) ? reason.message : (reason.stack ?? reason.message)
  return words.replaceAll(/\s*\n\s*/g, ' | ')
}

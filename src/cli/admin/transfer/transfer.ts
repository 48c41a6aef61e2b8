// SPDX-License-Identifier: Apache-2.0
// What `messages export` and `messages import` share: progress on standard error, and patience with a node that asks to try again.
import { backoffMs } from '#base/async/backoff'
import { sleep } from '#base/async/sleep'
import type { Target } from '../admin-client.ts'
import type { Command } from '../command.ts'
import type { Values } from '../command-line.ts'
import type { Shell } from '../shell.ts'

const REPORT_INTERVAL_MS = 2000
const PATIENCE_MS = 60_000
const RETRY = { initialMs: 100, maxMs: 2000 } as const

export interface Transfer {
  readonly shell: Shell
  readonly target: Target
  readonly command: Command
  readonly values: Values
}

export const messageCount = (count: number): string => `${count} ${count === 1 ? 'message' : 'messages'}`

export class Progress {
  readonly #shell: Shell
  readonly #participle: string
  #reportedMs: number
  #advancedMs: number
  #retries = 0
  count = 0

  constructor(shell: Shell, participle: 'exported' | 'imported') {
    this.#shell = shell
    this.#participle = participle
    this.#reportedMs = this.#advancedMs = shell.clock.monotonic()
  }

  get text(): string {
    return `${messageCount(this.count)} ${this.#participle}`
  }

  advance(messages: number): void {
    this.count += messages
    this.#advancedMs = this.#shell.clock.monotonic()
    this.#retries = 0
    this.#report(`${this.text} so far`)
  }

  /** Pauses before another attempt. Resolves with false, at once, if nothing has advanced for `patienceMs`. */
  async wait(reason: string, patienceMs = PATIENCE_MS): Promise<boolean> {
    const { clock } = this.#shell
    if (clock.monotonic() - this.#advancedMs >= patienceMs) return false
    this.#report(`${this.text} so far; waiting: ${reason}`)
    await sleep(clock, backoffMs(RETRY, this.#retries++))
    return true
  }

  #report(text: string): void {
    const nowMs = this.#shell.clock.monotonic()
    if (nowMs - this.#reportedMs < REPORT_INTERVAL_MS) return
    this.#reportedMs = nowMs
    this.#shell.err(`${text}\n`)
  }
}

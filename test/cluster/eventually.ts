// SPDX-License-Identifier: Apache-2.0
// How tests wait in real time: by polling, with a deadline. A wait that times out fails with the logs of the nodes.
import { AssertionError } from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import { nodeLogs } from './node-logs.ts'

export interface WaitOptions {
  /** Describes the wait in the failure; by default the source of the condition. A function is called at the deadline. */
  readonly what?: string | (() => string)
  readonly timeoutMs?: number
  /** The longest pause between two attempts. The first pauses are shorter. */
  readonly intervalMs?: number
}

const TIMEOUT_MS = 120_000
const INTERVAL_MS = 50

/** Polls until `condition` returns something other than false or undefined, and resolves with that. An exception ends the wait. */
export async function until<T>(
  condition: () => T | false | undefined | Promise<T | false | undefined>,
  { what = String(condition), timeoutMs = TIMEOUT_MS, intervalMs = INTERVAL_MS }: WaitOptions = {},
): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  const deadline = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => {
      timer = undefined
      resolve(undefined)
    }, timeoutMs)
  })
  try {
    for (let pauseMs = intervalMs / 16; timer !== undefined; pauseMs = Math.min(2 * pauseMs, intervalMs)) {
      // The deadline also ends an attempt that hangs.
      const result = await Promise.race([condition(), deadline])
      if (result !== false && result !== undefined) return result
      await pause(pauseMs)
    }
  } finally {
    clearTimeout(timer)
  }
  throw new Error(`timed out after ${timeoutMs / 1000} s: ${typeof what === 'string' ? what : what()}\n${nodeLogs()}`)
}

/** `until` for a condition written as assertions: retries `check` while one fails, and reports the last failure at the deadline. */
export async function eventually<T>(check: () => T | Promise<T>, options: Omit<WaitOptions, 'what'> = {}): Promise<T> {
  let failure = String(check)
  const attempt = async (): Promise<{ readonly value: T } | undefined> => {
    try {
      return { value: await check() }
    } catch (error) {
      if (!(error instanceof AssertionError)) throw error
      failure = error.message
      return undefined
    }
  }
  return (await until(attempt, { timeoutMs: TIMEOUT_MS / 2, ...options, what: () => failure })).value
}

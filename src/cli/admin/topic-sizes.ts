// SPDX-License-Identifier: Apache-2.0
// Waits for a measurement of stored topics, and words its totals.
import { sleep } from '#base/async/sleep'
import { parseRfc3339 } from '#base/text/rfc3339'
import { cellText } from '../text/value-text.ts'
import { type ApiResult, type Call, callAdmin, type Target } from './admin-client.ts'
import type { Command } from './command.ts'
import type { Shell } from './shell.ts'

export interface SizesReply {
  readonly data: readonly unknown[]
  readonly meta: Readonly<Record<'topics' | 'messages' | 'bytes', number> & Record<'isEstimate' | 'isComplete', boolean>> & {
    readonly measuredAt: string
  }
}

const POLL_MS = 1000
/** An older result says how old it is. */
const CURRENT_MS = 10_000

export async function awaitSizes(shell: Shell, target: Target, command: Command, call: Call): Promise<ApiResult> {
  for (;;) {
    const result = await callAdmin(shell, target, command, call)
    if (result.kind === 'failed') return result
    const { isComplete, topics } = (result.reply as SizesReply).meta
    if (isComplete) return result
    shell.err(`measuring: ${topics} topics so far\n`)
    await sleep(shell.clock, POLL_MS)
  }
}

export function totalText({ meta: { topics, messages, bytes, isEstimate, measuredAt } }: SizesReply, nowMs: number): string {
  const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`
  const age = nowMs - (parseRfc3339(measuredAt) ?? nowMs) > CURRENT_MS ? `, as of ${cellText(measuredAt, 'time', nowMs)}` : ''
  return `total: ${isEstimate ? 'about ' : ''}${cellText(bytes, 'bytes', nowMs)} in ${counted(messages, 'message')} of ${counted(topics, 'topic')}${age}\n`
}

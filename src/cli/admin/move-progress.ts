// SPDX-License-Identifier: Apache-2.0
// Follows a move of messages until it ends. The move runs on its node, so interrupting the command does not cancel it.
import { sleep } from '#base/async/sleep'
import { printable } from '../text/terminal-text.ts'
import { type ApiResult, callAdmin, type Target } from './admin-client.ts'
import type { Command } from './command.ts'
import type { Shell } from './shell.ts'

export interface MoveReply {
  readonly id: string
  readonly state: 'running' | 'done' | 'stopped' | 'cancelled'
  readonly total: number
  readonly moved: number
  readonly skipped: number
  readonly problem?: string
}

const POLL_MS = 1_000

/** Reports progress on standard error. Resolves with the final reply, or with the failure of a poll. */
export async function followMove(shell: Shell, target: Target, command: Command, started: ApiResult): Promise<ApiResult> {
  let result = started
  while (result.kind !== 'failed' && (result.reply as MoveReply).state === 'running') {
    const { id, moved, total } = result.reply as MoveReply
    if (result === started)
      shell.err(`the move goes on if you interrupt this command; robustmq ctl message-moves cancel ${printable(id)} ends it\n`)
    shell.err(`${moved} of ${total} moved\n`)
    await sleep(shell.clock, POLL_MS)
    result = await callAdmin(shell, target, command, {
      method: 'GET',
      path: `/moves/${encodeURIComponent(id)}`,
      query: {},
      body: undefined,
    })
  }
  return result
}

/** Undefined if the move has done all that was asked. */
export function shortfallOf({ state, skipped, problem = '' }: MoveReply): string | undefined {
  if (state === 'cancelled') return 'the move was cancelled; the other messages stay where they were'
  if (state === 'stopped') return `the move has stopped, and the other messages stay where they were: ${printable(problem)}`
  return skipped === 0 ? undefined : `${skipped} skipped, which stay where they were; the first because ${printable(problem)}`
}

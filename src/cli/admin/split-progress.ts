// SPDX-License-Identifier: Apache-2.0
// Follows a split until it ends. The cluster carries it out, so interrupting the command does not cancel it.
import { sleep } from '#base/async/sleep'
import type { SplitKind, SplitStep } from '#contract/client/cluster/group-split'
import { printable } from '../text/terminal-text.ts'
import { type ApiResult, callAdmin, isTransient, type Target } from './admin-client.ts'
import type { Command } from './command.ts'
import type { Shell } from './shell.ts'

interface SplitReply {
  readonly kind: SplitKind
  readonly groups?: number
  readonly split?: { readonly state: 'waiting' | 'running' | 'done'; readonly from: number; readonly to: number }
  readonly step?: SplitStep
  readonly problem?: string
}

const POLL_MS = 500
/** Polls may fail for this long, as they do while the node restarts or a leader is elected. */
const OUTAGE_MS_MAX = 60_000
const ADVICE = 'robustmq ctl cluster splits shows its progress'
const ORDER_WARNING = 'warning: with several stripes, only topics with one order_by key keep their order across topics\n'

/** Reports progress on standard error. Resolves with the kind's final `SplitReply`, or with a failure. */
export async function followSplit(shell: Shell, target: Target, command: Command, kind: unknown, started: ApiResult): Promise<ApiResult> {
  if (started.kind === 'failed') return started
  let result: ApiResult = started
  let answeredMs = shell.clock.monotonic()
  let shown: string | undefined
  for (;;) {
    let line: string
    if (result.kind === 'failed') {
      if (!isTransient(result.code) || shell.clock.monotonic() - answeredMs > OUTAGE_MS_MAX)
        return { ...result, problem: `${result.problem}\nthe split continues; ${ADVICE}` }
      line = `progress is unknown: ${result.problem}`
    } else {
      const reply = (result.reply as { readonly data: readonly SplitReply[] }).data.find((each) => each.kind === kind)
      if (reply?.split === undefined || reply.split.state === 'done') return { kind: 'done', reply }
      if (result === started && kind === 'stripes' && reply.split.from === 1) shell.err(ORDER_WARNING)
      answeredMs = shell.clock.monotonic()
      line = progressText(reply, reply.split.to)
    }
    if (shown === undefined) shell.err(`the split continues if you interrupt this command; ${ADVICE}\n`)
    if (line !== shown) shell.err(`${line}\n`)
    shown = line
    await sleep(shell.clock, POLL_MS)
    result = await callAdmin(shell, target, command, { method: 'GET', path: '/splits', query: {}, body: undefined })
  }
}

export const countText = (kind: unknown, groups: unknown): string =>
  `${groups} ${kind === 'stripes' ? 'stripe' : `${kind} group`}${groups === 1 ? '' : 's'}`

function progressText({ kind, groups, step, problem }: SplitReply, to: number): string {
  const parts = [
    `${groups ?? '?'} of ${countText(kind, to)}`,
    step && `splitting group ${step.child} off ${step.parent}: ${step.phase}`,
    step?.movedRows === undefined ? undefined : `${step.movedRows} rows moved`,
    problem,
  ]
  return printable(parts.filter((part) => part !== undefined).join('; '))
}

// SPDX-License-Identifier: Apache-2.0
// Sends a change and reports its effects. Only a command that is declared to ask does so, because scripts rely on the others.
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '#contract/change/effect'
import { effectsIn, effectsText } from '../text/effect-text.ts'
import { type ApiResult, type Call, callAdmin, type Target } from './admin-client.ts'
import type { Command } from './command.ts'
import type { Shell } from './shell.ts'

/** A warning must not keep an operator from a repair. A node gives up its estimates sooner than this. */
const WARNING_MS_MAX = 2000

export function withoutEffects(reply: unknown): unknown {
  const { effects: _, ...rest } = (reply ?? {}) as { readonly effects?: unknown }
  return rest
}

/** Prints the effects on standard error. `isConfirmed` is the --yes option. */
export async function callWithEffects(
  shell: Shell,
  target: Target,
  command: Command,
  call: Call,
  isConfirmed: boolean,
): Promise<ApiResult> {
  if (command.preview === undefined) {
    const result = await callAdmin(shell, target, command, call)
    if (result.kind === 'done' && command.noticesOf !== undefined) shell.err(effectsText(command.noticesOf(result.reply)))
    return result
  }
  const confirm = command.preview === 'asks' && !isConfirmed ? shell.confirm : undefined
  const dryRun = { ...call, query: { ...call.query, dryRun: true } }
  let expected: readonly Effect[] = []
  if (confirm !== undefined) {
    const preview = await callAdmin(shell, target, command, dryRun)
    if (preview.kind === 'failed') return preview
    if (effectsIn(preview.reply).length > 0) {
      shell.err(effectsText(effectsIn(preview.reply)))
      if (await confirm('Apply this change?')) return await callAdmin(shell, target, command, call)
      return { kind: 'failed', problem: 'nothing was changed', isUsage: false, code: ERROR_CODES.conflict.name }
    }
  } else if (command.shows === 'nothing' || command.shows === 'erasure') {
    // Such a route may have no reply to carry the effects. If the dry run fails, the change itself reports the failure.
    const preview = await callAdmin(shell, target, command, { ...dryRun, idleTimeoutMs: WARNING_MS_MAX })
    if (preview.kind === 'done') expected = effectsIn(preview.reply)
  }
  const result = await callAdmin(shell, target, command, call)
  if (result.kind === 'done') shell.err(effectsText(result.reply === undefined ? expected : effectsIn(result.reply)))
  return result
}

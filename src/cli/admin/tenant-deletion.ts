// SPDX-License-Identifier: Apache-2.0
// Deletes a tenant and follows its erasure. The cluster carries that out, so interrupting the command does not cancel it.

import { sleep } from '#base/async/sleep'
import { ERROR_CODES } from '#base/error-code'
import { type ApiResult, type Call, callAdmin, isTransient, type Target } from './admin-client.ts'
import type { Command } from './command.ts'
import { callWithEffects } from './preview.ts'
import type { Shell } from './shell.ts'

interface TenantReply {
  readonly name: string
  readonly id: number
}

const POLL_MS = 500
const REPORT_MS = 10_000
/** Polls may fail for this long, as they do while the node restarts or a leader is elected. */
const OUTAGE_MS_MAX = 60_000
const ADVICE = 'robustmq ctl tenants lists the tenant until it is erased'

/** What the tenant holds. */
export const previewDeletion = (shell: Shell, target: Target, command: Command, { path }: Call): Promise<ApiResult> =>
  callAdmin(shell, target, command, { method: 'GET', path: `${path}/usage`, query: {}, body: undefined })

/** Reports progress on standard error. */
export async function deleteTenant(shell: Shell, target: Target, command: Command, call: Call): Promise<ApiResult> {
  const read = (path: string, query = {}): Promise<ApiResult> =>
    callAdmin(shell, target, command, { method: 'GET', path, query, body: undefined })
  if (call.query['confirm'] === undefined) {
    const problem = 'this erases all data of the tenant: repeat its name with --confirm, or see what it holds with --dry-run'
    return { kind: 'failed', problem, isUsage: true, code: ERROR_CODES.invalid.name }
  }
  const before = await read(call.path)
  if (before.kind === 'failed') return before
  const deleted = await callWithEffects(shell, target, command, call, true)
  if (deleted.kind === 'failed') return deleted
  const { name, id } = before.reply as TenantReply
  shell.err(`erasing; that continues if you interrupt this command; ${ADVICE}\n`)
  const startMs = shell.clock.monotonic()
  let [answeredMs, reportedMs] = [startMs, startMs]
  for (;;) {
    await sleep(shell.clock, POLL_MS)
    const result = await read('/tenants', { after: name })
    const nowMs = shell.clock.monotonic()
    if (result.kind === 'done') {
      if (!(result.reply as { readonly data: readonly TenantReply[] }).data.some((tenant) => tenant.id === id)) return deleted
      answeredMs = nowMs
    } else if (!isTransient(result.code) || nowMs - answeredMs > OUTAGE_MS_MAX)
      return { ...result, problem: `${result.problem}\nerasing continues; ${ADVICE}` }
    if (nowMs - reportedMs < REPORT_MS) continue
    reportedMs = nowMs
    shell.err(`still erasing after ${Math.round((nowMs - startMs) / 1000)} s; it ends only when every node is up\n`)
  }
}

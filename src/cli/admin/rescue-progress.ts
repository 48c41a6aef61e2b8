// SPDX-License-Identifier: Apache-2.0
// Starts a rescue, uploads its backup file, and follows it until it ends.
import { sleep } from '#base/async/sleep'
import { ERROR_CODES } from '#base/error-code'
import { RESCUE_PART_BYTES } from '#contract/client/rescue'
import { printable } from '../text/terminal-text.ts'
import { type ApiResult, type Call, callAdmin, isTransient, type Target } from './admin-client.ts'
import type { Command } from './command.ts'
import type { MoveReply } from './move-progress.ts'
import type { Shell } from './shell.ts'

export interface RescueReply extends MoveReply {
  readonly to: string
  readonly source?: string
  readonly step?: string
  readonly notes?: readonly string[]
  readonly isResumable?: boolean
}

const POLL_MS = 250
const REPORT_MS = 2_000
/** Outlasts an election. */
const SILENCE_MS_MAX = 10_000
const RESUME = 'repeat the command to resume'

/** Reports progress on standard error. Resolves with the final reply. */
export async function runRescue(shell: Shell, target: Target, command: Command, call: Call, file: string | undefined): Promise<ApiResult> {
  const { clock } = shell
  const body = { ...(call.body as object), ...(file !== undefined && { fileBytes: await shell.sizeOf(file) }) }
  const started = await callAdmin(shell, target, command, { ...call, body })
  if (started.kind === 'failed') return started
  let rescue = started.reply as RescueReply
  const id = encodeURIComponent(rescue.id)
  if (rescue.state === 'running' && file !== undefined && rescue.source === undefined) {
    const result = await upload(shell, target, command, `/backups/rescues/${id}/file`, file)
    // The move says why it has ended.
    if (result?.kind === 'failed' && result.code !== ERROR_CODES.notFound.name) return result
  }
  if (rescue.state === 'running' && call.query['dryRun'] !== true)
    shell.err(`the rescue goes on if you interrupt this command; robustmq ctl message-moves cancel ${printable(rescue.id)} ends it\n`)
  for (let [reportedMs, heardMs] = [clock.monotonic(), clock.monotonic()]; rescue.state === 'running'; ) {
    await sleep(clock, POLL_MS)
    const result = await callAdmin(shell, target, command, { method: 'GET', path: `/moves/${id}`, query: {}, body: undefined })
    if (result.kind === 'failed') {
      if (isTransient(result.code) && clock.monotonic() < heardMs + SILENCE_MS_MAX) continue
      return { ...result, problem: `${result.problem}\nthe rescue may be unfinished: ${RESUME}` }
    }
    rescue = result.reply as RescueReply
    heardMs = clock.monotonic()
    if (heardMs < reportedMs + REPORT_MS || rescue.state !== 'running') continue
    reportedMs = heardMs
    shell.err(`${printable(rescue.step ?? `${rescue.moved} of ${rescue.total} messages copied`)}\n`)
  }
  return { kind: 'done', reply: rescue }
}

/** In parts, because the node limits the duration of a request. Resolves with the first failure. */
async function upload(shell: Shell, target: Target, command: Command, path: string, file: string): Promise<ApiResult | undefined> {
  let [offset, reportedMs] = [0, shell.clock.monotonic()]
  for await (const chunk of shell.readStream(file))
    for (let at = 0; at < chunk.length; at += RESCUE_PART_BYTES) {
      const body = chunk.subarray(at, at + RESCUE_PART_BYTES)
      const result = await callAdmin(shell, target, command, { method: 'PUT', path, query: { offset }, body })
      if (result.kind === 'failed') return result
      offset += body.length
      if (shell.clock.monotonic() < reportedMs + REPORT_MS) continue
      reportedMs = shell.clock.monotonic()
      shell.err(`uploaded ${Math.floor(offset / 1e6)} MB\n`)
    }
  return undefined
}

export function rescueText({ state, total, moved, source = '', to, notes = [] }: RescueReply, isDryRun: boolean): string {
  if (state !== 'done') return ''
  const result = `${isDryRun ? `dry run: would rescue ${total}` : `rescued ${moved}`} messages from ${source} into '${to}'`
  return [result, ...notes.map((note) => `note: ${note}`)].map((line) => `${printable(line)}\n`).join('')
}

/** Undefined if the rescue has done all that was asked. */
export function rescueFailure({ state, moved, total, skipped, problem, isResumable }: RescueReply): string | undefined {
  const reason = printable(problem ?? 'it was cancelled')
  if (state === 'done')
    return problem === undefined ? undefined : skipped === 0 ? reason : `${skipped} skipped; the first because ${reason}`
  return isResumable ? `the rescue has stopped at ${moved} of ${total} messages: ${reason}; ${RESUME}` : reason
}

// SPDX-License-Identifier: Apache-2.0
// Runs `ctl export`, `diff` and `apply`. An apply is a dry run, and then a write on the condition that the dry run still holds.
import { ERROR_CODES } from '#base/error-code'
import { stringifyValue } from '#base/value/json'
import type { Applied, AppliedChange, Exported } from '#contract/resource/resource-file'
import { effectText } from '../../text/effect-text.ts'
import { printable, printableJson } from '../../text/terminal-text.ts'
import { type ApiResult, type Call, callAdmin, type InputFile, type Target } from '../admin-client.ts'
import type { Command } from '../command.ts'
import type { CommonOptions, Values } from '../command-line.ts'
import { usageError } from '../item-file.ts'
import type { Shell } from '../shell.ts'
import { formatResourceFile, type LocatedEntry, readResourceFile } from './resource-toml.ts'

/** The exit code of a `diff` that finds differences. */
export const DIFFERENT = 3

type Failure = Extract<ApiResult, { kind: 'failed' }>

export async function runResourceFileCommand(
  shell: Shell,
  target: Target,
  command: Command,
  values: Values,
  { isJson, isConfirmed }: CommonOptions,
): Promise<Failure | 0 | typeof DIFFERENT> {
  const warn = (warnings: readonly string[]): void => shell.err(warnings.map((one) => `robustmq: warning: ${printable(one)}\n`).join(''))
  if (command.words === 'export') {
    const result = await callAdmin(shell, target, command, { method: 'GET', path: '/resources', query: {}, body: undefined })
    if (result.kind === 'failed') return result
    const { data, warnings } = result.reply as Exported
    shell.out(isJson ? `${printableJson(data)}\n` : formatResourceFile(data))
    warn(warnings)
    return 0
  }
  const call = await callOf(shell, values)
  const reviewed = values.get('local.etag') as string | undefined
  const headers = reviewed === undefined ? {} : { 'if-match': `"${reviewed}"` }
  const preview = await callAdmin(shell, target, command, { ...call, headers, query: { ...call.query, dryRun: true } })
  if (preview.kind === 'failed') return preview
  const plan = preview.reply as Applied
  shell.out(isJson ? `${printableJson(plan)}\n` : plan.data.map(changeText).join(''))
  warn(plan.warnings)
  const say = (text: string): void => (isJson ? shell.err(text) : shell.out(text))
  if (command.words === 'diff') {
    say(`${countsText(plan, ['to create', 'to change', 'to delete'])}${plan.data.length === 0 ? '' : `; tag ${plan.etag.slice(1, -1)}`}\n`)
    return plan.data.length === 0 ? 0 : DIFFERENT
  }
  const refusal = isConfirmed ? undefined : await askFor(shell, plan)
  if (refusal !== undefined) return { kind: 'failed', problem: refusal, isUsage: false, code: ERROR_CODES.conflict.name }
  const result = await callAdmin(shell, target, command, { ...call, headers: { 'if-match': plan.etag } })
  if (result.kind === 'failed') return result
  say(`${countsText(result.reply as Applied, ['created', 'changed', 'deleted'])}\n`)
  return 0
}

async function callOf(shell: Shell, values: Values): Promise<Call> {
  const files = (values.get('local.files') ?? []) as readonly string[]
  if (files.length === 0) throw usageError('name a resource file with -f FILE')
  let entries: readonly LocatedEntry[] = []
  for (const name of files) entries = entries.concat(await readResourceFile(shell, name))
  const file: InputFile = {
    field: 'body.items',
    describe: ([index, ...path], problem) => {
      const located = entries[Number(index)]
      return [located === undefined ? problem : `${located.locate(path)}: ${[located.entry.resource, ...path].join('.')}: ${problem}`]
    },
  }
  const body = JSON.stringify({ items: entries.map(({ entry }) => entry) })
  return { method: 'POST', path: '/resources', query: values.has('query.prune') ? { prune: true } : {}, body, file }
}

/** Resolves with the reason not to apply. Without a terminal, only deletions need a confirmation. */
async function askFor({ confirm }: Shell, { data, effects }: Applied): Promise<string | undefined> {
  const deletes = data.some(({ action }) => action === 'delete')
  if (confirm === undefined) return deletes ? 'nothing was changed: add --yes to confirm the deletions above' : undefined
  return (!deletes && effects.length === 0) || (await confirm('Apply these changes?')) ? undefined : 'nothing was changed'
}

const SIGNS = { create: '+', update: '~', delete: '-' }

function changeText({ action, description, fields, effects }: AppliedChange): string {
  const shown = (value: unknown): string => (value === undefined ? '(unset)' : stringifyValue(value))
  const lines = [
    `${SIGNS[action]} ${description}`,
    ...fields.map(({ name, before, after }) => `    ${name}: ${action === 'update' ? `${shown(before)} -> ` : ''}${shown(after)}`),
  ]
  return [...lines.map(printable), ...effects.map((effect) => `    warning: ${effectText(effect)}`)].map((line) => `${line}\n`).join('')
}

function countsText({ data, unchanged }: Applied, words: readonly string[]): string {
  const counts = Object.keys(SIGNS).map((action, at) => `${data.filter((change) => change.action === action).length} ${words[at]}`)
  return [...counts, `${unchanged} unchanged`].join(', ')
}

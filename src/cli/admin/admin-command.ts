// SPDX-License-Identifier: Apache-2.0
// Runs one `robustmq ctl` command against the admin API. Results go to standard output, everything else to standard error.

import { must } from '#base/assert'
import { sleep } from '#base/async/sleep'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { AdminRequest } from '#base/port/http'
import { toPathSegment } from '#base/text/path-segment'
import { hasWildcard } from '#base/topic-filter'
import type { Aggregate } from '#contract/client/search-client'
import type { ClusterReport } from '../cluster/cluster-inspector.ts'
import { clusterText } from '../cluster/status-text.ts'
import { dryRunText, effectsIn } from '../text/effect-text.ts'
import { printable, printableJson } from '../text/terminal-text.ts'
import { recordText } from '../text/value-text.ts'
import { type ApiResult, type Call, callAdmin, type InputFile, type Target } from './admin-client.ts'
import { type Command, type Secret, UPLOAD } from './command.ts'
import { type CommandLine, type CommonOptions, parseCommandLine, type Values } from './command-line.ts'
import { findCommand } from './commands.ts'
import { runContextCommand } from './contexts.ts'
import { helpText } from './help.ts'
import { INPUT_FILE, readInputFile } from './input-file.ts'
import { eventText, ListOutput } from './list-output.ts'
import { FIRST_OPERATOR, findLoginEndpoint, findTarget, type LoginResult, logIn, logOut, saveLogin } from './login.ts'
import { followMove, type MoveReply, shortfallOf } from './move-progress.ts'
import { CONTEXT_COMMANDS } from './noun/context-commands.ts'
import { callWithEffects, withoutEffects } from './preview.ts'
import { type RescueReply, rescueFailure, rescueText, runRescue } from './rescue-progress.ts'
import { runResourceFileCommand } from './resources/resource-files.ts'
import { SeriesMerger, type SeriesRow } from './series-merger.ts'
import { type ChangeReply, changeText, type ExplanationReply, explanationText } from './settings-text.ts'
import type { Shell } from './shell.ts'
import { countText, followSplit } from './split-progress.ts'
import { logInBySso } from './sso-login.ts'
import { collectSupportBundle } from './support-bundle.ts'
import { deleteTenant, previewDeletion } from './tenant-deletion.ts'
import { awaitSizes, type SizesReply, totalText } from './topic-sizes.ts'
import { isCut, warnOfCutMessages } from './transfer/cut-payloads.ts'
import { exportMessages } from './transfer/export-messages.ts'
import { importMessages } from './transfer/import-messages.ts'

/** 0 success, 1 failure, 2 invalid usage or configuration, 3 differences. */
export type ExitCode = 0 | 1 | 2 | 3

type Invocation = Extract<CommandLine, { kind: 'command' }>

const PAGE_MAX = 1000
const LIMIT_DEFAULT = 100
/** Moves to the upper left corner and clears what follows. */
const CLEAR = '\x1b[H\x1b[J'

/** `words` are the arguments after `ctl`. */
export async function runAdminCommand(words: readonly string[], shell: Shell): Promise<ExitCode> {
  try {
    return await run(words, shell)
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return fail(shell, { kind: 'failed', problem: error.message, isUsage: error.code === ERROR_CODES.configInvalid, code: error.code.name })
  }
}

async function run(words: readonly string[], shell: Shell): Promise<ExitCode> {
  const line = parseCommandLine(words)
  switch (line.kind) {
    case 'help':
      shell.out(helpText(line.about))
      return 0
    case 'misused':
      shell.err(`robustmq: ${printable(line.problem)}\n`)
      shell.err(words.length === 0 ? helpText('') : `See robustmq ${`ctl ${line.about}`.trim()} --help\n`)
      return 2
    case 'command':
      return execute(line, shell)
  }
}

async function execute(invocation: Invocation, shell: Shell): Promise<ExitCode> {
  const { command, common } = invocation
  if (command.words === 'completion') {
    const { completionOf } = await import('./completion.ts')
    shell.out(completionOf(String(invocation.values.get('path.shell'))))
    return 0
  }
  if (command.words === 'login') return runLogin(invocation, shell)
  if (command.words === 'logout') {
    const endpoint = await findLoginEndpoint(shell, common)
    const { url } = endpoint
    shell.out((await logOut(shell, endpoint)) ? `logged out of ${printable(url)}\n` : `there was no login at ${printable(url)}\n`)
    return 0
  }
  const values = await withSecrets(invocation, shell)
  if (values === undefined) return noPassword(shell)
  await readInputFile(shell, command, values)
  if (CONTEXT_COMMANDS.includes(command)) {
    showReply(shell, command, values, await runContextCommand(shell, command.words, values), common.isJson)
    return 0
  }
  const found = await findTarget(shell, common)
  if (found.kind === 'failed') return fail(shell, found)
  const target = { ...found.target, tenant: common.tenant ?? found.target.tenant }
  if (common.watchSeconds === undefined) return executeOnce(shell, target, command, values, common)
  for (;;) {
    if (shell.columns !== undefined) shell.out(CLEAR)
    const code = await executeOnce(shell, target, command, values, common)
    if (code !== 0) return code
    await pause(shell.clock, common.watchSeconds * 1000)
  }
}

async function executeOnce(shell: Shell, target: Target, command: Command, values: Values, common: CommonOptions): Promise<ExitCode> {
  if (common.isDryRun) return showDryRun(shell, target, command, values, common)
  if (command.shows === 'pages') return showPages(shell, target, command, values, common)
  if (command.shows === 'series') return showSeries(shell, target, command, values, common)
  if (command.shows === 'move') return showMove(shell, target, command, values, common)
  if (command.shows === 'rescue') return showRescue(shell, target, command, values, common)
  if (command.shows === 'split') return showSplit(shell, target, command, values, common)
  if (command.shows === 'erasure') return showErasure(shell, target, command, values, common)
  if (command.shows === 'undo') return showUndo(shell, target, command, values, common)
  if (command.shows === 'sizes') return showSizes(shell, target, command, values, common)
  if (command.words === 'topics show' && hasWildcard(String(values.get('path.topic')))) {
    const sizes = must(findCommand('topics sizes'), 'the table of commands has "topics sizes"')
    return showSizes(shell, target, sizes, new Map([['query.filter', values.get('path.topic')]]), common)
  }
  if (command.shows === 'bundle') return showBundle(shell, target, command)
  if (command.shows === 'export' || command.shows === 'import') {
    const transfer = { shell, target, command, values }
    const result = await (command.shows === 'export' ? exportMessages(transfer) : importMessages(transfer, common.isJson))
    return result.kind === 'failed' ? fail(shell, result) : 0
  }
  if (command.shows === 'resources') {
    const result = await runResourceFileCommand(shell, target, command, values, common)
    return typeof result === 'number' ? result : fail(shell, result)
  }
  if (command.shows === 'cluster') return showCluster(shell, target, command, common)
  const isStream = command.shows === 'events'
  const onEvent = (event: unknown): void => shell.out(`${common.isJson ? printableJson(event) : eventText(command, event, shell)}\n`)
  const saving = { ...shell, send: (request: AdminRequest) => shell.saveBackup(request, String(values.get('local.file'))) }
  const sender = command.shows === 'backup' ? saving : shell
  const result = await callWithEffects(
    sender,
    target,
    command,
    { ...callOf(command, values), ...(isStream && { onEvent }) },
    common.isConfirmed,
  )
  if (result.kind === 'failed') return fail(shell, result)
  const isIncomplete = warnMissingNodes(shell, result.reply)
  if (isStream) shell.err('the node has ended the stream\n')
  else showReply(shell, command, values, result.reply, common.isJson)
  return isIncomplete && command.shows === 'bulk' ? 1 : 0
}

async function showDryRun(shell: Shell, target: Target, command: Command, values: Values, common: CommonOptions): Promise<ExitCode> {
  const result = await callAdmin(shell, target, command, callOf(command, new Map(values).set('query.dryRun', true)))
  if (result.kind === 'failed') return fail(shell, result)
  shell.out(common.isJson ? `${printableJson(result.reply)}\n` : dryRunText(effectsIn(result.reply)))
  return 0
}

function showReply(shell: Shell, command: Command, values: Values, reply: unknown, isJson: boolean): void {
  const { shows } = command
  const { data = [], warnings = [] } = (reply ?? {}) as { readonly data?: readonly unknown[]; readonly warnings?: readonly string[] }
  if (isCut(reply)) warnOfCutMessages(shell, 1)
  if (shows === 'lines' && !isJson) {
    for (const line of data) shell.out(`${eventText(command, line, shell)}\n`)
  } else if (shows === 'changes' && !isJson && data.length > 0) {
    shell.out((data as readonly ChangeReply[]).map(changeText).join('\n'))
  } else if (shows === 'list' || shows === 'changes' || shows === 'lines' || (shows === 'report' && !isJson)) {
    for (const warning of warnings) shell.out(`warning: ${printable(warning)}\n`)
    const output = new ListOutput(shell, command, isJson)
    output.add(data)
    output.end()
  } else if (isJson || shows === 'json') shell.out(`${printableJson(reply ?? { done: true })}\n`)
  else if (shows === 'backup') showBackup(shell, reply as BackupSummary)
  else if (shows === 'one') shell.out(recordText(withoutEffects(reply), shell.clock.realtime()))
  else if (shows === 'explanation') shell.out(explanationText(reply as ExplanationReply))
  else if (shows === 'usage') showUsage(shell, command, reply as UsageReply)
  else if (shows === 'bulk') shell.out(bulkText(command, reply as BulkReport))
  else shell.out(`${doneText(command, values)}\n`)
}

async function showSizes(shell: Shell, target: Target, command: Command, values: Values, common: CommonOptions): Promise<ExitCode> {
  const result = await awaitSizes(shell, target, command, callOf(command, values))
  if (result.kind === 'failed') return fail(shell, result)
  showReply(shell, { ...command, shows: 'report' }, values, result.reply, common.isJson)
  if (!common.isJson) shell.out(totalText(result.reply as SizesReply, shell.clock.realtime()))
  return 0
}

async function showBundle(shell: Shell, target: Target, command: Command): Promise<ExitCode> {
  const result = await collectSupportBundle(shell, target, command)
  if (result.kind === 'failed') return fail(shell, result)
  shell.out(`${printableJson(result.reply)}\n`)
  return 0
}

/** A standalone node has no members, and shows itself instead. JSON is not substituted, because its fields differ. */
async function showCluster(shell: Shell, target: Target, command: Command, common: CommonOptions): Promise<ExitCode> {
  const result = await callAdmin(shell, target, command, callOf(command, new Map()))
  if (result.kind === 'done') {
    const { moves, upgrade, ...status } = result.reply as ClusterReport
    shell.out(common.isJson ? `${printableJson(result.reply)}\n` : clusterText(status, moves, upgrade))
    return 0
  }
  if (result.code !== ERROR_CODES.conflict.name || common.isJson) return fail(shell, result)
  shell.err('robustmq: this is a standalone node, so its status is that of robustmq ctl nodes\n')
  return await executeOnce(shell, target, must(findCommand('nodes list'), 'the table of commands has "nodes list"'), new Map(), common)
}

interface BackupSummary {
  readonly warnings?: readonly string[]
}

function showBackup(shell: Shell, { warnings = [], ...summary }: BackupSummary): void {
  shell.out(recordText(summary, shell.clock.realtime()))
  for (const warning of warnings) shell.err(`robustmq: warning: ${printable(warning)}\n`)
}

/** Fails if the operator has yet to edit the configuration, so that a script does not take the change for undone. */
async function showUndo(shell: Shell, target: Target, command: Command, values: Values, common: CommonOptions): Promise<ExitCode> {
  const result = await callWithEffects(shell, target, command, callOf(command, values), common.isConfirmed)
  if (result.kind === 'failed') return fail(shell, result)
  const { isRestored, lines = '' } = result.reply as { readonly isRestored: boolean; readonly lines?: string }
  if (!isRestored) shell.err('robustmq: the change is not undone yet: restore these lines in the configuration of every node, and reload\n')
  if (isRestored || common.isJson) showReply(shell, command, values, result.reply, common.isJson)
  else for (const line of lines.trimEnd().split('\n')) shell.out(`${printable(line)}\n`)
  return isRestored ? 0 : 1
}

async function showMove(shell: Shell, target: Target, command: Command, values: Values, common: CommonOptions): Promise<ExitCode> {
  const result = await followMove(
    shell,
    target,
    command,
    await callWithEffects(shell, target, command, callOf(command, values), common.isConfirmed),
  )
  if (result.kind === 'failed') return fail(shell, result)
  const move = result.reply as MoveReply
  shell.out(common.isJson ? `${printableJson(move)}\n` : `${move.moved} of ${move.total} moved\n`)
  const shortfall = shortfallOf(move)
  if (shortfall !== undefined) shell.err(`robustmq: ${shortfall}\n`)
  return shortfall === undefined ? 0 : 1
}

async function showRescue(shell: Shell, target: Target, command: Command, values: Values, common: CommonOptions): Promise<ExitCode> {
  const result = await runRescue(shell, target, command, callOf(command, values), values.get('local.file') as string | undefined)
  if (result.kind === 'failed') return fail(shell, result)
  const rescue = result.reply as RescueReply
  shell.out(common.isJson ? `${printableJson(rescue)}\n` : rescueText(rescue, values.has('query.dryRun')))
  const failure = rescueFailure(rescue)
  if (failure !== undefined) shell.err(`robustmq: ${failure}\n`)
  return failure === undefined ? 0 : 1
}

async function showSplit(shell: Shell, target: Target, command: Command, values: Values, common: CommonOptions): Promise<ExitCode> {
  const kind = values.get('body.kind')
  const result = await followSplit(shell, target, command, kind, await callAdmin(shell, target, command, callOf(command, values)))
  if (result.kind === 'failed') return fail(shell, result)
  const { groups } = (result.reply ?? {}) as { readonly groups?: number }
  if (groups !== undefined && groups < Number(values.get('body.to'))) {
    shell.err(`the split was cancelled at ${countText(kind, groups)}\n`)
    return 1
  }
  shell.out(common.isJson ? `${printableJson(result.reply)}\n` : `the cluster has ${countText(kind, values.get('body.to'))}\n`)
  return 0
}

async function showErasure(shell: Shell, target: Target, command: Command, values: Values, common: CommonOptions): Promise<ExitCode> {
  const isDryRun = values.has('local.dryRun')
  const result = await (isDryRun ? previewDeletion : deleteTenant)(shell, target, command, callOf(command, values))
  if (result.kind === 'failed') return fail(shell, result)
  const name = printable(String(values.get('path.name')))
  if (common.isJson) shell.out(`${printableJson(result.reply ?? { done: true })}\n`)
  else if (!isDryRun) shell.out(`tenant ${name} is erased\n`)
  else {
    showUsage(shell, command, result.reply as UsageReply)
    shell.out(`dry run: all this would be erased, with the users, operators and settings of ${name}\n`)
  }
  return 0
}

interface UsageReply {
  readonly quotas: readonly unknown[]
  readonly alarms: readonly { readonly message: string }[]
  readonly missing: readonly number[]
}

function showUsage(shell: Shell, command: Command, { quotas, alarms, missing }: UsageReply): void {
  warnMissingNodes(shell, { meta: { missingNodes: missing } })
  showReply(shell, { ...command, shows: 'report' }, new Map(), { data: quotas, warnings: alarms.map(({ message }) => message) }, false)
}

interface BulkReport {
  readonly dryRun: boolean
  readonly count: number
  readonly sample: readonly string[]
}

function bulkText({ done }: Command, { dryRun, count, sample }: BulkReport): string {
  if (!dryRun) return `${count} ${done}\n`
  const more = count > sample.length ? [`... and ${count - sample.length} more`] : []
  return [...sample.map((name) => printable(name)), ...more, `dry run: ${count} would be ${done}\n`].join('\n')
}

interface Page {
  readonly data: readonly unknown[]
  readonly meta: { readonly next?: string; readonly total?: number; readonly missingNodes?: readonly number[]; readonly skipped?: number }
}

async function showPages(shell: Shell, target: Target, command: Command, values: Values, common: CommonOptions): Promise<ExitCode> {
  const output = new ListOutput(shell, command, common.isJson)
  const { path, query, method } = callOf(command, values)
  let left = common.limit ?? LIMIT_DEFAULT
  let after: string | undefined
  let total: number | undefined
  let skipped = 0
  const missing = new Set<number>()
  do {
    const limit = Math.min(left, PAGE_MAX)
    const result = await callAdmin(shell, target, command, {
      method,
      path,
      query: { ...query, limit, ...(after !== undefined && { after }) },
      body: undefined,
    })
    if (result.kind === 'failed') return fail(shell, result)
    const page = result.reply as Page
    output.add(page.data)
    left -= page.data.length
    // An empty page is not the last if the filter rejected everything that the node scanned for it.
    after = page.data.length === 0 && (command.isEndless || page.meta.next === after) ? undefined : page.meta.next
    skipped += page.meta.skipped ?? 0
    total = page.meta.total
    for (const node of page.meta.missingNodes ?? []) missing.add(node)
  } while (after !== undefined && left > 0)
  output.end()
  warnMissingNodes(shell, { meta: { missingNodes: [...missing] } })
  warnSkipped(shell, skipped)
  if (after !== undefined && !command.isEndless)
    shell.err(`there are more${total === undefined ? '' : `, ${total} in all`}: --limit NUMBER or --all shows them\n`)
  return 0
}

interface SeriesPart {
  readonly data: readonly SeriesRow[]
  readonly meta: { readonly next?: string; readonly fn: Aggregate; readonly skipped: number }
}

/** Prints only after the last partial result, because any of them may change any row. */
async function showSeries(shell: Shell, target: Target, command: Command, values: Values, common: CommonOptions): Promise<ExitCode> {
  const call = callOf(command, values)
  const parts = new SeriesMerger()
  /** A ranking comes in one part, and keeps its order. */
  let ranked: readonly SeriesRow[] | undefined
  let after: string | undefined
  let skipped = 0
  do {
    const query = { ...call.query, partial: !values.has('query.top'), ...(after !== undefined && { after }) }
    const result = await callAdmin(shell, target, command, { ...call, query })
    if (result.kind === 'failed') return fail(shell, result)
    const { data, meta } = result.reply as SeriesPart
    if (values.has('query.top')) ranked = data
    else parts.add(data, meta.fn)
    skipped += meta.skipped
    after = meta.next
  } while (after !== undefined)
  const by = [values.get('query.by') ?? []].flat().join()
  const shown = { topic: by === 'topic', group: by !== 'topic' && by !== '' }
  const columns = command.columns.filter(({ path }) => shown[path as keyof typeof shown] !== false)
  const output = new ListOutput(shell, { ...command, columns }, common.isJson)
  output.add(ranked ?? parts.rows)
  output.end()
  warnSkipped(shell, skipped)
  return 0
}

function warnSkipped(shell: Shell, count: number): void {
  if (count > 0)
    shell.err(`skipped ${count} that the expressions cannot evaluate: not JSON, not decodable with --decode, or a field is missing\n`)
}

/** Warns that the result is incomplete if a node did not respond, and returns true in that case. */
function warnMissingNodes(shell: Shell, reply: unknown): boolean {
  const { missingNodes = [], incomplete = [] } =
    (reply as { readonly meta?: Page['meta'] & { readonly incomplete?: readonly string[] } } | undefined)?.meta ?? {}
  for (const node of missingNodes) shell.err(`node ${node} does not answer: the result is incomplete\n`)
  if (incomplete.length > 0) shell.err(`not every ${incomplete.join(' or ')} is counted yet: the result is incomplete\n`)
  return missingNodes.length > 0
}

/** Builds the API request from the parsed values. */
export function callOf({ call }: Command, values: Values): Call {
  const [method = '', path = ''] = call.split(' ')
  const query: Record<string, unknown> = {}
  const body: Record<string, unknown> = {}
  for (const [key, value] of values) {
    const [part, ...names] = key.split('.')
    if (part === 'query' || part === 'body') put(part === 'query' ? query : body, names, value)
  }
  return {
    method,
    path: path.replaceAll(/\{(\w+)\}/g, (_, name) => toPathSegment(String(values.get(`path.${name}`)))),
    query,
    body: method === 'GET' || method === 'DELETE' ? undefined : ((values.get(UPLOAD) as string | undefined) ?? body),
    file: values.get(INPUT_FILE) as InputFile | undefined,
  }
}

function put(target: Record<string, unknown>, [name = '', ...inner]: readonly string[], value: unknown): void {
  if (inner.length === 0) target[name] = value
  else {
    const part = (target[name] ?? {}) as Record<string, unknown>
    target[name] = part
    put(part, inner, value)
  }
}

const secretOf = (to: string): Secret =>
  to === 'local.apiKey' ? { to, prompt: 'API key (name:secret)', isNew: false } : { to, prompt: 'New password', isNew: true }

/** Prompts for the required passwords and adds them to the values. Returns undefined if one is not entered. */
async function withSecrets({ command, values, secrets }: Invocation, shell: Shell): Promise<Map<string, unknown> | undefined> {
  const all = new Map(values)
  const wanted: readonly Secret[] = [...command.secrets, ...secrets.map(secretOf)]
  for (const { to, prompt, isNew, unless } of wanted) {
    if (unless !== undefined && values.has(unless)) continue
    const secret = await shell.promptSecret(prompt, isNew)
    if (secret === undefined) return undefined
    all.set(to, secret)
  }
  return all
}

async function runLogin({ command, values, common }: Invocation, shell: Shell): Promise<ExitCode> {
  const endpoint = await findLoginEndpoint(shell, common)
  const { url, context } = endpoint
  const isSso = values.has('local.sso')
  if (isSso && values.has('body.username'))
    throw new PlatformError(ERROR_CODES.configInvalid, '--sso takes no USERNAME: the issuer asks who you are')
  const result = isSso
    ? await logInBySso(shell, url, command, common.tenant ?? context?.tenant)
    : await logInByPassword(shell, url, String(values.get('body.username') ?? FIRST_OPERATOR))
  if (result === undefined) return noPassword(shell)
  if (result.kind === 'failed') return fail(shell, result)
  await saveLogin(shell, endpoint, result.login)
  shell.out(`logged in to ${printable(url)} as ${printable(result.login.username)}, until ${printable(result.login.expiresAt)}\n`)
  return 0
}

/** Undefined if no password is entered. */
async function logInByPassword(shell: Shell, url: string, username: string): Promise<LoginResult | undefined> {
  const password = await shell.promptSecret(`Password of ${printable(username)} at ${printable(url)}`, false)
  return password === undefined ? undefined : await logIn(shell, url, username, password)
}

function noPassword(shell: Shell): ExitCode {
  shell.err('robustmq: no password was given\n')
  return 2
}

function fail(shell: Shell, { problem, isUsage }: Extract<ApiResult, { kind: 'failed' }>): ExitCode {
  for (const line of problem.split('\n')) shell.err(`robustmq: ${line}\n`)
  return isUsage ? 2 : 1
}

const doneText = ({ done }: Command, values: Values): string =>
  done.replaceAll(/\{(\w+)\}/g, (_, name) => printable(String(values.get(`path.${name}`) ?? values.get(`body.${name}`))))

const pause = (clock: Clock, delayMs: number): Promise<void> => sleep(clock, delayMs)

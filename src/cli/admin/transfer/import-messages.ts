// SPDX-License-Identifier: Apache-2.0
// `ctl messages import`: sends the lines of a file in order, in batches, each to the import route of its protocol. It stops at the first
// line that fails, or when it is interrupted, and says where to continue.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isJsonObject, parseJson, parseJsonObject } from '#base/text/json'
import { JsonFile } from '#base/text/json-file'
import { IMPORT_BYTES_MAX, IMPORT_LINES_MAX } from '#contract/http/import-limits'
import { printable } from '../../text/terminal-text.ts'
import { type ApiResult, callAdmin, isTransient } from '../admin-client.ts'
import { type InputLine, inputLines } from './input-lines.ts'
import { fromKcat, isKcatLine } from './kcat-line.ts'
import { messageCount, Progress, type Transfer } from './transfer.ts'

/** In UTF-16 code units. A longer line is a batch of its own. */
const BATCH_LENGTH = 2 * 1024 * 1024
const PATHS = { topic: '/messages/import', kafka: '/kafka/import', queue: '/amqp/import' } as const
/** The outcome of a request that failed with one of these is unknown. */
const UNCERTAIN_CODES: readonly string[] = ['unreachable', ERROR_CODES.outcomeUnknown.name]
const UNSTORED = 'reached only connected subscribers: to store QoS 0 messages, set store_qos0 for their topics'
const SUPERSEDED = 'did not replace the newer value of a topic or key: --overwrite does'
const INTERRUPTED = 'the import was interrupted'
const WHOLE_LINE = 'expected a whole message on one line, as a JSON object'
/** As long as a move waits for consumers to free capacity. */
const FULL_PATIENCE_MS = 3_000

type Kind = keyof typeof PATHS

interface Line {
  readonly number: number
  readonly text: string
  readonly kind: Kind
}

interface Stop {
  readonly code: string
  readonly problem: string
  readonly uncertain: number
  readonly isFull?: boolean
}

interface Report {
  readonly count: number
  readonly expired?: number
  readonly unstored?: number
  readonly deadLetters?: number
  readonly superseded?: number
  readonly next?: string
  readonly stop?: Stop
}

type Failure = Pick<Stop, 'problem' | 'uncertain'> & { readonly number: number }

export async function importMessages(transfer: Transfer, isJson: boolean): Promise<ApiResult> {
  const { shell, values } = transfer
  const file = String(values.get('local.file'))
  const importer = new Importer(transfer)
  const failure = await importer.run(inputLines(shell.readStream(file), IMPORT_BYTES_MAX))
  const { progress, expired, unstored, deadLetters, superseded } = importer
  if (expired > 0) shell.err(`robustmq: warning: left out ${messageCount(expired)} that had expired\n`)
  if (unstored > 0) shell.err(`robustmq: warning: ${messageCount(unstored)} ${UNSTORED}\n`)
  if (deadLetters > 0) shell.err(`robustmq: warning: a schema turned ${messageCount(deadLetters)} into dead letters\n`)
  if (superseded > 0) shell.err(`robustmq: warning: ${messageCount(superseded)} ${SUPERSEDED}\n`)
  if (failure === undefined) {
    shell.out(`${isJson ? JSON.stringify({ imported: progress.count, expired, unstored, deadLetters, superseded }) : progress.text}\n`)
    return { kind: 'done', reply: undefined }
  }
  const { number, problem, uncertain } = failure
  const lines = [
    `${file === '-' ? 'standard input' : printable(file)}, line ${number}: ${problem}`,
    `${progress.text} before that line; continue with --from-line ${number}`,
    ...(uncertain === 0
      ? []
      : [`up to ${messageCount(uncertain)} from that line on may have been imported too, and would then be repeated`]),
  ]
  return { kind: 'failed', problem: lines.join('\n'), isUsage: false, code: '' }
}

class Importer {
  readonly progress: Progress
  expired = 0
  unstored = 0
  deadLetters = 0
  superseded = 0
  readonly #transfer: Transfer
  /** Set if an option names the destination of all lines. */
  readonly #kind: Kind | undefined
  #isInterrupted = false
  /** Ends the current wait for input, or for a response if `isRepeated`. */
  #onSignal: (isRepeated: boolean) => void = () => {}
  /** The `next` of the latest Kafka report. */
  #after: string | undefined

  constructor(transfer: Transfer) {
    const { shell, values } = transfer
    const isQueue = values.has('query.queue') || values.has('query.vhost')
    if (isQueue && values.has('query.topic'))
      throw new PlatformError(ERROR_CODES.configInvalid, '--kafka-topic does not go with --queue or --vhost')
    if (isQueue && values.has('query.overwrite'))
      throw new PlatformError(ERROR_CODES.configInvalid, '--overwrite applies to topics: an import never discards the messages of a queue')
    this.#transfer = transfer
    this.#kind = isQueue ? 'queue' : values.has('query.topic') ? 'kafka' : undefined
    this.progress = new Progress(shell, 'imported')
  }

  async run(input: AsyncIterator<InputLine>): Promise<Failure | undefined> {
    const first = Number(this.#transfer.values.get('local.fromLine') ?? 1)
    let batch: Line[] = []
    let length = 0
    let last = 0
    void this.#watchSignals()
    try {
      for (;;) {
        const read = this.#isInterrupted ? undefined : await this.#unlessInterrupted(input.next(), false)
        if (read === undefined) return { number: batch[0]?.number ?? Math.max(first, last + 1), problem: INTERRUPTED, uncertain: 0 }
        if (read.done === true) break
        const raw = read.value
        last = raw.number
        const line = raw.number < first ? undefined : this.#parse(raw)
        if (line === undefined) continue
        if ('problem' in line) return (await this.#send(batch)) ?? line
        if (batch.length === IMPORT_LINES_MAX || length + line.text.length > BATCH_LENGTH || batch[0]?.kind !== line.kind) {
          const failure = await this.#send(batch)
          if (failure !== undefined) return failure
          batch = []
          length = 0
        }
        batch.push(line)
        length += line.text.length
      }
    } catch (error) {
      if (!isPlatformError(error) || last === 0) throw error
      return (await this.#send(batch)) ?? { number: last + 1, problem: printable(error.message), uncertain: 0 }
    }
    return await this.#send(batch)
  }

  /** The first signal lets a request finish, so that the line to continue from is exact. */
  async #watchSignals(): Promise<void> {
    for (const isRepeated of [false, true]) {
      await this.#transfer.shell.interrupted()
      this.#isInterrupted = true
      this.#onSignal(isRepeated)
    }
  }

  #unlessInterrupted<T>(work: Promise<T>, needsRepeat: boolean): Promise<T | undefined> {
    return new Promise((resolve, reject) => {
      this.#onSignal = (isRepeated) => {
        if (isRepeated || !needsRepeat) resolve(undefined)
        else this.#transfer.shell.err('finishing the current request; interrupt again to stop at once\n')
      }
      work.then(resolve, reject)
    })
  }

  /** Undefined for a line without a message. Also reads an array with one message per line, as `--output json` prints it. */
  #parse(line: InputLine): Line | Failure | undefined {
    const { number } = line
    if ('problem' in line) {
      const record = line.bytes && parseJsonObject(line.bytes.toString('latin1'))
      if (record === undefined || !isKcatLine(record)) return { number, problem: line.problem, uncertain: 0 }
      return { number, text: JSON.stringify(fromKcat(record, 'latin1')), kind: this.#kind ?? 'kafka' }
    }
    if (['', '[', ']', '[]'].includes(line.text)) return undefined
    const text = line.text.endsWith(',') ? line.text.slice(0, -1) : line.text
    const message = parseJson(text)
    if (!isJsonObject(message)) {
      const mistake = new JsonFile('', text).syntaxError()?.problem.replace('the file', 'the line')
      return { number, problem: mistake === undefined ? WHOLE_LINE : `${printable(mistake)}; ${WHOLE_LINE}`, uncertain: 0 }
    }
    if (isKcatLine(message)) return { number, text: JSON.stringify(fromKcat(message, 'utf8')), kind: this.#kind ?? 'kafka' }
    return { number, text, kind: this.#kind ?? ('kafkaTopic' in message ? 'kafka' : 'queue' in message ? 'queue' : 'topic') }
  }

  /** Repeats only lines that were certainly not stored. */
  async #send(batch: readonly Line[]): Promise<Failure | undefined> {
    let rest = batch
    while (rest.length > 0) {
      const { number } = rest[0] as Line
      if (this.#isInterrupted) return { number, problem: INTERRUPTED, uncertain: 0 }
      const report = await this.#unlessInterrupted(this.#post(rest), true)
      if (report === undefined) return { number, problem: INTERRUPTED, uncertain: rest.length }
      const { count, expired = 0, unstored = 0, deadLetters = 0, superseded = 0, stop } = report
      // A superseded MQTT message is still published, without its retain flag.
      const leftOut = expired + (rest[0]?.kind === 'kafka' ? superseded : 0)
      this.#after = report.next ?? this.#after
      this.superseded += superseded
      this.expired += expired
      this.unstored += unstored
      this.deadLetters += deadLetters
      if (count > 0) this.progress.advance(count - leftOut)
      rest = rest.slice(count)
      if (stop === undefined) continue
      const mayPass = stop.uncertain === 0 && isTransient(stop.code)
      if (mayPass && (await this.progress.wait(stop.problem, stop.isFull === true ? FULL_PATIENCE_MS : undefined))) continue
      return { ...stop, number: (rest[0] as Line).number }
    }
    return undefined
  }

  async #post(lines: readonly Line[]): Promise<Report> {
    const { shell, target, command, values } = this.#transfer
    const query = Object.fromEntries([...values].flatMap(([key, value]) => (key.startsWith('query.') ? [[key.slice(6), value]] : [])))
    const { kind } = lines[0] as Line
    if (kind === 'kafka' && this.#after !== undefined) query['after'] = this.#after
    if (kind === 'queue') delete query['overwrite']
    const body = lines.map(({ text }) => text).join('\n')
    const result = await callAdmin(shell, target, command, { method: 'POST', path: PATHS[kind], query, body })
    if (result.kind === 'failed') {
      const { code, problem } = result
      return { count: 0, stop: { code, problem, uncertain: UNCERTAIN_CODES.includes(code) ? lines.length : 0 } }
    }
    const report = result.reply as Report
    return { ...report, ...(report.stop && { stop: { ...report.stop, problem: printable(report.stop.problem) } }) }
  }
}

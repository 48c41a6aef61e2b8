// SPDX-License-Identifier: Apache-2.0
// Apache Kafka and RobustMQ, which get the same operations. A difference is recorded and the script continues, so one run lists them all.
// DIFFERENTIAL_SCRIPTS=a,b runs only the scripts whose names contain a or b. DIFFERENTIAL_TRACE=FILE appends every comparison to a file.
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { appendFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { startKafkaNode } from '../../kafka/kafka-nodes.ts'
import type { ServerOptions, TestScope } from '../../server-process.ts'
import { ApacheKafka, type ApacheKafkaOptions } from '../apache-kafka.ts'
import { ACCEPTED_DIFFERENCES } from './accepted-differences.ts'
import { type Answer, type Both, compileDriver, Driver, type Side } from './driver.ts'

export type { Both, Side }

/** A function gives each side its own arguments, such as the ids that it has issued. */
export type Args = Readonly<Record<string, unknown>> | ((side: Side) => object)

export interface PairOptions {
  /** Selects the accepted differences that the scripts must show. */
  readonly area: string
  readonly kafka?: ApacheKafkaOptions
  /** The options of one node, or a function that starts RobustMQ. */
  readonly robustmq?: Partial<ServerOptions> | (() => Promise<{ readonly bootstrap: string }>)
  /** The properties of the default admin client. */
  readonly admin?: Args
  /** Applied to every result before it is compared. */
  readonly normalize?: (result: unknown) => unknown
}

export interface StepOptions<T> {
  /** Selects what is compared. An exception is compared as it is. */
  readonly view?: (result: T, side: Side) => unknown
  /** The id of the accepted difference that the step shows. */
  readonly accepted?: string | undefined
}

export interface EventuallyOptions<T> extends StepOptions<T> {
  /** Must hold on both sides, which could otherwise agree on the old state. */
  readonly until?: (result: T) => boolean
  readonly timeoutMs?: number
}

const SELECTED_SCRIPTS = process.env['DIFFERENTIAL_SCRIPTS']?.split(',')
const TRACE_FILE = process.env['DIFFERENTIAL_TRACE']
const EVENTUALLY_MS = 15_000
const SHOWN = { characters: 400, paths: 40 } as const

export const isFailure = (result: unknown): result is { readonly error: string } =>
  isObject(result) && typeof result['error'] === 'string' && Object.keys(result).length === 1

export class Pair {
  readonly #driver: Driver
  readonly #options: PairOptions
  readonly #script = new AsyncLocalStorage<string>()
  readonly #problems: string[] = []
  readonly #seen = new Set<string>()
  #comparisons = 0

  private constructor(driver: Driver, options: PairOptions) {
    this.#driver = driver
    this.#options = options
  }

  static async start(context: TestScope, options: PairOptions): Promise<Pair> {
    const { kafka, robustmq, admin = {} } = options
    const [reference, node, classPath] = await Promise.all([
      ApacheKafka.start(context, kafka),
      typeof robustmq === 'function' ? robustmq() : startKafkaNode(context, robustmq),
      compileDriver(),
    ])
    const bootstrap = { kafka: kafka?.users ? reference.secureBootstrap : reference.bootstrap, robustmq: node.bootstrap }
    const pair = new Pair(new Driver(context, classPath, bootstrap), options)
    await pair.both('open', (side) => ({ client: 'admin', kind: 'admin', properties: argsFor(admin, side) }))
    return pair
  }

  get comparisons(): number {
    return this.#comparisons
  }

  /** Scripts may run concurrently. An exception ends only its script. */
  async script(name: string, run: () => Promise<unknown>): Promise<void> {
    if (SELECTED_SCRIPTS?.some((word) => name.includes(word)) === false) return
    await this.#script.run(name, run).catch((error: Error) => this.#problems.push(`${name}: ${error.stack}`))
  }

  /** Runs an operation on both sides without comparing. */
  async both<T = unknown>(op: string, args: Args = {}): Promise<Both<T>> {
    return resultsOf(await this.#run(op, args))
  }

  /** Runs an operation on both sides and compares. Resolves with Kafka's result. */
  async step<T = unknown>(op: string, args: Args = {}, options: StepOptions<T> = {}): Promise<T> {
    return this.#compareAnswers(op, args, await this.#run(op, args), options)
  }

  /** A step that is repeated until both sides agree, for effects that follow their request. */
  async eventually<T = unknown>(op: string, args: Args = {}, options: EventuallyOptions<T> = {}): Promise<T> {
    const { until, accepted, timeoutMs = EVENTUALLY_MS } = options
    const deadline = performance.now() + timeoutMs
    for (let pauseMs = 10; ; pauseMs = Math.min(2 * pauseMs, 400)) {
      const answers = await this.#run(op, args)
      const results = resultsOf<T>(answers)
      const { kafka, robustmq } = this.#viewsOf(results, options)
      const agrees = isDeepStrictEqual(kafka, robustmq)
      const isReached = until === undefined || Object.values(results).every((result) => holds(until, result))
      const isLate = performance.now() > deadline
      if (isLate && !isReached) this.#report(labelOf(op, args), [`never reached ${until}`, `last results ${show(results)}`])
      if (isLate || (isReached && (agrees || accepted !== undefined))) return this.#compareAnswers(op, args, answers, options)
      await pause(pauseMs)
    }
  }

  compare<T>(label: string, results: Both<T>, options: StepOptions<T> = {}, notes: readonly string[] = []): void {
    const { kafka, robustmq } = this.#viewsOf(results, options)
    const { accepted } = options
    this.#comparisons++
    if (TRACE_FILE) appendFileSync(TRACE_FILE, `${JSON.stringify({ script: this.#script.getStore(), label, ...results, notes })}\n`)
    if (isDeepStrictEqual(kafka, robustmq)) {
      if (accepted !== undefined) this.#report(label, [`does not show the accepted difference ${accepted}: ${show(kafka)}`])
    } else if (accepted !== undefined && ACCEPTED_DIFFERENCES.some(({ id }) => id === accepted)) this.#seen.add(accepted)
    else this.#report(label, [...differencesOf(kafka, robustmq, '').slice(0, SHOWN.paths), ...notes])
  }

  /** Resolves when both sides serve every partition of the new topic. */
  async createTopic(name: string, partitions = 1, configs: Readonly<Record<string, string | number>> = {}): Promise<void> {
    const created = await this.step('createTopics', { topics: [{ name, partitions, configs }] })
    assert.deepEqual(created, { [name]: partitions })
    await this.untilServed(name, partitions)
  }

  /** Kafka's broker learns of a change only after its controller has answered. */
  async untilServed(name: string, partitions: number): Promise<void> {
    await this.eventually<Record<string, { partitions: readonly unknown[] }>>(
      'describeTopics',
      { names: [name] },
      { view: (topics) => topics[name]?.partitions?.length, until: (topics) => topics[name]?.partitions.length === partitions },
    )
    await this.both('listOffsets', { partitions: Array.from({ length: partitions }, (_, index) => `${name}-${index}`), spec: 'latest' })
  }

  /** Fails with every difference that is not accepted, and with every accepted one that no step has shown. */
  verify(): void {
    const expected = SELECTED_SCRIPTS === undefined ? ACCEPTED_DIFFERENCES.filter(({ area }) => area === this.#options.area) : []
    const unseen = expected.filter(({ id }) => !this.#seen.has(id)).map(({ id }) => `no step has shown the accepted difference ${id}`)
    const problems = [...this.#problems, ...unseen]
    assert.ok(problems.length === 0, `${problems.length} problems in ${this.#comparisons} comparisons:\n${problems.join('\n')}`)
  }

  async #run(op: string, args: Args): Promise<Both<Answer>> {
    const run = (side: Side): Promise<Answer> => this.#driver.run(side, op, argsFor(args, side))
    const [kafka, robustmq] = await Promise.all([run('kafka'), run('robustmq')])
    return { kafka, robustmq }
  }

  #compareAnswers<T>(op: string, args: Args, answers: Both<Answer>, options: StepOptions<T>): T {
    const notes = Object.entries(answers).flatMap(([side, { message }]) => (message ? `${side} says ${show(message)}` : []))
    this.compare(labelOf(op, args), resultsOf<T>(answers), options, notes)
    return answers.kafka.result as T
  }

  #viewsOf<T>(results: Both<T>, { view }: StepOptions<T>): Both<unknown> {
    const { normalize = (result) => result } = this.#options
    const of = (side: Side) => normalize(view === undefined || isFailure(results[side]) ? results[side] : view(results[side], side))
    return { kafka: of('kafka'), robustmq: of('robustmq') }
  }

  #report(label: string, lines: readonly string[]): void {
    this.#problems.push([`${this.#script.getStore() ?? 'setup'}: ${label}`, ...lines].join('\n    '))
  }
}

const argsFor = (args: Args, side: Side): object => (typeof args === 'function' ? args(side) : args)
const labelOf = (op: string, args: Args): string => `${op} ${show(argsFor(args, 'kafka'))}`
const resultsOf = <T>({ kafka, robustmq }: Both<Answer>): Both<T> => ({ kafka: kafka.result as T, robustmq: robustmq.result as T })
const show = (value: unknown): string => (JSON.stringify(value) ?? 'nothing').slice(0, SHOWN.characters)

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}

/** A result may still be an exception, which lacks the fields that the condition reads. */
function holds<T>(condition: (result: T) => boolean, result: T): boolean {
  try {
    return condition(result)
  } catch (error) {
    if (error instanceof TypeError) return false
    throw error
  }
}

/** One line for each path at which the values differ. */
function differencesOf(kafka: unknown, robustmq: unknown, path: string): readonly string[] {
  if (isDeepStrictEqual(kafka, robustmq)) return []
  if (!isObject(kafka) || !isObject(robustmq) || isFailure(kafka) || isFailure(robustmq))
    return [`${path || 'result'}: Kafka ${show(kafka)}, RobustMQ ${show(robustmq)}`]
  return Object.keys({ ...kafka, ...robustmq }).flatMap((key) => differencesOf(kafka[key], robustmq[key], `${path}/${key}`))
}

// SPDX-License-Identifier: Apache-2.0
// `robustmq sub`: prints messages until the count or timeout is reached, or the user interrupts.

import type { Timer } from '#base/port/clock'
import { isValidFilter, matches } from '#base/topic-filter'
import type { ParsedArgs } from '../options.ts'
import { printable } from '../text/terminal-text.ts'
import type { Address } from './connection.ts'
import { qosOf, usageError } from './message-options.ts'
import { compileFormat, debugPrinter, messageJson, payloadText } from './message-text.ts'
import type { Message, MessageShell, MqttEvents, Subscription } from './mqtt-client.ts'
import { RetainedRemover } from './retained-remover.ts'

const RETAIN_HANDLING: Readonly<Record<string, 0 | 1 | 2>> = { always: 0, new: 1, never: 2, '0': 0, '1': 1, '2': 2 }
/** MQTT does not mark the last retained message, and live messages may overtake it. This much silence counts as the end. */
const RETAINED_IDLE_MS = 2000

/** Throws configInvalid if there is nothing to subscribe to or unsubscribe from. */
export function subscriptionsOf(args: ParsedArgs, { topic }: Address): readonly Subscription[] {
  const filters = args.has('topic') ? args.texts('topic') : topic === undefined ? [] : [topic]
  if (filters.length === 0 && !args.has('unsubscribe')) throw usageError('sub needs a topic or filter: -t FILTER')
  return filters.map((filter) => ({
    filter,
    qos: qosOf(args, 'qos'),
    noLocal: args.has('noLocal'),
    retainAsPublished: args.has('retainAsPublished'),
    retainHandling: RETAIN_HANDLING[args.text('retainHandling') ?? 'always'] ?? 0,
    identifier: args.number('subscribe subscription-identifier'),
    userProperties: args.pairs('subscribe user-property'),
  }))
}

type Render = (message: Message, nowMs: number) => string | Buffer

/** Throws configInvalid for an unknown format specifier. */
function renderOf(args: ParsedArgs): Render {
  const isRaw = args.has('raw')
  const end = args.has('noNewline') ? '' : '\n'
  if (args.text('output') === 'json') return (message, nowMs) => `${messageJson(message, nowMs)}\n`
  const format = args.text('format')
  if (format !== undefined) {
    const reading = compileFormat(format)
    if ('unknown' in reading) throw usageError(`-F: ${reading.unknown} is not a format specifier; --output json shows all fields`)
    return (message, nowMs) => Buffer.concat([Buffer.from(reading.render(message, nowMs, isRaw)), Buffer.from(end)])
  }
  const isVerbose = args.has('verbose')
  return ({ topic, payload }) =>
    isRaw
      ? Buffer.concat([Buffer.from(isVerbose ? `${topic} ` : ''), payload, Buffer.from(end)])
      : `${isVerbose ? `${printable(topic)} ` : ''}${payloadText(payload)}${end}`
}

/** Why the command stopped: 'enough' means the -C count was reached, and 'late' the -W timeout. */
export type StopReason = 'enough' | 'late' | 'interrupted' | { readonly problem: string }

/** Prints received messages and decides when to stop. */
export class MessagePrinter implements MqttEvents {
  readonly finished: Promise<StopReason>
  /** Messages that were shown. */
  count = 0
  readonly debug: MqttEvents['debug']
  readonly remover: RetainedRemover | undefined
  readonly #exitsWhenIdle: boolean
  #idleTimer: Timer | undefined
  #isFinished = false
  readonly #shell: MessageShell
  readonly #render: Render
  readonly #countMax: number
  readonly #shows: (message: Message) => boolean
  #end: (ending: StopReason) => void = () => undefined

  constructor(args: ParsedArgs, shell: MessageShell) {
    this.#shell = shell
    this.#render = renderOf(args)
    this.#countMax = args.number('count') ?? Number.POSITIVE_INFINITY
    const excluded = args.texts('filterOut')
    const invalid = excluded.find((filter) => !isValidFilter(filter))
    if (invalid !== undefined) throw usageError(`-T: '${invalid}' is not a valid topic filter`)
    this.#shows = ({ retain, topic }) =>
      !args.has(retain ? 'noRetained' : 'retainedOnly') && !excluded.some((filter) => matches(filter, topic))
    this.debug = debugPrinter(args, shell)
    this.remover = args.has('removeRetained') ? new RetainedRemover((problem) => this.ended(problem)) : undefined
    this.#exitsWhenIdle = args.has('removeRetained') && args.has('retainedOnly')
    this.finished = new Promise((resolve) => {
      this.#end = (ending) => {
        this.#isFinished = true
        resolve(ending)
      }
    })
    const seconds = args.number('wait')
    if (seconds !== undefined) shell.clock.after(seconds * 1000, () => this.#end('late'))
    void shell.interrupted.then(() => this.#end('interrupted'))
  }

  /** Messages beyond the count are not acknowledged, so a persistent session keeps them. */
  async received(message: Message): Promise<boolean> {
    if (message.retain) this.restartIdleTimer()
    if (!this.#shows(message)) return true
    if (this.#isFinished || this.count >= this.#countMax) return false
    this.count++
    // With --retain-as-published, the removal itself comes back as an empty retained message.
    if (message.retain && message.payload.length > 0) this.remover?.remove(message.topic)
    // A slow reader of the output is not silence from the broker.
    this.#idleTimer?.cancel()
    await this.#shell.out(this.#render(message, this.#shell.clock.realtime()))
    this.restartIdleTimer()
    if (this.count >= this.#countMax) this.#end('enough')
    return true
  }

  restartIdleTimer(): void {
    if (!this.#exitsWhenIdle) return
    this.#idleTimer?.cancel()
    this.#idleTimer = this.#shell.clock.after(RETAINED_IDLE_MS, () => this.#end('enough'))
  }

  lost(reason: string): void {
    this.#shell.err(`robustmq: ${printable(reason)}; reconnecting\n`)
  }

  ended(reason: string): void {
    this.#end({ problem: reason })
  }
}

// SPDX-License-Identifier: Apache-2.0
// `robustmq sub`: prints messages until the count or timeout is reached, or the user interrupts.

import type { ParsedArgs } from '../options.ts'
import { printable } from '../text/terminal-text.ts'
import type { Address } from './connection.ts'
import { qosOf, usageError } from './message-options.ts'
import { compileFormat, messageJson, payloadText } from './message-text.ts'
import type { Message, MessageShell, MqttEvents, Subscription } from './mqtt-client.ts'

const RETAIN_HANDLING: Readonly<Record<string, 0 | 1 | 2>> = { always: 0, new: 1, never: 2, '0': 0, '1': 1, '2': 2 }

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
  readonly #shell: MessageShell
  readonly #render: Render
  readonly #countMax: number
  readonly #shows: (message: Message) => boolean
  #end: (ending: StopReason) => void = () => undefined

  constructor(args: ParsedArgs, shell: MessageShell) {
    this.#shell = shell
    this.#render = renderOf(args)
    this.#countMax = args.number('count') ?? Number.POSITIVE_INFINITY
    this.#shows = ({ retain }) => !(retain ? args.has('noRetained') : args.has('retainedOnly'))
    this.finished = new Promise((resolve) => {
      this.#end = resolve
    })
    const seconds = args.number('wait')
    if (seconds !== undefined) shell.clock.after(seconds * 1000, () => this.#end('late'))
    void shell.interrupted.then(() => this.#end('interrupted'))
  }

  /** Messages beyond the count are not acknowledged, so a persistent session keeps them. */
  async received(message: Message): Promise<boolean> {
    if (!this.#shows(message)) return true
    if (this.count >= this.#countMax) return false
    this.count++
    await this.#shell.out(this.#render(message, this.#shell.clock.realtime()))
    if (this.count >= this.#countMax) this.#end('enough')
    return true
  }

  lost(reason: string): void {
    this.#shell.err(`robustmq: ${printable(reason)}; reconnecting\n`)
  }

  ended(reason: string): void {
    this.#end({ problem: reason })
  }
}

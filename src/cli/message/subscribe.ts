// SPDX-License-Identifier: Apache-2.0
// `robustmq sub`: prints messages until the count or timeout is reached, or the user interrupts.

import type { ParsedArgs } from '../options.ts'
import { printable } from '../text/terminal-text.ts'
import type { Address } from './connection.ts'
import { qosOf, usageError } from './message-options.ts'
import { messageJson, payloadText, readFormat } from './message-text.ts'
import type { Message, MessageShell, MqttEvents, Subscription } from './mqtt-client.ts'

const RETAIN_HANDLING: Readonly<Record<string, 0 | 1 | 2>> = { always: 0, new: 1, never: 2, '0': 0, '1': 1, '2': 2 }

/** Throws configInvalid if there is nothing to subscribe to or unsubscribe from. */
export function subscriptionsOf(given: ParsedArgs, { topic }: Address): readonly Subscription[] {
  const filters = given.has('topic') ? given.texts('topic') : topic === undefined ? [] : [topic]
  if (filters.length === 0 && !given.has('unsubscribe')) throw usageError('sub needs a topic or filter: -t FILTER')
  return filters.map((filter) => ({
    filter,
    qos: qosOf(given, 'qos'),
    noLocal: given.has('noLocal'),
    retainAsPublished: given.has('retainAsPublished'),
    retainHandling: RETAIN_HANDLING[given.text('retainHandling') ?? 'always'] ?? 0,
    identifier: given.number('subscribe subscription-identifier'),
    userProperties: given.pairs('subscribe user-property'),
  }))
}

type Render = (message: Message, nowMs: number) => string | Buffer

/** Throws configInvalid for an unknown format specifier. */
function renderOf(given: ParsedArgs): Render {
  const isRaw = given.has('raw')
  const end = given.has('noNewline') ? '' : '\n'
  if (given.text('output') === 'json') return (message, nowMs) => `${messageJson(message, nowMs)}\n`
  const format = given.text('format')
  if (format !== undefined) {
    const reading = readFormat(format)
    if ('unknown' in reading) throw usageError(`-F: ${reading.unknown} is not a format specifier; --output json shows all fields`)
    return (message, nowMs) => Buffer.concat([Buffer.from(reading.render(message, nowMs, isRaw)), Buffer.from(end)])
  }
  const isVerbose = given.has('verbose')
  return ({ topic, payload }) =>
    isRaw
      ? Buffer.concat([Buffer.from(isVerbose ? `${topic} ` : ''), payload, Buffer.from(end)])
      : `${isVerbose ? `${printable(topic)} ` : ''}${payloadText(payload)}${end}`
}

/** Why the command stopped: 'enough' means the -C count was reached, and 'late' the -W timeout. */
export type Ending = 'enough' | 'late' | 'interrupted' | { readonly problem: string }

/** Prints received messages and decides when to stop. */
export class Reader implements MqttEvents {
  readonly over: Promise<Ending>
  /** Messages that were shown. */
  count = 0
  readonly #shell: MessageShell
  readonly #render: Render
  readonly #countMax: number
  readonly #shows: (message: Message) => boolean
  #end: (ending: Ending) => void = () => undefined

  constructor(given: ParsedArgs, shell: MessageShell) {
    this.#shell = shell
    this.#render = renderOf(given)
    this.#countMax = given.number('count') ?? Number.POSITIVE_INFINITY
    this.#shows = ({ retain }) => !(retain ? given.has('noRetained') : given.has('retainedOnly'))
    this.over = new Promise((resolve) => {
      this.#end = resolve
    })
    const seconds = given.number('wait')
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

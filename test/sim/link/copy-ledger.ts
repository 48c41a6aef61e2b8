// SPDX-License-Identifier: Apache-2.0
// Checks that the copies which a rule and a link make equal the stored inputs, topic by topic. Input n has the payload `[n,-n]`.
import { must } from '#base/assert'
import type { Stored } from '../client/stored-messages.ts'
import type { RestorePoint, TopicDeletion } from '../operation/operation.ts'

export const INPUT_TOPICS: readonly string[] = [1, 2, 3, 4, 5, 6].map((topic) => `in/${topic}`)

/** By the first level of its topics: the payloads that a copy has for one input. */
export const COPIES: Readonly<Record<string, (payload: string) => readonly string[]>> = {
  up: (payload) => [payload],
  down: (payload) => [payload],
  each: (payload) => (JSON.parse(payload) as number[]).map(String),
}

export class CopyViolation extends Error {
  override readonly name = 'CopyViolation'
  readonly checker: 'exact' | 'complete' | 'input'

  constructor(checker: CopyViolation['checker'], message: string) {
    super(`${checker}: ${message}`)
    this.checker = checker
  }
}

interface Input {
  readonly topic: string
  readonly payload: string
  readonly sentMs: number
  acknowledgedMs: number
  /** When the rule's last output was first seen in a log. */
  transformedMs: number
  /** Set by a restore that does not certainly include the input. */
  fate?: 'unknown' | 'erased'
}

const NEVER = Number.POSITIVE_INFINITY

export class CopyLedger {
  readonly #nowMs: () => number
  readonly #inputs: Input[] = []
  #deletion: Readonly<TopicDeletion> | undefined
  #survivor: RestorePoint | undefined
  #followsHandover = false

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  publish(topic: string): { readonly count: number; readonly payload: string } {
    const count = this.#inputs.length + 1
    const payload = `[${count},-${count}]`
    this.#inputs.push({ topic, payload, sentMs: this.#nowMs(), acknowledgedMs: NEVER, transformedMs: NEVER })
    return { count, payload }
  }

  acknowledge(count: number): void {
    must(this.#inputs[count - 1], 'only a sent message is acknowledged').acknowledgedMs = this.#nowMs()
  }

  /** Notes how far the rule has come. */
  observe(outputs: Stored): void {
    for (const payload of [...outputs.values()].flat().filter((output) => output.startsWith('-'))) {
      const input = this.#inputOf(payload)
      input.transformedMs = Math.min(input.transformedMs, this.#nowMs())
    }
  }

  onDeletion(deletion: Readonly<TopicDeletion>): void {
    this.#deletion = deletion
  }

  onRestore(point: RestorePoint, followsHandover: boolean): void {
    this.#followsHandover = followsHandover
    if (point.kind === 'survivor') this.#survivor = point
    for (const input of this.#inputs)
      if (input.acknowledgedMs >= point.fromMs) input.fate = input.sentMs > point.toMs ? 'erased' : 'unknown'
  }

  /** Throws unless every copy is a prefix of what its inputs yield. */
  firstMissing(stored: Stored): string | undefined {
    const missing = INPUT_TOPICS.flatMap((topic) => {
      const inputs = stored.get(topic) ?? []
      return [this.#missingInput(topic, new Set(inputs)), ...Object.keys(COPIES).map((copy) => this.#missingOutput(copy, topic, stored))]
    })
    return missing.find((text) => text !== undefined)
  }

  #missingInput(topic: string, stored: ReadonlySet<string>): string | undefined {
    const inputs = this.#inputs.filter((input) => input.topic === topic)
    const goneBeforeMs = this.#deletion?.topic === topic ? this.#deletion.goneBeforeMs : 0
    const extra = inputs.find(
      ({ payload, fate, acknowledgedMs }) => stored.has(payload) && (fate === 'erased' || acknowledgedMs < goneBeforeMs),
    )
    if (extra !== undefined) throw new CopyViolation('input', `${topic} still has ${extra.payload}`)
    const isOwed = (input: Input): boolean => input.acknowledgedMs < NEVER && input.fate !== 'erased' && !this.#mayBeGone(input)
    const lost = inputs.find((input) => isOwed(input) && !stored.has(input.payload))
    return lost && `${topic} lacks ${lost.payload}`
  }

  #missingOutput(copy: string, source: string, stored: Stored): string | undefined {
    const topic = source.replace('in', copy)
    const all = new Set((stored.get(source) ?? []).flatMap(must(COPIES[copy], 'the copy is known')))
    const outputs = this.#withoutRepeats(topic, stored.get(topic) ?? [])
    // An output may outlive its input.
    const found = [...outputs].filter((payload) => all.has(payload) || !this.#mayBeGone(this.#inputOf(payload)))
    const expected = [...all].filter((payload) => outputs.has(payload) || copy !== 'each' || !this.#ruleMaySkip(this.#inputOf(payload)))
    const isOrdered = (payload: string): boolean => !this.#mayBeOvertaken(this.#inputOf(payload))
    const [ordered, right] = [found.filter(isOrdered), expected.filter(isOrdered)]
    const at = ordered.findIndex((payload, index) => payload !== right[index])
    if (at >= 0) throw new CopyViolation('exact', `message ${at} of ${topic} is ${ordered[at]}, but should be ${right[at]}`)
    const lacking = expected.find((payload) => !outputs.has(payload))
    return lacking && `${topic} lacks ${lacking}`
  }

  /** A survivor may lag in the log that a topic has left, and not in the next. Copies that are made again then follow newer ones (D-2854). */
  #mayBeOvertaken({ fate }: Input): boolean {
    return this.#survivor !== undefined && this.#followsHandover && fate === 'unknown'
  }

  /** The inputs that a survivor had not applied get new ids, and may be copied once more. */
  #withoutRepeats(topic: string, payloads: readonly string[]): ReadonlySet<string> {
    const [once, twice] = [new Set<string>(), new Set<string>()]
    for (const payload of payloads) {
      if (!once.has(payload)) once.add(payload)
      else if (this.#survivor !== undefined && this.#inputOf(payload).fate === 'unknown' && !twice.has(payload)) twice.add(payload)
      else throw new CopyViolation('exact', `${topic} repeats ${payload}`)
    }
    return once
  }

  #mayBeGone({ topic, sentMs, fate }: Input): boolean {
    return fate === 'unknown' || (fate === undefined && topic === this.#deletion?.topic && sentMs <= this.#deletion.keptAfterMs)
  }

  /** A survivor may have the rule's progress without its last outputs. A link sends those again. */
  #ruleMaySkip({ sentMs, transformedMs }: Input): boolean {
    return this.#survivor !== undefined && sentMs <= this.#survivor.toMs && transformedMs >= this.#survivor.fromMs
  }

  #inputOf(payload: string): Input {
    const input = this.#inputs[Number(/\d+/.exec(payload)?.[0]) - 1]
    if (input === undefined) throw new CopyViolation('exact', `no input yields ${payload}`)
    return input
  }
}

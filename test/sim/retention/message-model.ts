// SPDX-License-Identifier: Apache-2.0
// How long one message must and may live, from what `topics explain` has said and what the operator has done. It has none of the
// resolver's rules: an age that was once explained stays guaranteed until a request names a lower one, or confirms its held change.
import { must } from '#base/assert'
import { matches } from '#base/topic-filter'
import type { ExplainedLimit, Explanation } from '#contract/topic/explanation'
import { KAFKA_TOPICS, type Operation } from './operator.ts'

const NEVER = Number.POSITIVE_INFINITY
/** A change reaches the other nodes, and a running retention round, a little later. */
const TOLERANCE_MS = 500

interface Guarantee {
  ageMs: number
  /** It was given before the message was seen in an archive, and so concerns the copy in the log. */
  readonly isLocal: boolean
  /** Set by the change that took the age away. Without an id, confirming any change ends the hold. */
  hold?: { id: string | undefined; readonly namedMs: number[] }
}

/** What has happened since the last observation. */
export interface Step {
  readonly operation?: Operation
  /** The held changes, and the one that the operation added. */
  readonly heldIds: readonly string[]
  readonly newId?: string | undefined
}

interface Ages {
  readonly saidMs: number
  readonly localMs: number
  /** The topic has left the message's archive, whose packs then last as long as the local age, if that is the higher one. */
  readonly hasMoved: boolean
}

const settingIn = ({ settings }: Explanation, key: string): string | undefined => settings.find(({ name }) => name === key)?.value
const hasOwnArchive = ({ settings }: Explanation): boolean => settings.some(({ source }) => source.startsWith('archive of'))
const amountOf = ({ amount = NEVER }: ExplainedLimit): number => amount

export class MessageModel {
  readonly topic: string
  readonly payload: string
  readonly sentMs: number
  readonly storage: string | undefined
  readonly model: string | undefined
  /** The archives in which the payload has been seen. */
  readonly archives = new Set<string>()
  /** The message has been beyond its guaranteed age. A longer limit need not bring it back. */
  mayBeGone = false
  /** The age at which no copy is left, as last explained. */
  longestMs = NEVER
  #guaranteedMs = NEVER
  #guarantees: Guarantee[] = []

  constructor(topic: string, payload: string, sentMs: number, explanation: Explanation) {
    this.topic = topic
    this.payload = payload
    this.sentMs = sentMs
    this.storage = settingIn(explanation, 'storage')
    this.model = settingIn(explanation, 'model')
  }

  observe(explanation: Explanation, step: Step, nowMs: number): void {
    const age = must(
      explanation.limits.find(({ name }) => name === 'age'),
      'the age is always explained',
    )
    const lineOf = (name: string): ExplainedLimit => explanation.limits.find((limit) => limit.name === `age, if ${name}`) ?? age
    const archived = [...this.archives].map((name) => lineOf(`archived earlier in '${name}'`))
    const isPartition = KAFKA_TOPICS.includes(this.topic)
    const lines = archived.length === 0 || isPartition ? [age, ...archived] : archived
    const saidMs = Math.min(...lines.map(amountOf))
    // Messages in memory have no age limit.
    if (this.storage !== 'memory') this.longestMs = Math.max(...[age, ...archived].map(amountOf))
    // An earlier place with the same age has no line that could show its hold.
    const hasMoved = archived.length > 0 && !hasOwnArchive(explanation)
    const isUnclear = hasMoved && lines.includes(age) && step.heldIds.length > 0
    const isLasting = !isUnclear && lines.every(({ heldBy }) => heldBy === undefined)
    this.#advance({ saidMs, localMs: amountOf(age), hasMoved }, isLasting, isUnclear ? { ...step, newId: undefined } : step)
    this.#guaranteedMs = Math.max(saidMs, ...this.#guarantees.map(({ ageMs }) => ageMs))
    if (this.storage === 'memory' && step.operation?.kind === 'restart') this.mayBeGone = true
    this.passTime(nowMs)
  }

  passTime(nowMs: number): void {
    if (nowMs - this.sentMs >= this.#guaranteedMs - TOLERANCE_MS) this.mayBeGone = true
  }

  toString(): string {
    const place = [this.storage, this.model, ...this.archives].join(', ')
    return `${this.payload} of '${this.topic}' (sent at ${Math.round(this.sentMs)} ms; ${place}; ${JSON.stringify(this.#guarantees)})`
  }

  #advance({ saidMs, localMs, hasMoved }: Ages, isLasting: boolean, { operation, heldIds, newId }: Step): void {
    const namedMs = (operation?.named ?? []).flatMap(({ filter, ageMs }) => (matches(filter, this.topic) ? ageMs || saidMs : []))
    this.#guarantees = this.#guarantees.filter((guarantee) => {
      guarantee.hold ??= { id: newId, namedMs: [] }
      const { hold } = guarantee
      const isConfirmed = operation?.confirmed !== undefined && (hold.id ?? operation.confirmed) === operation.confirmed
      // An undo can replace the hold by one of its own.
      if (newId !== undefined && hold.id !== undefined && !heldIds.includes(hold.id)) hold.id = newId
      hold.namedMs.push(...namedMs)
      // A named age below the explained one concerns other messages, unless a hold keeps these for longer.
      const followsLocalAge = guarantee.isLocal || hasMoved
      const applying = hold.namedMs.filter((ageMs) => ageMs >= saidMs || !isLasting || (followsLocalAge && ageMs === localMs))
      guarantee.ageMs = Math.min(guarantee.ageMs, ...applying.map((ageMs) => Math.max(ageMs, saidMs)))
      return !isConfirmed && !(isLasting && saidMs >= guarantee.ageMs)
    })
    if (isLasting) this.#guarantees.push({ ageMs: saidMs, isLocal: this.archives.size === 0 })
  }
}

// SPDX-License-Identifier: Apache-2.0
// Lists, confirms and undoes the held removals of Kafka topic configs.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '#contract/change/effect'
import type { ChangeHolder, HeldChange, UndoOutcome } from '#contract/change/held-change'
import { Refusal } from './refusal.ts'
import { type ConfigEffects, withoutBasis } from './setting/config-effects.ts'
import { type ConfiguredTopic, holdIdOf, withHeld } from './setting/topic-settings.ts'
import type { Topics } from './topics.ts'

/** Leaves out a hold that keeps no more than the defaults do. */
const describeHolds = (topics: readonly ConfiguredTopic[], configEffects: ConfigEffects): readonly HeldChange[] =>
  topics.flatMap((topic) => {
    const { name, held } = topic
    const effects = configEffects.ofHold(topic).map(withoutBasis)
    if (held === undefined || effects.length === 0) return []
    const removed = Object.entries(held.settings).map((pair) => pair.join('='))
    const summary = `the Kafka topic '${name}' lost ${removed.join(', ')}`
    return { id: holdIdOf(name), summary, changedMs: held.changedMs, effects }
  })

export class HeldConfigs implements ChangeHolder {
  readonly #topics: Topics

  constructor(topics: Topics) {
    this.#topics = topics
  }

  heldChanges(): readonly HeldChange[] {
    return describeHolds(this.#topics.withHolds(), this.#topics.effects)
  }

  catchUp(): Promise<void> {
    return this.#topics.upToDate()
  }

  effectsOfUndo(id: string): readonly Effect[] {
    const topic = this.#find(id)
    return topic ? this.#topics.effects.ofChange(topic, { ...topic, settings: withHeld(topic), held: undefined }).map(withoutBasis) : []
  }

  confirmChange(id: string): Promise<boolean> {
    return this.#end(id, 'confirm')
  }

  async undoChange(id: string): Promise<UndoOutcome | undefined> {
    return (await this.#end(id, 'undo')) ? { kind: 'restored' } : undefined
  }

  #find(id: string): ConfiguredTopic | undefined {
    return this.#topics.withHolds().find(({ name }) => holdIdOf(name) === id)
  }

  async #end(id: string, action: 'confirm' | 'undo'): Promise<boolean> {
    const topic = this.#find(id)
    const outcome = topic && (await this.#topics.changes.endHold(topic.name, action))
    if (outcome instanceof Refusal) throw new PlatformError(ERROR_CODES.conflict, outcome.message)
    return outcome !== undefined
  }
}

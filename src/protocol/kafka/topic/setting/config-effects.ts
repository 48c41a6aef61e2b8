// SPDX-License-Identifier: Apache-2.0
// Describes what a change of a Kafka topic's configs does to its messages.

import type { Config } from '#base/config/schema'
import type { Effect, EffectKind } from '#contract/change/effect'
import { STRIPE_REPLICAS } from '#contract/client/stripe-set'
import { deletionText, describeSource, EXCEPT_UNREAD, formatLimit, NO_LIMIT, type Unit } from '#contract/topic/limit'
import { canArchive } from '#contract/topic/topic-policy'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import { ignoredConfigs } from './ignored-configs.ts'
import { COMPACTION_DELAYS, type ConfiguredTopic, hasPolicy, isInMemory, numericValue, partitionedTopicOf } from './topic-settings.ts'

const VOLATILE = 'each partition loses its messages when its broker stops, and its oldest ones beyond engine.memory_bytes'

export interface ConfigEffect extends Effect {
  /** What each partition keeps, from which the loss can be estimated. */
  readonly keeps?: { readonly unit: Unit; readonly amount: number }
}

export const withoutBasis = ({ keeps: _, ...effect }: ConfigEffect): Effect => effect

const about = ({ name }: ConfiguredTopic, kind: EffectKind, text: string): Effect => ({ kind, message: `Kafka topic '${name}': ${text}` })

export class ConfigEffects {
  readonly #config: Config
  readonly #resolver: TopicResolver
  readonly #engines: number

  constructor(config: Config, resolver: TopicResolver, engines = 1) {
    this.#engines = engines
    this.#config = config
    this.#resolver = resolver
  }

  /** `before` is undefined for a new topic. */
  ofChange(before: ConfiguredTopic | undefined, after: ConfiguredTopic): readonly ConfigEffect[] {
    const changed = Object.keys(after.settings).filter((name) => after.settings[name] !== before?.settings[name])
    const wereIgnored = before && this.ignoredOf(before)
    const ignored = [...this.ignoredOf(after)].flatMap(([name, text]) => (changed.includes(name) || !wereIgnored?.has(name) ? text : []))
    const overruled = [...changed.flatMap((name) => this.#overruled(after, name) ?? []), ...ignored].map((text) =>
      about(after, 'no-effect', text),
    )
    if (before === undefined) return isInMemory(after.settings) ? [about(after, 'notice', VOLATILE), ...overruled] : overruled
    const known = new Set(this.ofHold(before).map(({ message }) => message))
    const held = this.ofHold(after).flatMap((effect) => (known.has(effect.message) ? [] : { ...effect, isHeld: true }))
    return [...held, ...this.#losses(before, after), ...this.#ofFactor(before, after), ...overruled]
  }

  ignoredOf(topic: ConfiguredTopic): ReadonlyMap<string, string> {
    return ignoredConfigs(topic.settings, this.#redundancyOf(topic).voters, this.#config)
  }

  /** What happens when the topic's hold is confirmed. */
  ofHold(topic: ConfiguredTopic): readonly ConfigEffect[] {
    return topic.held === undefined ? [] : this.#losses(topic, { ...topic, held: undefined }, true)
  }

  #redundancyOf(topic: ConfiguredTopic) {
    const { replicas, copies = Math.max(replicas, STRIPE_REPLICAS) } = this.#resolver.resolve(topic.name).redundancy(topic.replicas)
    return { replicas, voters: Math.min(replicas, this.#engines), copies: Math.min(copies, this.#engines) }
  }

  #ofFactor(before: ConfiguredTopic, after: ConfiguredTopic): readonly Effect[] {
    if (after.factorRevision === before.factorRevision) return []
    const [was, is] = [this.#redundancyOf(before), this.#redundancyOf(after)]
    const effects: Effect[] = []
    const add = (kind: EffectKind, text: string): void => void effects.push(about(after, kind, text))
    const outage = is.voters === 1 ? ', so a partition is unavailable while its engine is down' : ''
    if (is.voters < was.voters) add('fewer-copies', `replicas fall from ${was.voters} to ${is.voters}${outage}`)
    if (is.copies < was.copies) add('fewer-copies', `each partition keeps ${is.copies} of its ${was.copies} copies`)
    if (is.voters > was.voters) add('notice', `replicas rise from ${was.voters} to ${is.voters}`)
    if (is.copies > was.copies) add('notice', `each partition is copied until ${is.copies} engines have it instead of ${was.copies}`)
    if (is.voters < is.replicas) add('no-effect', `partitions have ${is.voters} of ${is.replicas} replicas until there are more engines`)
    return effects
  }

  #limitsOf(topic: ConfiguredTopic) {
    const partitions = partitionedTopicOf(topic, this.#config)
    const archive = canArchive(partitions) ? this.#resolver.archiveOf(topic.name) : undefined
    const hasCopies = archive !== undefined && this.#resolver.resolve(topic.name).externalArchive === undefined
    return {
      partitions,
      archive,
      hasCopies,
      age: partitions.expires ? this.#resolver.age(topic.name, partitions) : NO_LIMIT,
      unreadAge: partitions.expires ? this.#resolver.unreadAge(topic.name, partitions) : NO_LIMIT,
      bytes: partitions.expires && !hasCopies ? partitions.retentionBytes : NO_LIMIT.value,
      compacts: hasPolicy(topic.settings, 'compact', this.#config),
    }
  }

  #losses(before: ConfiguredTopic, after: ConfiguredTopic, isHeld = false): readonly ConfigEffect[] {
    const [was, is] = [this.#limitsOf(before), this.#limitsOf(after)]
    const lowered = (what: string, unit: Unit, from: number, amount: number, cause = ''): readonly ConfigEffect[] => {
      const text = `${what} falls from ${formatLimit(from, unit)} to ${formatLimit(amount, unit)}${cause}`
      // A compaction delay has no cause, and deletes only replaced values.
      const deletion = cause === '' ? '' : deletionText(unit, isHeld)
      return amount < from ? [{ ...about(after, 'data-loss', text + deletion), keeps: { unit, amount } }] : []
    }
    const expiry = was.partitions.expires ? '' : 'cleanup.policy gains "delete", so '
    const exception = is.unreadAge.value > is.age.value ? EXCEPT_UNREAD : ''
    const effects = [
      ...(is.age.value < was.age.value
        ? lowered(`${expiry}retention`, 'ms', was.age.value, is.age.value, `, by ${describeSource(is.age.source)}${exception}`)
        : lowered(
            'for unread messages, retention',
            'ms',
            was.unreadAge.value,
            is.unreadAge.value,
            `, by ${describeSource(is.unreadAge.source)}`,
          )),
      ...lowered(`${expiry}the size of each partition`, 'bytes', was.bytes, is.bytes, ', by retention.bytes'),
    ]
    if (is.compacts && !was.compacts) effects.push(about(after, 'data-loss', 'compaction deletes all but the latest message of each key'))
    for (const name of was.compacts && is.compacts ? COMPACTION_DELAYS : [])
      effects.push(
        ...lowered(name, 'ms', numericValue(before, name, this.#config), numericValue(after, name, this.#config)).map(withoutBasis),
      )
    if (was.archive !== undefined && is.archive === undefined)
      effects.push(about(after, 'archiving-ends', `messages of a compacted topic do not go to the archive '${was.archive}'`))
    return effects
  }

  /** Says why a config does not do what its name suggests, or which other limit it overrules. */
  #overruled(topic: ConfiguredTopic, name: string): string | undefined {
    if (name !== 'retention.ms' && name !== 'retention.bytes') return undefined
    const { partitions, age, archive, hasCopies } = this.#limitsOf(topic)
    const limit = (name === 'retention.ms' ? partitions.retentionMs : partitions.retentionBytes) ?? NO_LIMIT.value
    if (name === 'retention.ms' && age.value < limit)
      return `${describeSource(age.source)} (${formatLimit(age.value, 'ms')}) acts before ${name}`
    if (limit === NO_LIMIT.value) return undefined
    if (partitions.held?.hasPolicy) return `${name} does not apply while the change ${partitions.held.id} is held`
    if (!partitions.expires) return `${name} does not apply unless cleanup.policy has "delete"`
    if (hasCopies) return `${name} removes only local copies, and the messages stay in the archive '${archive}'`
    const other = this.#resolver.age(topic.name, { ...partitions, retentionMs: undefined, held: undefined })
    if (name !== 'retention.ms' || other.source.kind === 'default' || other.value <= limit) return undefined
    return `${name} (${formatLimit(limit, 'ms')}) acts before ${describeSource(other.source)}`
  }
}

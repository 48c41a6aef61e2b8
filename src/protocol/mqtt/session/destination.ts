// SPDX-License-Identifier: Apache-2.0
// Where the messages of a topic go, by the name under which a client publishes: a topic, or '$delayed/' with seconds and a topic. Found once for each
// change of the name; clients repeat themselves.
import type { LazyMap } from '#base/collection/lazy-map'
import type { PayloadGuard, Shard } from '#messaging'
import { type PublishView, REASON } from '../codec/index.ts'
import type { BrokerContext } from '../context.ts'
import { isDelayedName, parseDelayedName } from '../topic/delayed-name.ts'
import type { RewriteRules } from '../topic/rewrite.ts'
import type { ClientNames } from '../topic/template.ts'

export interface Destination {
  /** As the client gave it. */
  readonly name: string
  /** Of the topic that is meant: what is authorized, stored and delivered. */
  readonly shard: Shard
  /** Looks at the payloads of the topic. Most topics have none. */
  readonly guard: PayloadGuard | undefined
  /** 0: published at once. */
  readonly delaySeconds: number
  /** Why nothing can be published; REASON.success when it can. */
  readonly refusal: number
  /** By which it was found; others may find another. */
  readonly rules: RewriteRules
}

/** What is remembered from one PUBLISH of a connection to the next. */
export interface Intake {
  last: Destination | undefined
  /** Topic aliases that the client has set [MQTT-3.3.2-7]. */
  readonly aliases: LazyMap<number, Destination>
}

/** Who publishes. */
interface Sender {
  readonly context: BrokerContext
  readonly intake: Intake
  readonly access: { readonly principal: ClientNames }
}

/** By the topic or its alias (MQTT 5 section 3.3.2.3.4), which is in range. Undefined for an alias that was not set. */
export function destinationOf(sender: Sender, publish: PublishView): Destination | undefined {
  const { intake, context } = sender
  const { rules } = context.rewriter
  const alias = publish.topicAlias
  if (publish.topicStart === publish.topicEnd) {
    const known = intake.aliases.get(alias)
    if (known === undefined || known.rules === rules) return known
    const renewed = findDestination(context, known.name, sender.access.principal)
    intake.aliases.set(alias, renewed)
    return renewed
  }
  const { topic } = publish
  let destination = intake.last
  if (destination === undefined || destination.name !== topic || destination.rules !== rules) {
    destination = findDestination(context, topic, sender.access.principal)
    intake.last = destination
  }
  if (alias !== 0) intake.aliases.set(alias, destination)
  return destination
}

function findDestination({ rewriter, router }: BrokerContext, name: string, names: ClientNames): Destination {
  const { rules } = rewriter
  const delayed = isDelayedName(name) ? parseDelayedName(name) : { delaySeconds: 0, topic: name }
  const topic = delayed && rewriter.topic(delayed.topic, names)
  if (delayed === undefined || topic === undefined) {
    return { name, shard: router.shard(name), guard: undefined, delaySeconds: 0, refusal: REASON.topicNameInvalid, rules }
  }
  const shard = router.shard(topic)
  return { name, shard, guard: shard.guard, delaySeconds: delayed.delaySeconds, refusal: REASON.success, rules }
}

/** The topic of a will; undefined when it can have none. A will has a delay of its own, so it is given no other. */
export function willTopicOf({ rewriter }: BrokerContext, topic: string, names: ClientNames): string | undefined {
  return isDelayedName(topic) ? undefined : rewriter.topic(topic, names)
}

// SPDX-License-Identifier: Apache-2.0
// Resolves the topic name of a PUBLISH to its destination, applying aliases, the '$delayed/' prefix and rewrite rules. The last result
// is cached per connection.

import type { LazyMap } from '#base/collection/lazy-map'
import type { ClientScope } from '#broker'
import type { Shard } from '#messaging'
import { type PublishView, REASON } from '../codec/index.ts'
import type { MqttContext } from '../context.ts'
import { isDelayedName, parseDelayedName } from '../topic/delayed-name.ts'
import type { RewriteRules } from '../topic/rewrite.ts'
import type { ClientNames } from '../topic/template.ts'

export interface Destination {
  /** The topic name as the client sent it. */
  readonly name: string
  /** The effective topic, which is authorized, stored and delivered. */
  readonly shard: Shard
  /** 0: published at once. */
  readonly delaySeconds: number
  /** Why nothing can be published; REASON.success when it can. */
  readonly refusal: number
  /** The rules that produced this result. It is stale once they are replaced. */
  readonly rules: RewriteRules
}

/** A connection's resolved destinations. */
export interface DestinationCache {
  last: Destination | undefined
  /** Topic aliases that the client has set [MQTT-3.3.2-7]. */
  readonly aliases: LazyMap<number, Destination>
}

interface Sender {
  readonly context: MqttContext
  readonly destinations: DestinationCache
  readonly scope: ClientScope
}

/** The alias, if any, must be in range (MQTT 5 section 3.3.2.3.4). Returns undefined for an alias that was never set. */
export function destinationOf(sender: Sender, publish: PublishView): Destination | undefined {
  const { destinations, context } = sender
  const { rules } = context.rewriter
  const alias = publish.topicAlias
  if (publish.topicStart === publish.topicEnd) return destinationOfAlias(sender, alias)
  const { topic } = publish
  let destination = destinations.last
  if (destination === undefined || destination.name !== topic || destination.rules !== rules) {
    destination = findDestination(context, topic, sender.scope)
    destinations.last = destination
  }
  if (alias !== 0) destinations.aliases.set(alias, destination)
  return destination
}

function destinationOfAlias({ destinations, context, scope }: Sender, alias: number): Destination | undefined {
  const known = destinations.aliases.get(alias)
  if (known === undefined || known.rules === context.rewriter.rules) return known
  const renewed = findDestination(context, known.name, scope)
  destinations.aliases.set(alias, renewed)
  return renewed
}

function findDestination({ rewriter }: MqttContext, name: string, scope: ClientScope): Destination {
  const { rules } = rewriter
  const delayed = isDelayedName(name) ? parseDelayedName(name) : { delaySeconds: 0, topic: name }
  const topic = delayed && rewriter.topic(delayed.topic, scope.principal)
  if (delayed === undefined || topic === undefined) {
    return { name, shard: scope.target(name), delaySeconds: 0, refusal: REASON.topicNameInvalid, rules }
  }
  return { name, shard: scope.target(topic), delaySeconds: delayed.delaySeconds, refusal: REASON.success, rules }
}

/** The effective topic of a will message; undefined if it is invalid. '$delayed/' is refused, since a will message has its own delay. */
export function willTopicOf({ rewriter }: MqttContext, topic: string, names: ClientNames): string | undefined {
  return isDelayedName(topic) ? undefined : rewriter.topic(topic, names)
}

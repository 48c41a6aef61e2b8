// SPDX-License-Identifier: Apache-2.0
// A topic line of an MQTT bridge, in Mosquitto's notation: PATTERN [in|out|both [QOS [LOCAL-PREFIX [REMOTE-PREFIX]]]].
import { hasWildcard, isInternalTopic, isValidFilter } from './topic-filter.ts'

export interface BridgeTopic {
  readonly pattern: string
  readonly direction: 'in' | 'out' | 'both'
  readonly qos: 0 | 1 | 2
  readonly localPrefix: string
  readonly remotePrefix: string
}

export const BRIDGE_TOPIC_SYNTAX = 'PATTERN [in|out|both [QOS [LOCAL-PREFIX REMOTE-PREFIX]]]'

const WORD = /"([^"]*)"(?!\S)|\S+/g
const DIRECTIONS = ['in', 'out', 'both'] as const
const QOS_LEVELS = [0, 1, 2] as const
const SPECIAL_PREFIX = /^\$(share|exclusive|delayed|replay|amqp|kafka|rocketmq|queue|dlq)(\/|$)/
const SYSTEM_TOPIC = /^\$SYS($|\/(?!broker\/connection\/[^/]+\/state$))/

/** Whether the first level, an ordinary one in other MQTT brokers, names a subscription mode or a resource here. */
export const hasSpecialPrefix = (topicOrFilter: string): boolean => SPECIAL_PREFIX.test(topicOrFilter) || isInternalTopic(topicOrFilter)

/** Whether a bridge may read and write these local topics. Below $SYS, that is only the state of bridges. */
export const isBridgeable = (topicOrFilter: string): boolean => !hasSpecialPrefix(topicOrFilter) && !SYSTEM_TOPIC.test(topicOrFilter)

/** Double quotes enclose a word that is empty or has spaces. Undefined for an invalid line. */
export function parseBridgeTopic(line: string): BridgeTopic | undefined {
  const words = [...line.matchAll(WORD)].map(([word, quoted]) => quoted ?? word)
  const [pattern = '', way = 'out', level = '0', localPrefix = '', remotePrefix = ''] = words
  const direction = DIRECTIONS.find((known) => known === way.toLowerCase())
  const qos = QOS_LEVELS.find((known) => String(known) === level)
  if (direction === undefined || qos === undefined || words.length > 5) return undefined
  const isValid = [localPrefix, remotePrefix].every((prefix) => !hasWildcard(prefix) && isValidFilter(prefix + pattern))
  return isValid ? { pattern, direction, qos, localPrefix, remotePrefix } : undefined
}

/** Why a valid line cannot work here; undefined if it can. */
export function bridgeTopicProblem({ pattern, direction, localPrefix }: BridgeTopic): string | undefined {
  const filter = localPrefix + pattern
  // The messages of a shared subscription at the remote broker arrive without its prefix.
  if (isBridgeable(filter) || (direction === 'in' && /^\$(share|queue)\//.test(filter))) return undefined
  return `the local topics '${filter}' are reserved in RobustMQ`
}

// SPDX-License-Identifier: Apache-2.0
// Translates between routing keys of amq.topic and MQTT topics. Swapping '.' and '/' is reversible for every name.
import { swapSeparators, TOPIC_EXCHANGE, TOPIC_VHOST } from '#broker'
import type { Exchange } from '../topology/model.ts'

export { swapSeparators, TOPIC_EXCHANGE, TOPIC_VHOST }

export const isTopicExchange = ({ vhost, name }: Exchange): boolean => name === TOPIC_EXCHANGE && vhost === TOPIC_VHOST

/** A level that no topic can have. */
const INVALID_LEVEL = /[+#\0]/

/** The narrowest filter that covers a binding key. It is wider if '#' is not the last word, or if a word is no valid level. */
export function coveringFilter(bindingKey: string): string {
  const levels: string[] = []
  for (const level of swapSeparators(bindingKey).split('/')) {
    if (level === '#') return [...levels, level].join('/')
    levels.push(level === '*' || INVALID_LEVEL.test(level) ? '+' : level)
  }
  return levels.join('/')
}

/** The topics to read for a binding key. System topics are never forwarded. */
export const forwardedFilter = (bindingKey: string): string | undefined =>
  bindingKey === '' || bindingKey.startsWith('$') ? undefined : coveringFilter(bindingKey)

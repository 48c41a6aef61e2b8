// SPDX-License-Identifier: Apache-2.0
// Fills topic templates. A value fills at most one level, so a message cannot escape the template's topic hierarchy.
import * as z from 'zod'
import { isValidTopic } from '#base/topic-filter'
import { RecordError } from './record-error.ts'
import { utf8Text } from './scalar.ts'
import type { SinkRecord } from './sink.ts'
import { fillTemplate, type Placeholder, placeholderName, type Template } from './template.ts'

export const LEVELS_MAX = 256

export const STRIP_PREFIX = z.string().optional().describe('Removed from the start of ${topic} in `topic`, such as "site-7/".')

/** Renames a topic that matches a filter which begins with `from`. The filter 'a/#' also matches 'a', which becomes the parent of `to`. */
export const replacePrefix = (topic: string, from: string, to: string): string =>
  topic.startsWith(from) ? to + topic.slice(from.length) : to.replace(/\/$/, '')

/** Throws a RecordError when the result is not a valid topic. */
export function topicFor(template: Template, record: SinkRecord, stripPrefix?: string): string {
  const isStripped = stripPrefix !== undefined && record.topic.startsWith(stripPrefix)
  const topic = fillTemplate(template, record, isStripped ? withoutPrefix(stripPrefix) : levelText)
  if (!isValidTopic(topic, LEVELS_MAX) || topic.startsWith('$')) throw new RecordError(`'${topic}' is not a valid topic name`)
  return topic
}

/** Like `topicFor`, but a record without a valid topic gets a filter that covers all topics of the template. */
export function destinationFor(template: Template, record: SinkRecord, stripPrefix?: string): string {
  try {
    return topicFor(template, record, stripPrefix)
  } catch (error) {
    if (!(error instanceof RecordError)) throw error
    const [constant = ''] = template.texts
    return `${constant.slice(0, constant.lastIndexOf('/') + 1)}#`
  }
}

const withoutPrefix =
  (prefix: string): typeof levelText =>
  (value, placeholder) =>
    levelText(value, placeholder).slice(placeholder.join() === 'topic' ? prefix.length : 0)

function levelText(value: unknown, placeholder: Placeholder): string {
  const text = utf8Text(value)
  if (text === '' || (placeholder.join() !== 'topic' && /[/+#]/.test(text)))
    throw new RecordError(`${placeholderName(placeholder)} is '${text}', which is not a valid topic level`)
  return text
}

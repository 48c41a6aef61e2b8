// SPDX-License-Identifier: Apache-2.0
// Topics made from templates: a value of a message fills one level at most, so that it never chooses another place than the template says.
import { isValidTopic } from '#base/topic-filter'
import { RecordError } from './record-error.ts'
import { utf8Text } from './scalar.ts'
import type { SinkRecord } from './sink.ts'
import { fillTemplate, type Place, placeName, type Template } from './template.ts'

const LEVELS_MAX = 256

/** Throws a RecordError when the record makes no topic. */
export function topicFor(template: Template, record: SinkRecord): string {
  const topic = fillTemplate(template, record, levelText)
  if (!isValidTopic(topic, LEVELS_MAX) || topic.startsWith('$')) throw new RecordError(`'${topic}' is no topic to publish to`)
  return topic
}

function levelText(value: unknown, place: Place): string {
  const text = utf8Text(value)
  if (text === '' || (place.join() !== 'topic' && /[/+#]/.test(text)))
    throw new RecordError(`${placeName(place)} is '${text}', which is no level of a topic`)
  return text
}

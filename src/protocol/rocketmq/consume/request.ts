// SPDX-License-Identifier: Apache-2.0
// Validates and authorizes the fields that the requests of consumers share.
import { formatDuration } from '#base/config/text/duration'
import type { FilterExpression, Resource, Time } from '#contract/proto/generated/rocketmq'
import { GROUP_NAME } from '#contract/resource/rocketmq-groups'
import { groupAclName, INVISIBLE_MS_MAX, type Subscription } from '../group/group.ts'
import type { Caller } from '../method.ts'
import { StatusError } from '../status.ts'
import { readableTopic, requirePermission, type TopicContext } from '../topic.ts'
import { msOf } from '../wire.ts'

const FILTER_TYPE = Object.freeze({ unspecified: 0, tag: 1 })
const EXPRESSION_LENGTH_MAX = 4096

export const BATCH_SIZE_MAX = 1024

export function groupOf({ scope }: Caller, { name }: Resource): string {
  if (!GROUP_NAME.pattern.test(name)) throw new StatusError('ILLEGAL_CONSUMER_GROUP', `a group name has ${GROUP_NAME.expected}`)
  requirePermission(scope, 'subscribe', groupAclName(name))
  return name
}

export const subscriptionOf = (
  context: TopicContext,
  caller: Caller,
  { group, topic }: Readonly<Record<'group' | 'topic', Resource>>,
): Subscription => ({
  group: groupOf(caller, group),
  topic: readableTopic(context, caller.scope, topic),
})

/** Undefined selects all messages. */
export function tagsOf({ type, expression }: FilterExpression): readonly string[] | undefined {
  if (type !== FILTER_TYPE.tag && type !== FILTER_TYPE.unspecified)
    throw new StatusError('UNSUPPORTED', 'SQL92 filters are not supported; filter by tag')
  if (expression.length > EXPRESSION_LENGTH_MAX)
    throw new StatusError('ILLEGAL_FILTER_EXPRESSION', `a tag filter has at most ${EXPRESSION_LENGTH_MAX} characters`)
  if (['', '*'].includes(expression.trim())) return undefined
  const tags = expression.split('||').flatMap((tag) => tag.trim() || [])
  // A mistyped filter would skip messages for good.
  if (tags.length === 0 || tags.some((tag) => tag === '*' || tag.includes('|')))
    throw new StatusError('ILLEGAL_FILTER_EXPRESSION', 'a tag filter is "*", or tags separated by "||"')
  return tags
}

export function invisibleMsOf(duration: Time | undefined, minMs: number): number {
  const ms = duration && msOf(duration)
  if (ms !== undefined && ms >= minMs && ms <= INVISIBLE_MS_MAX) return ms
  throw new StatusError('ILLEGAL_INVISIBLE_TIME', `the invisible duration must be from ${minMs}ms to ${formatDuration(INVISIBLE_MS_MAX)}`)
}

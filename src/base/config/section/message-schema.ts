// SPDX-License-Identifier: Apache-2.0
// The keys of [[mqtt.rewrite]] and [[mqtt.auto_subscribe]].
import { LinearRegex } from '../../text/linear-regex.ts'
import { isValidFilter } from '../../topic-filter.ts'
import { boolean, choice, integer, optional, tables, text } from '../key.ts'
import { whenChanged } from '../key-risk.ts'

const TEMPLATE = /^[^\0]{1,1024}$/

export const REWRITE = tables(
  'Rules that rewrite topics and filters before any other processing. The first matching rule applies.',
  {
    action: choice({
      example: 'all',
      values: ['publish', 'subscribe', 'all'],
      text: 'What to rewrite: the topics of publishes and will messages, the filters of SUBSCRIBE and UNSUBSCRIBE, or both.',
    }),
    filter: text({
      example: 'old/#',
      pattern: { test: isValidFilter },
      expected: 'a topic filter: "+" and "#" alone in their level, "#" in the last',
      text: 'Topics to rewrite. A subscription filter is matched as if it were a topic.',
    }),
    regex: text({
      example: '^old/([^/]+)/(.+)$',
      pattern: { test: (pattern) => pattern.length <= 1024 && LinearRegex.compile(pattern) !== undefined },
      expected: 'a regular expression of at most 1024 characters without flags, look-around and back-references',
      text: 'The rule applies only if this expression also matches. Topics and filters over 1024 characters are rejected.',
    }),
    to: text({
      example: 'new/%c/$2/$1',
      pattern: TEMPLATE,
      expected: 'a topic or filter of 1 to 1024 characters',
      text: 'Replacement topic. $1 to $9 are capture groups, %c is the client id and %u the user name. An invalid result is rejected.',
    }),
  },
  { reload: true, risk: whenChanged('notice', 'messages and subscriptions may get other topics than the stored ones') },
)

export const AUTO_SUBSCRIBE = tables(
  'Subscriptions added to the session of every client on connect.',
  {
    filter: text({
      example: 'inbox/%c/#',
      pattern: { test: (filter) => TEMPLATE.test(filter) && isValidFilter(filter) },
      expected: 'a topic filter of at most 1024 characters: "+" and "#" alone in their level, "#" in the last',
      text: 'Topic filter. %c is the client id and %u the user name; the subscription is skipped if the client lacks that value.',
    }),
    qos: integer({ example: 1, min: 0, max: 2, text: 'Maximum QoS of the subscription.' }),
    noLocal: optional(boolean({ example: false, text: "No Local: do not deliver the client's own messages. Default: false." })),
    retainAsPublished: optional(boolean({ example: false, text: 'Keep the RETAIN flag of messages. Default: false.' })),
    retainHandling: optional(
      integer({
        example: 0,
        min: 0,
        max: 2,
        text: 'Retained messages: 0 sends them, 1 only to a new subscription, 2 does not. Default: 0.',
      }),
    ),
  },
  { reload: true, risk: 'none' },
)

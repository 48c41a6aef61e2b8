// SPDX-License-Identifier: Apache-2.0
// Keys about who is told how a node is: alarms and traces.

import { integer, section } from '../key.ts'
import { secret } from '../secret-key.ts'

const URL_PATTERN = /^$|^https?:\/\/[^\s/?#]+\S*$/
const URL_EXPECTED = 'a URL that begins with http:// or https://, or nothing'

/** Section [alarm]. */
export const ALARM = section('Alarms of the node: memory, disk, open files, event loop, missing copies, clocks.', {
  webhook: secret({
    default: '',
    pattern: URL_PATTERN,
    expected: URL_EXPECTED,
    reload: true,
    text: 'URL that gets each alarm as JSON, by POST, when it is raised and when it is over.',
  }),
})

/** Section [tracing]. */
export const TRACING = section('Traces of single messages, from their arrival to their subscribers, for OpenTelemetry.', {
  endpoint: secret({
    isPublicUrl: true,
    default: '',
    pattern: URL_PATTERN,
    expected: URL_EXPECTED,
    text: 'Where spans are sent as OTLP over HTTP, in JSON: http://127.0.0.1:4318/v1/traces. Nothing turns traces off.',
  }),
  oneIn: integer({
    default: 1000,
    min: 0,
    max: 1_000_000_000,
    text: 'Of so many messages one is traced; 0: only those whose publisher wants it by a user property traceparent.',
  }),
  rateMax: integer({ default: 100, min: 1, max: 10_000, text: 'Messages a second that are traced at most, wherever the wish comes from.' }),
})

// SPDX-License-Identifier: Apache-2.0
// The keys of [alarm] and [tracing].

import { integer, section } from '../key.ts'
import { secret } from '../secret-key.ts'

const URL_PATTERN = /^$|^https?:\/\/[^\s/?#]+\S*$/
const URL_EXPECTED = 'a URL that begins with http:// or https://, or nothing'

export const ALARM = section('Notifications of alarms, such as low disk space or missing replicas.', {
  webhook: secret({
    default: '',
    pattern: URL_PATTERN,
    expected: URL_EXPECTED,
    reload: true,
    risk: 'none',
    text: 'URL that receives a JSON POST when an alarm is raised or cleared.',
  }),
})

export const TRACING = section('OpenTelemetry traces of individual messages, from publish to delivery.', {
  endpoint: secret({
    isPublicUrl: true,
    default: '',
    pattern: URL_PATTERN,
    expected: URL_EXPECTED,
    risk: 'none',
    text: 'OTLP/HTTP JSON endpoint, such as http://127.0.0.1:4318/v1/traces. Empty turns tracing off.',
  }),
  oneIn: integer({
    default: 1000,
    min: 0,
    max: 1_000_000_000,
    risk: 'none',
    text: 'Sample one in this many messages. With 0, only messages that request it in a traceparent user property are traced.',
  }),
  rateMax: integer({
    default: 100,
    min: 1,
    max: 10_000,
    risk: 'none',
    text: 'Maximum traced messages per second, including those requested by traceparent.',
  }),
})

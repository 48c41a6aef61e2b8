// SPDX-License-Identifier: Apache-2.0
// Changes whose dry run is easy to get wrong, and which a run rarely draws.
import { BRIEF_SUSPENSION, type Change } from './preview-run.ts'

const put = (route: string, name: string, body: object): Change => ({ route: `PUT ${route}`, request: { params: { name }, body } })

export const PREVIEW_SCENARIOS = {
  'a stripe near the size limit is split': [{ route: 'POST /splits', request: { body: { kind: 'stripes', to: 4, force: true } } }],
  'an ACL rule denies the subscription of an offline session': [
    put('/rules/{name}', 'second', { order: 1, permission: 'deny', action: 'subscribe', users: ['ann'], topics: ['plant/#'] }),
  ],
  // The limit applies from the session's next connection on, so the loss shows one change later.
  'a key shortens the life of offline sessions': [
    { route: 'PATCH /config', request: { body: { values: { 'mqtt.session_expiry_max': '2s' } } } },
    { route: 'PUT /log-level', request: { body: { level: 'info' } } },
  ],
  'a tenant with messages in memory is suspended': [BRIEF_SUSPENSION],
  'an alternate exchange is deleted': [{ route: 'DELETE /amqp/exchanges/{name}', request: { params: { name: 'fallback' } } }],
  'a policy shortens a queue and misspells its dead letter exchange': [
    put('/amqp/policies/{name}', 'letters', { pattern: '^(work|jobs)$', definition: { 'dead-letter-exchange': 'daed', 'max-length': 3 } }),
  ],
} satisfies Record<string, readonly Change[]>

// SPDX-License-Identifier: Apache-2.0
// The words for the actions of audit entries.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { actionSummaries } from '../../../src/server/audit/action-summary.ts'

it('describes the actions of every API, also those of a route that the node lacks', () => {
  const summaryOf = actionSummaries([{ method: 'put', path: '/config', summary: 'Set keys; all nodes apply them' }])
  for (const [api, action, summary] of [
    ['admin', 'PUT /config', 'Set keys'],
    ['registry', 'PUT /config', 'Set config'],
    ['admin', 'POST /connectors/{name}/pause', 'Pause connector'],
    ['admin', 'DELETE /amqp/queues/{name}/messages', 'Purge the ready messages of a queue'],
    ['rabbitmq', 'DELETE /operator-policies/{vhost}/{name}', 'Delete operator policy'],
    ['rabbitmq', 'POST /bindings/{vhost}/e/{source}/{kind}/{destination}', 'Create binding'],
    ['kafka', 'CreateTopics', 'Create topics'],
    ['client', 'login', 'Log in'],
  ] as const)
    assert.equal(summaryOf({ api, action }), summary)
})

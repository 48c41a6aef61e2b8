// SPDX-License-Identifier: Apache-2.0
// Debian's Celery.
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { PYTHON } from '../kafka/steady-clients.ts'
import { holdOneTask, killWorkersNode } from './celery-scenarios.ts'

const skip = !existsSync('/usr/lib/python3/dist-packages/celery') && 'it needs the Debian package python3-celery'

test("no task is lost or early when the worker's node is killed", { skip }, (context) => killWorkersNode(context, PYTHON, 'classic'))

test('a busy worker leaves tasks for others', { skip }, (context) => holdOneTask(context, PYTHON))

test('a busy worker leaves tasks for others under another product name', { skip }, (context) =>
  holdOneTask(context, PYTHON, ['amqp.product=RobustMQ']),
)

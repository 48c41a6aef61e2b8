// SPDX-License-Identifier: Apache-2.0
// conda-forge's newest Celery, which keeps countdowns in the broker if its queues are quorum queues.
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { test } from 'node:test'
import { holdOneTask, killWorkersNode } from './celery-scenarios.ts'

const hasCondaCelery = (bin: string): boolean => existsSync(join(bin, 'celery')) && existsSync(join(bin, '../conda-meta'))
const bin = process.env['PATH']?.split(delimiter).find(hasCondaCelery)
const python = join(bin ?? '', 'python')
const skip = bin === undefined && "it needs conda-forge's celery on PATH"

for (const type of ['classic', 'quorum'] as const) {
  test(`with ${type} queues, no task is lost or early when the worker's node is killed`, { skip }, (context) =>
    killWorkersNode(context, python, type),
  )
}

test('a busy worker leaves tasks for others', { skip }, (context) => holdOneTask(context, python))

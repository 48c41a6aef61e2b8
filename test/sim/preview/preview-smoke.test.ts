// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { uncovered } from './preview-run.ts'
import { PreviewSimulation } from './preview-simulation.ts'

it('no change loses messages or widens access unless its preview says so, and every route and key is drawn or has a reason', async () => {
  const simulation = new PreviewSimulation({ seed: 10 })
  const reached = [...(await simulation.run()).keys()]
  assert.deepEqual(uncovered(simulation.routes), [])
  const count = (prefix: string): number => reached.filter((name) => name.startsWith(prefix)).length
  assert.deepEqual({ backlogs: count('backlog.'), actions: count('access.') }, { backlogs: 14, actions: 7 }, reached.join())
})

// SPDX-License-Identifier: Apache-2.0
// One exposition of several processes.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { joinExpositions } from '../../../../src/runtime/worker/worker-metrics.ts'

it('samples are grouped by metric name, and worker samples are labelled with their worker', () => {
  const own = '# HELP a_total Of all.\n# TYPE a_total counter\na_total 1\n\n# HELP b Size.\n# TYPE b gauge\nb{kind="x y"} 2\n'
  const worker =
    '# HELP b Size.\n# TYPE b gauge\nb{kind="x y"} 3\n# HELP a_total Of all.\n# TYPE a_total counter\na_total 4\n# HELP c New.\n# TYPE c gauge\nc 5'
  const expected = [
    '# HELP a_total Of all.',
    '# TYPE a_total counter',
    'a_total 1',
    'a_total{worker="1"} 4',
    '# HELP b Size.',
    '# TYPE b gauge',
    'b{kind="x y"} 2',
    'b{worker="1",kind="x y"} 3',
    '# HELP c New.',
    '# TYPE c gauge',
    'c{worker="1"} 5',
    '',
  ]
  assert.equal(joinExpositions(own, new Map([[1, worker]])), expected.join('\n'))
  assert.equal(joinExpositions(own, new Map([[1, '']])), own.replace('\n\n', '\n'))
})

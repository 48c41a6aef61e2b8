// SPDX-License-Identifier: Apache-2.0
// `ctl cluster defaults`, and its verb of two words.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { bodyOf, shellOf } from './fake-shell.ts'

const MANUAL = {
  name: 'scram-passwords',
  kept: 'old',
  current: 'new',
  affected: ['a'],
  affectedCount: 3,
  isAdoptable: false,
  steps: ['Do it'],
}
const PREVIEW = { dryRun: true, effects: [{ kind: 'access-narrows', message: 'bob is refused' }] }

it('the list only reads, and says so if it is empty', async () => {
  const { run, sent, output } = shellOf([
    { data: [], warnings: [] },
    { data: [MANUAL], warnings: [] },
  ])
  assert.deepEqual([await run('cluster', 'defaults'), output.out], [0, 'no former behaviour applies here\n'])
  await run('cluster', 'defaults')
  assert.match(output.out, /\nscram-passwords\n {2}now +old\n {2}default +new\n {2}affects +a and 2 more\n {2}step +Do it\n$/)
  assert.deepEqual(
    sent.map(({ method }) => method),
    ['GET', 'GET'],
  )
  assert.equal(await run('cluster', 'defaults', 'kafka-acl-scope'), 2)
})

it('adopt asks on a terminal, and changes nothing if the answer is no', async () => {
  const { run, sent, output } = shellOf([PREVIEW], { confirm: async () => false })
  assert.equal(await run('cluster', 'defaults', '--all', 'adopt'), 1)
  assert.deepEqual(
    sent.map((request) => [request.url, bodyOf(request)]),
    [['http://node:1/api/v1/cluster/defaults/adopt?dryRun=true', { all: true }]],
  )
  assert.match(output.err, /bob is refused\n.*nothing was changed/)
})

it('a remainder fails the adoption of one behaviour, but not that of all', async () => {
  const reply = { adopted: [MANUAL.name], remaining: [MANUAL] }
  const { run, output } = shellOf([reply, reply], { confirm: () => assert.fail('asked') })
  assert.equal(await run('cluster', 'defaults', 'adopt', MANUAL.name, '--yes'), 1)
  assert.equal(await run('cluster', 'defaults', 'adopt', '--all', '--yes'), 0)
  assert.match(output.out, /^scram-passwords is adopted\n\nscram-passwords remains in part\n.*step +Do it\n/s)
})

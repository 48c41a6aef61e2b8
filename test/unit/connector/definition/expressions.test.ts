// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { compileExpressions } from '../../../../src/connector/definition/expressions.ts'
import { templateDefects } from '../../../../src/connector/definition/template-defects.ts'
import { recordJsonText } from '../../../../src/connector/sink/record-json.ts'
import { parseTemplate } from '../../../../src/connector/sink/template.ts'
import { recordOf } from '../sink-record.ts'

it('`set` fails a record that it cannot evaluate, and `where` only a document', async () => {
  const { accepts, compute } = await compileExpressions({ where: 'payload.t > 1', set: { twice: 'payload.t * 2' } })
  assert.deepEqual(compute?.(recordOf('t', {})), { twice: undefined })
  assert.throws(() => compute?.(recordOf('t', { t: 'warm' })), /set.twice: no such overload/)
  assert.throws(() => compute?.(recordOf('t', '{"t":nan}')), /cannot be read as JSON/)
  for (const payload of [{}, 'online']) assert.equal(accepts(recordOf('t', payload)), false)
  assert.throws(() => accepts(recordOf('t', { t: 'warm' })), /where: no such overload/)
  const deep = `{"t":2,"a":${'['.repeat(300)}${']'.repeat(300)}}`
  assert.throws(() => accepts(recordOf('t', deep)), /256 levels/)
  assert.ok(recordJsonText(recordOf('t', deep)).includes(`"payload":${deep}`))
})

it('expressions that can never work are reported', async () => {
  for (const where of ['topic', 'topic.like("(")', 'timestamp(payload.t).getHours("Berlin") > 8', 'duration(payload.d) > duration("1d")'])
    assert.equal((await compileExpressions({ where })).defects.length, 1, where)
  for (const where of ['payload.on', 'topic.like("a+")', 'timestamp(payload.t).getHours("Europe/Berlin") > int("8")'])
    assert.deepEqual((await compileExpressions({ where })).defects, [], where)
})

it('placeholders that can never have a value are reported', () => {
  const defectsOf = (text: string): string =>
    templateDefects({ headers: { a: parseTemplate(text) } }, { fieldNames: ['known'], hasItem: false }).join()
  for (const text of [
    '${fields.typo}',
    '${topic.-1}',
    '${time.year}',
    '${properties}',
    '${payload.t * 2}',
    '${payload.r[*]}',
    '${payload.t',
  ])
    assert.match(defectsOf(text), /^headers\.a: /, text)
  assert.equal(defectsOf('${fields.known.a} ${topic.10} ${payload.Temp (C)} ${payload.pm2-5} ${properties.kafka.key}'), '')
})

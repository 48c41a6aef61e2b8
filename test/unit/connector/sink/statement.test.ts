// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { columnEncoder } from '../../../../src/connector/sink/column-value.ts'
import { previewValue, rowInsert, STATEMENT, statementText } from '../../../../src/connector/sink/statement.ts'
import { type Template, valueAt } from '../../../../src/connector/sink/template.ts'
import { recordOf } from '../sink-record.ts'

const parse = (sql: string): Template => STATEMENT.parse(sql)
const mark = (number: number): string => `$${number}`

it('values are sent as typed bind parameters', () => {
  const statement = parse("insert into t values (${id}, ${payload.temp}, ${payload.at}, 'a', ${payload.none})")
  assert.equal(statementText(statement, mark), "insert into t values ($1, $2, $3, 'a', $4)")
  const values = statement.places.map((place) => previewValue(valueAt(place, recordOf('t', { temp: 20.5, at: { x: [1] } }))))
  assert.deepEqual(values, ['7a7a7a7a-3-42', 20.5, '{"x":[1]}', null])
})

it('a quoted placeholder is rejected, since the server would not bind it', () => {
  for (const sql of ["select '${topic}'", "select 'it''s ${topic}'", 'select "${topic}"', 'select `${topic}`'])
    assert.equal(STATEMENT.safeParse(sql).success, false, sql)
  assert.equal(STATEMENT.safeParse("select 'a', ${topic}, 'b'").success, true)
})

it('the VALUES row of an insert is detected where it can be repeated for batching', () => {
  const found = rowInsert(parse('INSERT INTO t (a, b)\nVALUES (${id}, lower(${topic}), 1) on duplicate key update a = a'))
  assert.deepEqual(found && [found.before, statementText(found.row, mark), found.after], [
    'INSERT INTO t (a, b)\nVALUES ',
    '($1, lower($2), 1)',
    ' on duplicate key update a = a',
  ])
  const others = [
    'insert into t values (1)',
    'insert into t values (${id}), (${topic})',
    'insert into t values (${id}) on duplicate key update b = ${topic}',
    'insert into t select ${id}',
    'update t set a = ${id}',
    "insert into t values (${id}, ')')",
  ]
  for (const sql of others) assert.equal(rowInsert(parse(sql)), undefined, sql)
})

it('a string of `each` stays a string in a JSON column, like a member of the payload', () => {
  for (const placeholder of [['payload', 'name'], ['item'], ['item', 'name']]) {
    const encode = columnEncoder(placeholder, { name: 'jsonb', rule: { kind: 'json' } })
    assert.deepEqual(['abc', '12', 12].map(encode), ['"abc"', '"12"', '12'], placeholder.join('.'))
  }
})

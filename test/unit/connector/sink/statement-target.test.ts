// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { statementTarget } from '../../../../src/connector/sink/statement-target.ts'
import { parseTemplate } from '../../../../src/connector/sink/template.ts'

it('finds the column of each directly assigned placeholder', () => {
  const cases = [
    ['insert into t values (?, now(), (1 + 2), round(?, 1), ?)', 't: 0,,4'],
    ['INSERT INTO s."T" AS x (A, "B", c)\n VALUES(?, ?, ?::real);', 's."T": a,B,'],
    ["/* update u */ insert into t(a, b, c) values ('x,)', array[?, 1], ?) -- note", 't: ,c'],
    ['insert into t (a, b) values (?, 1), (2, ?)', 't: a,b'],
    ['insert ignore `t` (`a`) value (?) on duplicate key update b = ?, c = ? + 1', '`t`: a,b,'],
    ['insert into t (a) values (?) on conflict (a) do update set b=? where t.c = ?', 't: a,b,'],
    ['insert into into_t (a, b) select ?, ? where ? > 0', 'into_t: a,b,'],
    ['with d as (select updated from u for update) insert into t select id, ? from d', 't: 1'],
    ['replace into t set a = ?, b = ?', 't: a,b'],
    ['update t set t.a = ? where b = ?', 't: a,'],
    ['merge into t using u on true when matched then update set a = ? when not matched then insert (b) values (?)', 't: a,b'],
    ["call insert_reading(replace(?, 'a', 'b'))", undefined],
  ] as const
  for (const [sql, expected] of cases) {
    const target = statementTarget(parseTemplate(sql.replaceAll('?', '${id}')))
    assert.equal(target && `${target.table}: ${target.columns}`, expected, sql)
  }
})

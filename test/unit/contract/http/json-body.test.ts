// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { LoopShare } from '#base/async/loop-share'
import { readJson } from '#contract/http/json-body'
import { NodeClock } from '#runtime'

const read = (text: string) => readJson(Buffer.from(text), new LoopShare(new NodeClock()))

it('a request body with a number beyond the safe integers is refused, however the number is written', async () => {
  for (const number of ['9007199254740992', '-9007199254740993', '1e16', '0.1E+17', '1e016', '9007199254740993000e-3'])
    await assert.rejects(read(`{"a":[${number}]}`), /would be rounded/, number)
  assert.deepEqual(await read('[9007199254740991,1e15,1e-400,"1e99"]'), [Number.MAX_SAFE_INTEGER, 1e15, 0, '1e99'])
})

it('a request body without large numbers is parsed without a reviver', async (context) => {
  const parse = context.mock.method(JSON, 'parse')

  assert.deepEqual(await read('{"at":1769851800000,"temp":21.5}'), { at: 1_769_851_800_000, temp: 21.5 })

  assert.deepEqual(
    parse.mock.calls.map((call) => call.arguments.length),
    [1],
  )
})

// SPDX-License-Identifier: Apache-2.0
// Dry runs and effects of risky routes, and that a preview never stands in the way of its change.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { z } from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '#contract/change/effect'
import { lossOf, type PreviewContext } from '#contract/http/preview'
import { route } from '#contract/http/route'
import { HandClock } from '../hand-clock.ts'

const PURGE = { method: 'delete', path: '/things', tag: 'T', summary: 'Purge', role: 'admin' } as const
const REQUEST = { params: {}, body: undefined, caller: { name: 'ann', role: 'admin', address: '', login: 'password' } } as const
const LOSS = lossOf('data-loss', 'things are deleted')
const NEVER = new Promise<never>(() => {})

// The type check fails here if a change needs no risk, or a risk no preview.
type Accepts<Declaration> = typeof PURGE & Declaration extends Parameters<typeof route>[0] ? true : false
false satisfies Accepts<object>
false satisfies Accepts<{ risk: 'access' }>
true satisfies Accepts<{ risk: 'none' }>

function setUp(preview: (context: PreviewContext) => Promise<readonly Effect[]>) {
  const clock = new HandClock()
  let purges = 0
  const purge = route({ ...PURGE, reply: z.object({ purges: z.number() }), risk: 'data-loss', preview }, async () => ({ purges: ++purges }))
  return async (query: object, waitMs = 0): Promise<unknown> => {
    const [reply] = await Promise.all([purge.handle({ ...REQUEST, query, clock }), setImmediate().then(() => clock.pass(waitMs))])
    return reply
  }
}

test('a dry run changes nothing, and the change reports the same effects', async () => {
  const purge = setUp(async () => LOSS)
  assert.deepEqual(await purge({ dryRun: 'true' }), { dryRun: true, effects: LOSS })
  for (const query of [{ dryRun: '' }, { dryRun: 'TRUE' }, { dryrun: 'true' }])
    await assert.rejects(purge(query), { code: ERROR_CODES.invalid })
  assert.deepEqual(await purge({ dryRun: 'false' }), { purges: 1, effects: LOSS })
})

test('a route without a dry run refuses the parameter instead of acting', async () => {
  const harmless = route({ ...PURGE, risk: 'none' }, async () => assert.fail('it has acted'))
  await assert.rejects(harmless.handle({ ...REQUEST, query: { dryRun: 'true' } }), { code: ERROR_CODES.invalid })
})

test('an estimate that does not arrive is left out', async () => {
  const purge = setUp(async ({ estimate }) => lossOf('data-loss', 'things are deleted', await estimate(NEVER)))
  assert.deepEqual(await purge({}, 250), { purges: 1, effects: LOSS })
  assert.deepEqual(await purge({ dryRun: 'true' }, 1500), { dryRun: true, effects: LOSS })
})

test('a change goes ahead if its preview hangs or fails, and does not claim to have no effects', async () => {
  assert.deepEqual(await setUp(() => NEVER)({}, 1000), { purges: 1 })
  const purge = setUp(() => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'no leader')))
  await assert.rejects(purge({ dryRun: 'true' }), { code: ERROR_CODES.notReady })
  assert.deepEqual(await purge({}), { purges: 1 })
})

// SPDX-License-Identifier: Apache-2.0
// Conditional edits of a declared resource through several nodes, and its audit entries.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ADMIN_PASSWORD_SETTING, adminCall, adminFetch } from '../admin-call.ts'
import { auditEntries } from '../audit-entries.ts'
import { MetaCluster } from '../meta-cluster.ts'

const ruleOf = (order: number) => ({ order, permission: 'deny', action: 'all', topics: ['commands/#'] })

test('edits of a resource', async (context) => {
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine', ADMIN_PASSWORD_SETTING] })
  const nodeOf = (index: number) => cluster.process((index % 3) + 1)
  const put = async (index: number, headers: object): Promise<number> =>
    (await adminFetch(nodeOf(index), 'PUT', '/rules/r', ruleOf(index), headers)).status
  const race = (headers: object, first: number) => Promise.all(Array.from({ length: 9 }, (_, index) => put(first + index, headers)))
  const etagAt = async (index: number) => (await adminFetch(nodeOf(index), 'GET', '/rules/r')).headers.get('etag')
  const storedOrder = async () => (await adminCall<{ order: number }>(nodeOf(0), 'GET', '/rules/r')).body.order
  const ONE_WINNER = [204, ...Array(8).fill(412)]

  await context.test('of concurrent creations with If-None-Match, one succeeds', async () => {
    const statuses = await race({ 'if-none-match': '*' }, 0)
    assert.deepEqual([statuses.toSorted(), await storedOrder()], [ONE_WINNER, statuses.indexOf(204)])
  })

  await context.test('every node gives the same ETag, and of concurrent edits with it, one succeeds', async () => {
    const etag = await etagAt(0)
    assert.deepEqual([await etagAt(1), await etagAt(2)], [etag, etag])
    const statuses = await race({ 'if-match': etag }, 10)
    assert.deepEqual([statuses.toSorted(), await storedOrder()], [ONE_WINNER, 10 + statuses.indexOf(204)])
    assert.equal((await adminFetch(nodeOf(1), 'DELETE', '/rules/r', undefined, { 'if-match': etag })).status, 412)
    assert.equal((await adminFetch(nodeOf(1), 'PUT', '/rules/r?dryRun=true', ruleOf(1), { 'if-match': etag })).status, 412)
  })

  await context.test('concurrent edits without a condition all succeed', async () => {
    assert.deepEqual(await race({}, 20), Array(9).fill(204))
  })

  await context.test('an edit of a deleted item conflicts', async () => {
    const headers = { 'if-match': await etagAt(0) }
    assert.equal((await adminFetch(nodeOf(0), 'DELETE', '/rules/r', undefined, headers)).status, 204)
    assert.equal(await put(1, headers), 412)
  })

  await context.test('a route that cannot honour a condition refuses it', async () => {
    assert.equal((await adminFetch(nodeOf(0), 'PUT', '/log-level', { level: 'info' }, { 'if-match': '"x"' })).status, 400)
  })

  const ban = (fields: object) =>
    adminCall<{ errors: unknown; effects: { message: string }[] }>(nodeOf(0), 'POST', '/bans', { kind: 'client-id', ...fields })

  await context.test('a ban that could never apply is refused, and a padded name gets a notice', async () => {
    const { body: past } = await ban({ value: 'meter', until: '2020-01-01' })
    assert.deepEqual(past.errors, [{ field: 'body.until', message: 'expected a time in the future' }])
    assert.match((await ban({ value: 'pump ' })).body.effects[0]?.message ?? '', /so 'pump' is not banned/)
  })

  await context.test('the audit entry names the item, and shows its settings before and after', async () => {
    for (const reason of ['noisy', 'stolen']) await ban({ value: 'meter 7', reason })
    const entries = (await auditEntries(nodeOf(1))).filter(({ target }) => target === '/bans/client-id/meter 7')
    assert.deepEqual(
      entries.map(({ before, after }) => [before, after]),
      [
        [{ reason: 'noisy' }, { kind: 'client-id', value: 'meter 7', reason: 'stolen' }],
        [undefined, { kind: 'client-id', value: 'meter 7', reason: 'noisy' }],
      ],
    )
  })
})

// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import { type MembershipChanges, membershipRoutes } from '#server'

const ADMIN = { name: '', role: 'admin', address: '', login: 'none' } as const

test('a removal can be requested again while it runs, but another node waits until every request has ended', async () => {
  const running: ((outcome: string) => void)[] = []
  const changes: Partial<MembershipChanges> = { remove: () => new Promise((resolve) => running.push(resolve)) }
  const routes = membershipRoutes(1, () => changes as MembershipChanges)
  const route = must(
    routes.find(({ path }) => path === '/nodes/{id}'),
    'the route exists',
  )
  const remove = (id: string) => route.handle({ params: { id }, query: {}, body: undefined, caller: ADMIN })
  for (const request of [remove('3'), remove('3')]) {
    await assert.rejects(remove('2'), /node 3 is being removed/)
    running.shift()?.('removed')
    assert.deepEqual(await request, { outcome: 'removed', effects: [] })
  }
  const next = remove('2')
  await assert.rejects(remove('3'), /node 2 is being removed/)
  running.shift()?.('removed')
  await next
})

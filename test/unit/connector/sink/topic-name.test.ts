// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { TopicRoutes } from '../../../../src/connector/bridge/topic-routes.ts'
import { ROUTES, renamed } from '../../../../src/connector/link/routes.ts'

it('bridges and links rename the parent topic of a prefix with its children', () => {
  const { incoming, outgoing } = TopicRoutes.of(['# both 1 home/phone/ tracks/ann/'])
  const routes = ROUTES.parse([{ filter: 'tracks/ann/#', strip_prefix: 'tracks/ann/', prefix: 'home/phone/' }])
  for (const rest of ['', '/', '/event']) {
    assert.equal(incoming.rename(`tracks/ann${rest}`), `home/phone${rest}`)
    assert.equal(outgoing.rename(`home/phone${rest}`), `tracks/ann${rest}`)
    assert.equal(renamed(routes, `tracks/ann${rest}`), `home/phone${rest}`)
  }
  assert.equal(TopicRoutes.of(['# in 1 "" tracks/']).incoming.rename('tracks'), 'tracks')
})

// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { routeName } from '#contract/http/route'
import { operatorRoutes } from '../../../../src/server/admin/operator/operators-admin.ts'
import { TestInstallation } from '../../../installation.ts'
import { newCluster } from './sso/memory-cluster.ts'

test('an API key with the role registry waits for finalizing', async () => {
  const { access } = await newCluster().startNode()
  const upgrade = new TestInstallation().setFinalized(false)
  const route = operatorRoutes(access, upgrade.compatibility).find((one) => routeName(one) === 'POST /api-keys')
  const caller = { name: 'admin', role: 'admin', address: '', login: 'none' } as const
  const create = async (role: string, query = {}) => await route?.handle({ params: {}, query, body: { name: role, role }, caller })

  await create('ingest')
  await assert.rejects(create('registry', { dryRun: 'true' }), /once the upgrade is finalized/)
  await assert.rejects(create('registry'), /once the upgrade is finalized/)
  upgrade.setFinalized(true)
  await create('registry')
  assert.deepEqual([...access.apiKeys.entries.keys()], ['ingest', 'registry'])
})

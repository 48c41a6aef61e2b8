// SPDX-License-Identifier: Apache-2.0
// All quota rules, also where the process that serves a client stores neither its messages nor its metadata.
import { test } from 'node:test'
import { runQuotaRules } from '../rules/quota-rules.ts'
import { freePortsFrom } from '../server-process.ts'
import { TenantFixture } from './tenant-fixture.ts'

test('quotas contain a tenant on one node', { concurrency: 16 }, async (context) => {
  await runQuotaRules(context, (settings) => TenantFixture.start(context, { settings }))
})

test('quotas contain a tenant with workers', { concurrency: 16 }, async (context) => {
  const workers = ['broker.workers=2', `grpc_port=${await freePortsFrom(3)}`]
  await runQuotaRules(context, (settings) => TenantFixture.start(context, { settings: [...settings, ...workers] }))
})

test('quotas contain a tenant with split roles', { concurrency: 16 }, async (context) => {
  await runQuotaRules(context, (settings) => TenantFixture.startSplit(context, settings))
})

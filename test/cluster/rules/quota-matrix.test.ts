// SPDX-License-Identifier: Apache-2.0
// A sample of the quota rules. `tenants/quota-layouts.test.ts` runs all of them, also with several processes.
import { test } from 'node:test'
import { TenantFixture } from '../tenants/tenant-fixture.ts'
import { runQuotaRules } from './quota-rules.ts'

const SAMPLE = /large batch|acks=0|closed connection|(mqtt|kafka) publish|MQTT delayed|HTTP page/

test('quotas contain a tenant', { concurrency: 16 }, async (context) =>
  runQuotaRules(context, (settings) => TenantFixture.start(context, { settings }), SAMPLE),
)

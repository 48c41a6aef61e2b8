// SPDX-License-Identifier: Apache-2.0
// The rollback risks of many tenants, some of which are slow to examine.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RISK_CHECK_MS } from '#base/compatibility/rollback-risk'
import type { Config } from '#base/config/schema'
import { TenantRisks } from '#broker'
import type { Tenant } from '#contract/client/tenant-directory'
import { StoppedClock } from '../meta/meta-node.ts'

const tenantOf = (name: string, state: Tenant['state']): Tenant => ({ id: 1, name, state, isUsed: true, createdAtMs: 0, settings: {} })

test('a tenant that is slow or fails is named, and a later request has the result of the slow one', async () => {
  const clock = new StoppedClock()
  const tenants = [tenantOf('quick', 'active'), tenantOf('slow', 'suspended'), tenantOf('broken', 'active'), tenantOf('gone', 'deleting')]
  let finishSlow = (): void => {}
  const risks = new TenantRisks(clock, {} as Config, { all: () => tenants }, async ({ name }) => {
    if (name === 'broken') throw new Error('no disk')
    if (name === 'slow')
      await new Promise<void>((resolve) => {
        finishSlow = resolve
      })
    return [{ since: 11, text: 'a risk' }]
  })
  const ask = async (): Promise<readonly string[]> => {
    const asking = risks.rollbackRisks()
    await new Promise(setImmediate)
    for (const { fire, delayMs } of clock.timers.splice(0)) if (delayMs < RISK_CHECK_MS) fire()
    return (await asking).map(({ text }) => text)
  }
  const [quick, broken] = ["tenant 'quick': a risk", "not examined: tenant 'broken': its data: no disk"]

  assert.deepEqual(await ask(), ["not examined: tenant 'slow': the check is still running; ask again", quick, broken])
  finishSlow()
  assert.deepEqual(await ask(), [quick, "tenant 'slow': a risk", broken])
})

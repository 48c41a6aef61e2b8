// SPDX-License-Identifier: Apache-2.0
// Changes the routes of an engine without a handover.
import assert from 'node:assert/strict'
import type { Placements } from '#contract/topic/placement'
import type { EngineService } from '#engine'

export const place = ({ defaultTenant }: EngineService, placements: Placements): void =>
  defaultTenant.handover.resume(placements, () => assert.fail('no topic is paused'))

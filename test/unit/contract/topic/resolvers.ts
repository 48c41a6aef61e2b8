// SPDX-License-Identifier: Apache-2.0
// Builds resolvers for tests. Unless given, the defaults have no limits.
import { Placements, planOf } from '#contract/topic/placement'
import type { PolicyInputs, PolicyRow, TopicDefaults } from '#contract/topic/policy-inputs'
import { TopicPolicy } from '#contract/topic/topic-policy'
import { TopicResolver } from '#contract/topic/topic-resolver'

const DEFAULTS: TopicDefaults = {
  storage: 'rocksdb',
  model: 'shared',
  replicas: 3,
  copies: 3,
  offline: true,
  storeQos0: false,
  maxAge: 0,
  maxBytes: 0,
  offlineAge: 0,
  offlineMessages: 0,
}

export const resolverOf = (
  rows: readonly PolicyRow[] = [],
  defaults: Partial<TopicDefaults> = {},
  archives: PolicyInputs['archives'] = [],
): TopicResolver => new TopicResolver(new TopicPolicy({ rows, defaults: { ...DEFAULTS, ...defaults }, unset: [], archives }))

export const placementsOf = (rows: readonly PolicyRow[] = [], defaults: Partial<TopicDefaults> = {}): Placements =>
  new Placements(planOf(resolverOf(rows, defaults).policy, { isCluster: true, movesSparkplug: false }))

// SPDX-License-Identifier: Apache-2.0
// All scenarios of clusters that serve MQTT clients.

import { CLOCK_SCENARIOS } from './clock-scenarios.ts'
import { DISK_SCENARIOS } from './disk-scenarios.ts'
import { FEED_SCENARIOS } from './feed-scenarios.ts'
import { LATE_SCENARIOS } from './late-scenarios.ts'
import { LINK_SCENARIOS } from './link-scenarios.ts'
import { LOG_SCENARIOS } from './log-scenarios.ts'
import { META_SPLIT_SCENARIOS } from './meta-split-scenarios.ts'
import { NODE_SCENARIOS } from './node-scenarios.ts'
import { PAUSE_SCENARIOS } from './pause-scenarios.ts'
import type { BrokerScenario } from './scenario.ts'
import { SESSION_SCENARIOS } from './session-scenarios.ts'
import { SHARE_SCENARIOS } from './share-scenarios.ts'
import { STALE_SCENARIOS } from './stale-scenarios.ts'
import { STRIPE_SCENARIOS } from './stripe-scenarios.ts'
import { TENANT_SCENARIOS } from './tenant-scenarios.ts'
import { WILL_SCENARIOS } from './will-scenarios.ts'

export const BROKER_SCENARIOS: readonly BrokerScenario[] = [
  ...PAUSE_SCENARIOS,
  ...SESSION_SCENARIOS,
  ...LOG_SCENARIOS,
  ...NODE_SCENARIOS,
  ...LATE_SCENARIOS,
  ...WILL_SCENARIOS,
  ...STALE_SCENARIOS,
  ...SHARE_SCENARIOS,
  ...DISK_SCENARIOS,
  ...LINK_SCENARIOS,
  ...FEED_SCENARIOS,
  ...CLOCK_SCENARIOS,
  ...STRIPE_SCENARIOS,
  ...META_SPLIT_SCENARIOS,
  ...TENANT_SCENARIOS,
]

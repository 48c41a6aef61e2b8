// SPDX-License-Identifier: Apache-2.0
// All stories of clusters that serve MQTT clients.
import { CLOCK_STORIES } from './clock-stories.ts'
import { DISK_STORIES } from './disk-stories.ts'
import { FEED_STORIES } from './feed-stories.ts'
import { LATE_STORIES } from './late-stories.ts'
import { LINK_STORIES } from './link-stories.ts'
import { LOG_STORIES } from './log-stories.ts'
import { NODE_STORIES } from './node-stories.ts'
import { PAUSE_STORIES } from './pause-stories.ts'
import { SESSION_STORIES } from './session-stories.ts'
import { SHARE_STORIES } from './share-stories.ts'
import type { BrokerStory } from './story.ts'
import { WILL_STORIES } from './will-stories.ts'

export const BROKER_STORIES: readonly BrokerStory[] = [
  ...PAUSE_STORIES,
  ...SESSION_STORIES,
  ...LOG_STORIES,
  ...NODE_STORIES,
  ...LATE_STORIES,
  ...WILL_STORIES,
  ...SHARE_STORIES,
  ...DISK_STORIES,
  ...LINK_STORIES,
  ...FEED_STORIES,
  ...CLOCK_STORIES,
]

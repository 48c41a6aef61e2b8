// SPDX-License-Identifier: Apache-2.0
// Decides which removed configs of a topic stay in force until the removal is confirmed, because their defaults may delete more (D-2710).

import type { Config } from '#base/config/schema'
import type { Clock } from '#base/port/clock'
import { NO_DEADLINE_MS } from '#contract/change/held-change'
import type { TopicEntry } from '../topic-index.ts'
import { COMPACTION_DELAYS, hasPolicy, retentionMsOf, type TopicOverrides } from './topic-settings.ts'

/** Replaces a topic's overrides. Setting a config ends its hold. */
export function withSettings({ held, ...entry }: TopicEntry, settings: TopicOverrides, clock: Clock, config: Config): TopicEntry {
  const before = { ...held?.settings, ...entry.settings }
  const { maxAge } = config.engine.retention
  // A request for a shorter retention is also a request for expiry.
  const isShortened = (retentionMsOf(settings) ?? Number.POSITIVE_INFINITY) < (retentionMsOf(before) ?? maxAge)
  const names = ['retention.ms', ...COMPACTION_DELAYS, ...(isShortened || hasPolicy(before, 'delete', config) ? [] : ['cleanup.policy'])]
  const removed = Object.entries(before).filter(([name]) => names.includes(name) && settings[name] === undefined)
  if (removed.length === 0) return { ...entry, settings }
  const continues = held !== undefined && removed.every(([name]) => entry.settings[name] === undefined)
  const changedMs = continues ? held.changedMs : Math.floor(clock.realtime())
  return { ...entry, settings, held: { changedMs, untilMs: NO_DEADLINE_MS, settings: Object.fromEntries(removed) } }
}

// SPDX-License-Identifier: Apache-2.0
// What a connector of a restored cluster misses, or takes from an original that still runs.
import { KAFKA_MIRROR } from '../source/kafka-mirror/mirror-type.ts'
import { sourceTypeOf } from '../source/source-types.ts'
import type { ConnectorTable } from './definition.ts'

const REPEATS = 'writes to the same destination as the original, and repeats what that has forwarded since'

/** The setting by which the other system knows a connector, and what it keeps under that name. */
const IDENTITIES: Readonly<Record<string, { readonly setting: string; readonly state: string }>> = {
  'mqtt-source': { setting: 'client_id', state: 'session' },
  'mqtt-bridge': { setting: 'client_id', state: 'session' },
  'kafka-source': { setting: 'group', state: 'consumer group' },
}

/** Completes "it …". Undefined if the connector reaches no other system by itself. An empty table stands for unknown settings. */
export function restoreNoticeOf(table: ConnectorTable): string | undefined {
  if (table['type'] === undefined) return 'may take messages from the original, or repeat them'
  const type = String(table['type'])
  const identity = IDENTITIES[type]
  if (identity !== undefined)
    return table[identity.setting] === undefined
      ? `starts a new ${identity.state}, so it does not resume where the original left off, and may miss what waits for that`
      : `uses the original's ${identity.state}, so it takes messages from the original while that runs`
  if (type === KAFKA_MIRROR.type) return 'continues from the end of its restored topics, and takes nothing from the original'
  if (type === 'link') return "connects as the original's site, which only one of them can be at a time"
  const source = sourceTypeOf(type)
  if (source === undefined) return type === 'republish' ? undefined : REPEATS
  return source.isEverywhere === true
    ? undefined
    : 'reads the same source as the original, so it takes messages from the original while that runs'
}

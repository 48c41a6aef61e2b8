// SPDX-License-Identifier: Apache-2.0
// Routes names to the key-value tables of the offset groups.

import { crc32c } from '#base/binary/crc32c'
import type { Clock } from '#base/port/clock'
import { RoutingTable } from '#base/routing-table'
import type { KvShards } from '#contract/client/kv-client'
import type { GroupClient } from '../group-client.ts'
import { GroupKv } from './group-kv.ts'

export function createKvShards(offsetGroups: readonly GroupClient[], clock: Clock): KvShards {
  const shards = RoutingTable.uniform(offsetGroups.map((group) => new GroupKv(group, clock)))
  return { of: (name) => shards.route(crc32c(Buffer.from(name))) }
}

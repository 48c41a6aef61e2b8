// SPDX-License-Identifier: Apache-2.0
// The topics of several nodes on one metadata.

import assert from 'node:assert/strict'
import { NEW_INSTALLATION } from '#base/compatibility/compatibility'
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import type { Logger } from '#base/port/logger'
import { CryptoRandom } from '#runtime'
import { KvTables } from '../../../../../src/meta/service/kv/kv-table.ts'
import { ignoredConfigs } from '../../../../../src/protocol/kafka/topic/setting/ignored-configs.ts'
import { TopicChanges } from '../../../../../src/protocol/kafka/topic/topic-changes.ts'
import type { TopicEntry } from '../../../../../src/protocol/kafka/topic/topic-index.ts'
import { TopicTable } from '../../../../../src/protocol/kafka/topic/topic-table.ts'
import { createMetaNode } from '../../../meta/meta-node.ts'

export const SILENT: Logger = { log: () => undefined, scope: () => SILENT }

export function configOf(...settings: readonly string[]): Config {
  const outcome = loadConfig({ settings })
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  return outcome.config
}

export async function topicNodes(config = configOf()) {
  const { service, clock } = await createMetaNode()
  const node = async () => {
    const table = new TopicTable(new KvTables(service.kv, clock, SILENT))
    await table.watch(() => {})
    const host = {
      compatibility: NEW_INSTALLATION,
      quota: undefined,
      isView: (name: string) => name === 'a-view',
      isExternal: (name: string) => name.startsWith('external'),
      unsharedFeatureOf: (name: string) => (name.startsWith('external') ? 'external storage' : undefined),
      sharedLayoutOf: () => ({ set: '3', logs: 4 }),
      effectsOf: () => [],
      ignoredConfigsOf: (_name: string, { settings, replicas = 3 }: TopicEntry) => ignoredConfigs(settings, replicas, config),
      removed: () => {},
    }
    return { table, changes: new TopicChanges({ random: new CryptoRandom(), logger: SILENT, clock }, () => config, table, host) }
  }
  return { kv: service.kv, one: await node(), other: await node() }
}

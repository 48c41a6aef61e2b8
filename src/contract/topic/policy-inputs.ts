// SPDX-License-Identifier: Apache-2.0
// What the configuration contributes to the settings of topics. It is stored as JSON while a change is held, so 0 stands for no limit.

import { type Config, SCHEMA } from '#base/config/schema'
import type { TopicRow } from '#base/config/topic-table'
import type { StorageModel, StorageType } from '../client/engine-client.ts'
import type { Archive } from '../client/pack-store.ts'
import type { StorageQuota } from './storage-quota.ts'

export interface PolicyRow extends TopicRow {
  /** The name of stored topic settings. A [[topic]] table has none. */
  readonly name?: string
}

export interface TopicDefaults {
  readonly storage: StorageType
  readonly model: StorageModel
  readonly replicas: number
  readonly copies: number
  readonly offline: boolean
  readonly storeQos0: boolean
  readonly maxAge: number
  readonly maxBytes: number
  /** Absent for "keep", so that a policy which release 0.4.0 has stored compares equal. */
  readonly unread?: 'delete'
  readonly offlineAge: number
  readonly offlineMessages: number
}

export const DEFAULT_KEYS: Readonly<Record<keyof TopicDefaults, string>> = {
  storage: 'engine.default_storage',
  model: 'engine.default_model',
  replicas: 'engine.default_replicas',
  copies: 'engine.default_copies',
  offline: 'mqtt_offline_message.enable',
  storeQos0: 'mqtt_offline_message.store_qos0',
  maxAge: 'engine.retention.max_age',
  maxBytes: 'engine.retention.max_bytes',
  unread: 'engine.retention.unread',
  offlineAge: 'mqtt_offline_message.max_age',
  offlineMessages: 'mqtt_offline_message.max_messages',
}

export const RETENTION_KEYS = ['maxAge', 'maxBytes'] as const
export type RetentionKey = (typeof RETENTION_KEYS)[number]

export interface PolicyInputs {
  /** In match order. */
  readonly rows: readonly PolicyRow[]
  readonly defaults: TopicDefaults
  /** The keys of `engine.retention` that nobody has set. */
  readonly unset: readonly RetentionKey[]
  readonly quota?: StorageQuota | undefined
  /** `maxAge` is absent unless the archive sets it. */
  readonly archives: readonly { readonly name: string; readonly maxAge?: number }[]
}

const orZero = (limit: number): number => (Number.isFinite(limit) ? limit : 0)

/** `isSet` tells a key that is set to its built-in value from one that is omitted. */
export function inputsOf(
  { topic, engine, mqttOfflineMessage: offline, archive }: Config,
  archives: readonly Pick<Archive, 'name' | 'maxAgeMs'>[] = [],
  isSet: (path: string) => boolean = () => false,
): PolicyInputs {
  const { retention } = engine
  const builtIn = SCHEMA.entries.engine.entries.retention.entries
  return {
    rows: topic,
    defaults: {
      storage: engine.defaultStorage,
      model: engine.defaultModel,
      replicas: engine.defaultReplicas,
      copies: engine.defaultCopies,
      offline: offline.enable,
      storeQos0: offline.storeQos0,
      maxAge: retention.maxAge,
      maxBytes: retention.maxBytes,
      ...(retention.unread === 'delete' && { unread: retention.unread }),
      offlineAge: orZero(offline.maxAge),
      offlineMessages: offline.maxMessages,
    },
    unset: RETENTION_KEYS.filter((key) => retention[key] === builtIn[key].default && !isSet(DEFAULT_KEYS[key])),
    archives: archives.map(({ name, maxAgeMs }) => {
      const hasAge = Number.isFinite(maxAgeMs) || archive.some((row) => row.name === name && row.maxAge !== undefined)
      return hasAge ? { name, maxAge: orZero(maxAgeMs) } : { name }
    }),
  }
}

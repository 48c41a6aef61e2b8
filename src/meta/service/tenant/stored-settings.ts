// SPDX-License-Identifier: Apache-2.0
// A tenant's part of the root key-value store, for work outside the tenant's messaging stack. It shares no cache with that stack.
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { KvTables } from '../kv/kv-table.ts'
import { TopicSettingsService } from '../topic-settings-service.ts'
import type { TenantKv } from './tenant-kv.ts'

export class StoredSettings {
  readonly kv: TenantKv
  readonly tables: KvTables
  readonly topicSettings: TopicSettingsService

  constructor(kv: TenantKv, clock: Clock, logger: Logger) {
    this.kv = kv
    this.tables = new KvTables(kv, clock, logger)
    this.topicSettings = new TopicSettingsService(kv, clock, logger)
  }

  /** Also aborts the loads of tables. Idempotent. */
  close(): void {
    this.topicSettings.stop()
    this.tables.interrupt()
    this.tables.stop()
    this.kv.close()
  }
}

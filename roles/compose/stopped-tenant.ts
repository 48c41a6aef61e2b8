// SPDX-License-Identifier: Apache-2.0
// Finds the rollback risks of a tenant that does not run on this node. It loads the sources of risks in `composeStack` from a read-only
// view, and starts nothing.
import { collectRisks, type RollbackRisk } from '#base/compatibility/rollback-risk'
import type { Config } from '#base/config/schema'
import { tenantConfig } from '#base/config/tenant-config'
import { SchemaRegistry } from '#broker'
import { storedConnectorHolds } from '#connector'
import type { Tenant } from '#contract/client/tenant-directory'
import { storageQuotaOf } from '#contract/topic/storage-quota'
import { heldChangeRisks, storedHandoverRisks, TopicEditor, TopicHolds, TopicSettings } from '#messaging'
import { loadKafkaTopics } from '#protocol'
import type { TenantHost } from './tenant.ts'

export async function stoppedTenantRisks(
  { ports, meta: service, facts }: Pick<TenantHost, 'ports' | 'meta' | 'facts'>,
  tenant: Tenant,
  nodeConfig: Config,
): Promise<readonly RollbackRisk[]> {
  const { clock, logger, hashing } = ports
  const config = tenantConfig(nodeConfig, tenant.name)
  const meta = service.inspectTenant(tenant.id)
  const ofTopics = async (): Promise<readonly RollbackRisk[]> => {
    const kafka = await loadKafkaTopics(meta.tables, clock, config)
    const settings = new TopicSettings(config, {
      ...facts,
      ports,
      meta,
      archives: undefined,
      partitionedTopics: () => kafka.partitioned,
      quota: () => storageQuotaOf(tenant),
      views: () => [],
      orderKeys: () => 'none',
      stripes: () => config.engine.stripes,
      apply: () => {},
    })
    await settings.load()
    const held = [...new TopicHolds(settings, new TopicEditor(meta, settings)).heldChanges(), ...kafka.heldChanges(settings.resolver)]
    return [...settings.rollbackRisks(), ...heldChangeRisks(held)]
  }
  try {
    return await collectRisks(clock, [
      { name: 'topic settings', rollbackRisks: ofTopics },
      { name: 'handovers', rollbackRisks: () => storedHandoverRisks(meta.tables, hashing) },
      { name: 'schemas', rollbackRisks: () => new SchemaRegistry(meta, clock, logger, undefined).storedRollbackRisks() },
      { name: 'held changes', rollbackRisks: async () => heldChangeRisks(await storedConnectorHolds(meta.tables)) },
    ])
  } finally {
    meta.close()
  }
}

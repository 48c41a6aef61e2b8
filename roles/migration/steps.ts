// SPDX-License-Identifier: Apache-2.0
// The steps of the migration. They store only what the release of the version floor reads, and also switch its nodes to today's behaviour,
// so that a cluster behaves as one during an upgrade and after a rollback.
import type { Config } from '#base/config/schema'
import { tenantConfig } from '#base/config/tenant-config'
import type { Ports } from '#base/port/ports'
import { migrateTenants, type TenantTable } from '#broker'
import { migrateConnectors } from '#connector'
import type { ClusterTable } from '#contract/client/cluster/cluster-table'
import type { Archives } from '#contract/client/pack-store'
import { type ConfigFacts, keptKafkaAges, TopicSettings } from '#messaging'
import type { MetaService, StoredSettings } from '#meta'
import { loadKafkaTopics } from '#protocol'
import { machineTimeZone } from '#search'

export interface MigrationDeps {
  readonly meta: Pick<MetaService, 'versions' | 'compatibility' | 'openSettings' | 'interruptStart'>
  readonly tenants: TenantTable
  readonly archives: Pick<Archives, 'all'>
  readonly facts: ConfigFacts
  /** Makes the releases before the cluster version refuse this node's data directory. */
  readonly markData: () => Promise<void>
}

export interface StepContext extends MigrationDeps {
  readonly ports: Ports
  readonly config: Config
  /** Release 0.4.0 ends a behaviour of earlier releases once its name is in this table. */
  readonly adoptions: ClusterTable<true>
  /** Includes `default`, whose name is undefined, and the suspended tenants. */
  forEachTenant(work: (settings: StoredSettings, tenant: string | undefined) => Promise<void>): Promise<void>
}

export interface Step {
  /** Stored. */
  readonly name: string
  /** The step applies to installations that were created before this version. */
  readonly since: number
  /** Only nodes with this role depend on the step, and have the settings that it needs. */
  readonly role?: 'broker' | 'engine'
  readonly run?: (context: StepContext) => Promise<void>
}

/** Only its time of completion counts: the packs from before it keep the expired messages of topics that have left their archive. */
export const WHOLE_PACKS_STEP = 'archive-max-age'
const KAFKA_AGES_STEP = 'kafka-max-age'

export const STEPS: readonly Step[] = [
  { name: 'tenants', since: 11, run: ({ tenants, ports }) => migrateTenants(tenants, ports.logger) },
  { name: 'connectors', since: 11, role: 'broker', run: keepConnectorResults },
  { name: KAFKA_AGES_STEP, since: 11, role: 'engine', run: keepKafkaAges },
  { name: WHOLE_PACKS_STEP, since: 11, role: 'engine' },
  { name: 'sparkplug-order', since: 11, run: orderSparkplugTopics },
  { name: 'safe-defaults', since: 12, run: adoptSafeDefaults },
]

const loggerOf = ({ logger }: Ports, tenant: string | undefined): Ports['logger'] =>
  tenant === undefined ? logger : logger.scope(`tenant ${tenant}`)

function keepConnectorResults({ ports, forEachTenant }: StepContext): Promise<void> {
  const timeZone = machineTimeZone()
  return forEachTenant((settings, tenant) => migrateConnectors(settings, { timeZone, logger: loggerOf(ports, tenant) }))
}

async function keepKafkaAges({ ports, config, meta, facts, archives, adoptions, forEachTenant }: StepContext): Promise<void> {
  if (adoptions.entries.has(KAFKA_AGES_STEP)) return
  await forEachTenant(async ({ tables, topicSettings }, tenant) => {
    const own = tenant === undefined ? config : tenantConfig(config, tenant)
    const topics = await loadKafkaTopics(tables, own)
    if (topics.length === 0) return
    const settings = new TopicSettings(own, {
      ...facts,
      ports,
      meta: { tables, topicSettings, compatibility: meta.compatibility },
      archives: tenant === undefined ? archives : { all: () => [] },
      partitionedTopics: () => topics,
      quota: () => undefined,
      views: () => [],
      stripes: () => own.engine.stripes,
      apply: () => {},
    })
    await settings.load()
    const kept = keptKafkaAges(settings.resolver, settings.version.entries, topics, ports.hashing)
    await topicSettings.putAll(kept)
    const logger = loggerOf(ports, tenant)
    for (const { name, table } of kept)
      logger.log('warn', 'a Kafka topic keeps its retention, although a max_age is shorter; delete these topic settings to apply it', {
        settings: name,
        maxAge: String(table['max_age']),
      })
  })
  await adoptions.put(KAFKA_AGES_STEP, true)
}

/** A handover needs all brokers to ask for it, and those of release 0.4.0 ask only with this row. */
function orderSparkplugTopics({ forEachTenant }: StepContext): Promise<void> {
  return forEachTenant(async ({ tables }) => {
    const decisions = tables.table('order-defaults', (value) => (typeof value === 'boolean' ? value : undefined))
    await decisions.watch(() => {})
    if (decisions.entries.get('sparkplug') !== true) await decisions.put('sparkplug', true)
  })
}

async function adoptSafeDefaults({ adoptions }: StepContext): Promise<void> {
  for (const name of ['kafka-acl-scope', 'link-authenticators', 'json-schema-policy', 'api-protections']) await adoptions.put(name, true)
}

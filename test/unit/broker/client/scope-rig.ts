// SPDX-License-Identifier: Apache-2.0
// Real client scopes without a node: real security and publisher, alarms that the test raises, and a schema that refuses 'bad…'.

import assert from 'node:assert/strict'
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import type { Clock } from '#base/port/clock'
import { type Account, type ClientScope, DeadlineWheel, RefusalLog, type ScopeClient, Security, securitySettings } from '#broker'
import { type GuardOf, Publisher, ShardRouter, type ShardStore } from '#messaging'
import { CryptoRandom, NodeHashing, NodeSources } from '#runtime'
import { PublisherHold } from '../../../../src/broker/alarm/publisher-hold.ts'
import { ClientScopes } from '../../../../src/broker/client/client-scopes.ts'
import { ClientHistory } from '../../../../src/broker/metric/client-history.ts'
import { createOperationMetrics } from '../../../../src/broker/metric/operation-metrics.ts'
import { ProtocolTraffic } from '../../../../src/broker/metric/protocol-traffic.ts'
import { createSecurityMetrics } from '../../../../src/broker/metric/security-metrics.ts'
import { Backpressure } from '../../../../src/broker/network/backpressure.ts'
import { Flapping } from '../../../../src/broker/security/flapping.ts'
import { LoginQueue } from '../../../../src/broker/security/login-queue.ts'
import { TenantClaims } from '../../../../src/broker/security/tenant-claims.ts'
import { LagTracker } from '../../../../src/messaging/producer/lag-tracker.ts'
import { ABSENT_PORTS } from '../../../sim/port/absent-ports.ts'
import { SimMetrics } from '../../../sim/port/metrics.ts'
import { NO_FILES } from '../../../sim/port/no-files.ts'
import { resolverOf } from '../../contract/topic/resolvers.ts'
import { FakeShardStore } from '../../messaging/shard-store-fake.ts'

export function configOf(table: Readonly<Record<string, unknown>>): Config {
  const outcome = loadConfig({ file: { name: 'test.toml', text: '', table } })
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  return outcome.config
}

/** `table` is the configuration file. */
export function scopeRig(
  clock: Clock,
  table: Readonly<Record<string, unknown>> = {},
  store: ShardStore = new FakeShardStore(),
  lines: string[] = [],
) {
  const config = configOf(table)
  const metrics = new SimMetrics()
  const logger = { log: (_level: string, line: string) => void lines.push(line), scope: () => logger }
  const refusals = new RefusalLog(clock, logger)
  const ports = {
    ...ABSENT_PORTS,
    clock,
    logger,
    random: new CryptoRandom(),
    hashing: new NodeHashing(16),
    files: NO_FILES,
    sources: new NodeSources(),
  }
  const security = new Security(
    ports,
    createSecurityMetrics(metrics),
    securitySettings(config, 'default'),
    new TenantClaims(),
    new LoginQueue(clock),
  )
  const guardOf: GuardOf = (schema, onInvalid) => ({
    onInvalid,
    get forAcknowledged() {
      return guardOf(schema, onInvalid === 'reject' || onInvalid === 'disconnect' ? 'dead-letter' : onInvalid)
    },
    obstacle: schema === 'missing' ? 'it is missing' : undefined,
    validate: (_topic, _retain, bytes, start, end) => {
      if (schema === 'missing') return { obstacle: 'it is missing' }
      return bytes.toString('utf8', start, end).startsWith('bad') ? 'it is bad' : undefined
    },
    deadLetter: (_topic, headers) => ({ shard: router.shard(`$dlq/schema/${schema}`), headers }),
  })
  const router: ShardRouter = new ShardRouter(store, resolverOf(config.topic), guardOf)
  const none = (): number => 0
  const deps = {
    clock,
    logger,
    refusals,
    security,
    router,
    publisher: new Publisher(store, clock, () => {}, undefined, new LagTracker(false)),
    quota: undefined,
    retainedQuota: { admits: () => true },
    alarms: { disk: new PublisherHold(), memory: new PublisherHold() },
    backpressure: new Backpressure(clock, none, { isPaused: () => false }),
    limits: createOperationMetrics(metrics, { diskAlarm: none, memoryAlarm: none, queuedBytes: none, banned: none }).limits,
    history: new ClientHistory(),
    deadlines: new DeadlineWheel(clock),
    flapping: new Flapping(clock, config.security.flapping),
    traffic: new ProtocolTraffic(metrics),
    deferredPermissions: { start: () => {}, mayPublish: async () => true },
    spans: undefined,
    audit: { record: () => {} },
  }
  const scopes = new ClientScopes(deps, config)
  const open = (protocol: string, client: Partial<ScopeClient> = {}, account?: Account): ClientScope => {
    const access = security.accessOf({ clientId: 'c', userName: account?.userName, address: '10.0.0.1' }, account)
    const opened = scopes.open(protocol, access, Object.assign(client, { reauthorize: client.reauthorize ?? (() => {}) }))
    assert.ok(opened.kind === 'opened')
    return opened.scope
  }
  return { ...deps, scopes, metrics, lines, open }
}

// SPDX-License-Identifier: Apache-2.0
// Cross-key validation. Each conflict names the key that the operator should change.

import { DEFAULT_TENANT_NAME, qualifiedName } from '../../tenant-name.ts'
import { LinearRegex } from '../../text/linear-regex.ts'
import { hasWildcard } from '../../topic-filter.ts'
import { checkOrders, checkSources } from '../authentication.ts'
import type { Conflict } from '../config-error.ts'
import { kafkaListenersOf } from '../kafka-listener.ts'
import { type Config, rowPath } from '../schema.ts'
import { formatSize } from '../text/size.ts'
import { checkArchives } from './archive-check.ts'
import { checkCluster } from './cluster-check.ts'
import { checkCopies } from './copies-check.ts'
import { findDuplicates } from './duplicates.ts'
import { checkListeners } from './listener-check.ts'
import { checkOidc } from './oidc-check.ts'
import { checkPorts } from './port-check.ts'
import { checkDefaultUser, checkSecurity } from './security-check.ts'
import { checkViewRetention } from './view-check.ts'

/** Checks constraints that span keys and lists. `isSet` tells an explicit value from a default. */
export function checkRelations(config: Config, isSet: (path: string) => boolean): readonly Conflict[] {
  return [
    ...checkListeners(config),
    ...checkPorts(config, isSet),
    ...checkOrders(config),
    ...checkRoles(config),
    ...checkWorkers(config),
    ...checkWorkerPorts(config),
    ...checkCluster(config, isSet),
    ...checkSizes(config, isSet),
    ...checkArchives(config),
    ...checkCopies(config),
    ...checkOidc(config),
  ]
}

/** Checks the constraints within each list. */
export const checkLists = (config: Config): readonly Conflict[] => [
  ...checkTopics(config),
  ...checkViews(config),
  ...checkViewRetention(config),
  ...checkSecurity(config),
  ...checkDefaultUser(config),
  ...checkSources(config),
  ...checkMessages(config),
]

/** A standalone node needs all roles. */
function checkRoles({ roles, metaAddrs }: Config): readonly Conflict[] {
  if (roles.length === 3 || metaAddrs.length > 0) return []
  return [{ path: 'roles', expected: 'all three roles, or some of them together with meta_addrs' }]
}

const checkWorkers = ({ roles, broker }: Config): readonly Conflict[] =>
  broker.workers === 1 || roles.includes('broker')
    ? []
    : [{ path: 'broker.workers', expected: '1, or "broker" among the roles: this node serves no clients' }]

function checkWorkerPorts(config: Config): readonly Conflict[] {
  const { workers } = config.broker
  const ports = kafkaListenersOf(config).flatMap(({ port, advertised }) => [port, advertised.port])
  const stepMax = Math.floor((0xffff - Math.max(0, ...ports)) / workers)
  if (workers === 1 || config.kafka.workerPortStep <= stepMax) return []
  return [{ path: 'kafka.worker_port_step', expected: `at most ${stepMax}, so that the ports of all ${workers} workers are below 65536` }]
}

/** A log that cannot hold one packet of the largest size would refuse it for ever, or drop it at once. */
function checkSizes({ mqtt, engine }: Config, isSet: (path: string) => boolean): readonly Conflict[] {
  // A small log is an error only if the operator chose the packet size explicitly.
  if (!isSet('mqtt.max_packet_size')) return []
  const buffers = [
    ['engine.memory_bytes', engine.memoryBytes],
    ['engine.wal_bytes', engine.walBytes],
  ] as const
  const expected = `at least mqtt.max_packet_size, which is "${formatSize(mqtt.maxPacketSize)}"`
  return buffers.filter(([, bytes]) => bytes < mqtt.maxPacketSize).map(([path]) => ({ path, expected }))
}

const checkViews = (config: Config): readonly Conflict[] =>
  (['kafka', 'rocketmq'] as const).flatMap((section) =>
    findDuplicates(config[section].topic.map(({ name, tenant = DEFAULT_TENANT_NAME }) => qualifiedName(tenant, name))).map(
      ({ index, first }) => ({
        path: `${rowPath(`${section}.topic`, index)}.name`,
        expected: `a name that ${rowPath(`${section}.topic`, first)} does not have already`,
      }),
    ),
  )

const checkTopics = ({ topic }: Config): readonly Conflict[] =>
  findDuplicates(topic.map(({ filter }) => filter)).map(({ index, first }) => ({
    path: `${rowPath('topic', index)}.filter`,
    expected: `a filter that ${rowPath('topic', first)} does not have already`,
  }))

const REWRITE = 'mqtt.rewrite'

/** Validates [[mqtt.rewrite]] rules. */
const checkMessages = ({ mqtt }: Config): readonly Conflict[] =>
  mqtt.rewrite.flatMap(({ action, regex, to }, index): readonly Conflict[] => {
    const path = `${rowPath(REWRITE, index)}.to`
    const groups = LinearRegex.compile(regex)?.groupCount ?? 0
    const named = [...to.matchAll(/\$(\d)/g)].map(([, digit]) => Number(digit))
    if (named.some((group) => group === 0 || group > groups)) {
      return [{ path, expected: `groups from $1 on, of which the regex has ${groups}` }]
    }
    if (action !== 'subscribe' && hasWildcard(to)) return [{ path, expected: 'no wildcard, unless action = "subscribe"' }]
    return []
  })

// SPDX-License-Identifier: Apache-2.0
// Which test files run in which tier, and in which process. Every list holds path prefixes below test/.
import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

export const ROOT = fileURLToPath(new URL('../..', import.meta.url))

export const SOURCES = readdirSync(`${ROOT}test`, { recursive: true })
  .filter((file) => file.endsWith('.test.ts'))
  .map((file) => `test/${file.replaceAll('\\', '/')}`)
  .sort()

/** The areas of the full tier. A file belongs to the first area that matches, or else to `quick` or `extended`. */
export const AREAS = {
  simulator: ['sim/'],
  clients: ['cluster/clients/', 'cluster/bridging/'],
  disk: ['cluster/disk/'],
  upgrade: ['cluster/released/', 'cluster/nodes/rolling-upgrade', 'cluster/nodes/meta-cluster-upgrade'],
  nodes: ['cluster/nodes/'],
  kafka: ['cluster/kafka/'],
  'apache-kafka': ['cluster/apache-kafka/'],
  'kafka-applications': ['cluster/kafka-applications/'],
  'java-clients': ['cluster/java-clients/'],
  amqp: ['cluster/amqp/'],
  rocketmq: ['cluster/rocketmq/'],
  quic: ['cluster/quic/'],
  connectors: ['cluster/sinks/', 'cluster/sources/'],
  transform: ['cluster/transform/', 'cluster/link/'],
  archives: ['cluster/archives/'],
  backups: ['cluster/backups/'],
  guide: ['cluster/guide/'],
  helm: ['cluster/install/helm-'],
  tenants: ['cluster/tenants/'],
  arm64: ['cluster/install/arm64'],
  packaging: ['cluster/install/'],
  operation: ['cluster/', 'soak/'],
}

/** What CI runs after the quick tier. */
export const CORE = [
  'cluster/released/released-versions',
  'cluster/released/version-floor',
  'cluster/released/rollback',
  'cluster/released/upgrade-history',
  'cluster/released/migrated-installation',
  'cluster/nodes/rolling-upgrade',
  'cluster/nodes/all-protocols-failover',
  'cluster/disk/durability',
  'cluster/backups/directory-restore',
  'cluster/kafka/transactions',
  'cluster/rocketmq/consumer-requests',
  'cluster/amqp/connections',
  'cluster/amqp/queue-failover',
  'cluster/rules/',
  'cluster/guide/everyday',
  'cluster/tenants/route-walk',
  'cluster/operation/rights',
  'cluster/operation/security',
  'cluster/operation/console.',
  'cluster/sinks/postgresql-sink',
  'cluster/transform/republish.',
  'cluster/link/site-link.',
  'sim/smoke',
  'sim/cost/',
  'sim/cluster/cluster-smoke',
  'sim/kafka/kafka-smoke',
  'sim/queue/queue-smoke',
  'sim/group/group-smoke',
  'sim/link/link-smoke',
  'sim/operation/operation-smoke',
  'sim/points/',
  'sim/upgrade/',
  'sim/aged/',
  'sim/settings/settings-smoke',
  'sim/retention/',
  'sim/preview/',
]

/** Files that run alone: they measure memory, or keep eight nodes busy. */
export const EXCLUSIVE = [
  'cluster/amqp/client-kills',
  'cluster/clients/memory',
  'cluster/clients/slow-subscribers',
  'cluster/install/compose-split',
  'cluster/install/helm-replay',
  'cluster/install/helm-restore',
  'cluster/install/kubernetes-split',
  'cluster/nodes/split-',
  'cluster/released/split-upgrade',
]
/** Eight nodes miss their timers on less. */
const SPLIT_CORES = 2

export const isIn = (prefixes, source) => prefixes.some((prefix) => source.startsWith(`test/${prefix}`))

const TEXTS = new Map(SOURCES.map((source) => [source, readFileSync(ROOT + source, 'utf8')]))

export const areaOf = (source) =>
  Object.keys(AREAS).find((area) => isIn(AREAS[area], source)) ?? (/^\/\/ Full tier only: /m.test(TEXTS.get(source)) ? 'extended' : 'quick')

/** Signs that a file changes or measures its process. */
const NEEDS_PROCESS = /\bglobalThis\.|\bprocess\.(env\S* = |memoryUsage)|'node:v8'|\/garbage\.ts'/
/** Signs of real time and I/O, whose late callbacks would disturb a simulation. Hashing and compression leave nothing running. */
const IS_REAL =
  /\b(Node(?!Hashing|Compression)|Prometheus|Rocks).*'#runtime'|^\} from '#runtime'|'node:(child_process|net|worker_threads)'|-process\.ts'|\/admin-node/m

function poolOf(source, text) {
  if (text.includes('Broker.shared(')) return 'nodes'
  if (!isIn(['unit/', 'sim/', 'script/'], source) || NEEDS_PROCESS.test(text)) return undefined
  return IS_REAL.test(text) || isIn(['unit/runtime/', 'unit/roles/', 'unit/server/grpc/'], source) ? 'real' : 'deterministic'
}

/** A `variant` names another layout or version of Node.js. */
export function fileUnit(source, variant) {
  const [suffix, pool] = [variant === undefined ? '' : `@${variant}`, poolOf(source, TEXTS.get(source))]
  const share = isIn(EXCLUSIVE, source) ? Number.POSITIVE_INFINITY : variant === 'split' ? SPLIT_CORES : undefined
  return { id: source + suffix, source, pool: pool && pool + suffix, sharesNodes: pool === 'nodes', share }
}

// SPDX-License-Identifier: Apache-2.0
// Which test files run in which tier. Every list holds path prefixes below test/.

/** Exhaustive tests without processes. They take too much CPU time for the quick tier. */
const SWEEPS = [
  'unit/engine/log/engine-crash-sweep',
  'unit/raft/log/file/crash-sweep',
  'unit/raft/log/file/corruption-sweep',
  'unit/sim/reference-broker',
]

/** Tests that need no installed program, but take too much CPU time for what they add to the quick tier. */
const EXTENDED = [
  'conformance/message/bursts',
  'conformance/message/large-sessions',
  'conformance/message/moving-topics',
  'fuzz/two-party',
  'unit/deploy/kubernetes',
  'unit/engine/archive/pack/pack-cost',
  'unit/engine/archive/pack/pack-model',
  'unit/engine/log/replicas-random',
  'unit/raft/log/file/random-history',
  'unit/roles/operator-day',
  'unit/roles/reload-process',
]

/** The areas of the full tier. A file belongs to the first area that matches, so every file belongs to exactly one. */
export const AREAS = {
  simulator: ['sim/', ...SWEEPS],
  extended: EXTENDED,
  clients: ['cluster/clients/', 'cluster/bridging/'],
  disk: ['cluster/disk/'],
  upgrade: ['cluster/released/', 'cluster/nodes/rolling-upgrade', 'cluster/nodes/meta-cluster-upgrade'],
  nodes: ['cluster/nodes/'],
  kafka: ['cluster/kafka/'],
  amqp: ['cluster/amqp/'],
  rocketmq: ['cluster/rocketmq/'],
  quic: ['cluster/quic/'],
  connectors: ['cluster/sinks/', 'cluster/sources/'],
  transform: ['cluster/transform/', 'cluster/link/'],
  archives: ['cluster/archives/'],
  helm: ['cluster/install/helm-'],
  tenants: ['cluster/tenants/'],
  arm64: ['cluster/install/arm64'],
  packaging: ['cluster/install/'],
  operation: ['cluster/', 'soak/'],
  quick: [''],
}

/** What CI runs after the quick tier. */
export const CORE = [
  'cluster/released/released-versions',
  'cluster/released/version-floor',
  'cluster/released/rollback',
  'cluster/released/topic-rules',
  'cluster/nodes/rolling-upgrade',
  'cluster/nodes/all-protocols-failover',
  'cluster/disk/durability',
  'cluster/kafka/transactions',
  'cluster/rocketmq/consumer-requests',
  'cluster/amqp/connections',
  'cluster/amqp/queue-failover',
  'cluster/rules/',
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
  'sim/settings/settings-smoke',
  'sim/retention/',
]

/** The order in which files start, so that no long one is left to run alone at the end. Files that match nothing follow. */
export const LONGEST_FIRST = [
  'cluster/released/',
  'cluster/nodes/',
  'cluster/amqp/queue-failover',
  'sim/',
  'cluster/',
  'smoke/',
  'unit/roles/process',
  'unit/scripts/run-tests',
  'conformance/',
  'fuzz/',
]

/** Unit tests on simulated ports. Loading their modules costs more than running them, so they share processes. */
export const DETERMINISTIC = [
  'backup',
  'base',
  'broker',
  'cli',
  'connector',
  'contract',
  'engine',
  'messaging',
  'meta',
  'protocol',
  'raft',
].map((layer) => `unit/${layer}/`)

/** Files that run alone: they measure memory, or keep eight nodes busy. */
export const EXCLUSIVE = [
  'cluster/amqp/client-kills',
  'cluster/clients/memory',
  'cluster/clients/slow-subscribers',
  'cluster/install/compose-split',
  'cluster/install/helm-replay',
  'cluster/install/kubernetes-split',
  'cluster/nodes/split-',
  'cluster/released/split-upgrade',
]

export const isIn = (prefixes, source) => prefixes.some((prefix) => source.startsWith(`test/${prefix}`))

export const areaOf = (source) => Object.keys(AREAS).find((area) => isIn(AREAS[area], source))

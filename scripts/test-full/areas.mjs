// SPDX-License-Identifier: Apache-2.0
// The areas of the full test tier: the programs that each needs, and the commands that it runs.
import { execFileSync } from 'node:child_process'
import { availableParallelism } from 'node:os'

const MQTT_CLIENTS = ['mosquitto', 'mosquitto-clients', 'python3-paho-mqtt']
const KAFKA_CLIENTS = ['kcat', 'python3-kafka', 'python3-confluent-kafka', 'python3-snappy', 'python3-lz4', 'python3-zstandard']
const AMQP_CLIENTS = ['amqp-tools', 'python3-pika', 'python3-celery', 'php-cli', 'php-amqplib']
const CLIENTS = ['openssl', ...MQTT_CLIENTS, ...KAFKA_CLIENTS]
const PYTHON_SERIALIZERS =
  'python=3.12 fastavro jsonschema protobuf googleapis-common-protos httpx authlib cachetools attrs orjson requests'
const ROCKETMQ_CLIENT = { 'rocketmq-client-nodejs': '1.0.8' }
const INSTALLATION = [...CLIENTS, 'amqp-tools', 'iproute2', 'socat', 'systemd', 'redis-server']
const EXAMPLE_CLIENTS = ['golang-go', 'golang-github-rabbitmq-amqp091-go-dev', 'default-jdk-headless', 'librabbitmq-client-java']
const DATABASES = ['postgresql', 'mariadb-server', 'redis-server']

/** The Node.js that .github/workflows/release.yml embeds in the packages. */
const RELEASE_NODE = '24.21.0'

const SEED_RANGES = 4
const SEEDS_PER_RANGE = 25

const SEEDS = {
  command: ['dist/test/sim/main.js', '--seeds', String(SEEDS_PER_RANGE), '--from'],
  list: (seed) => Array.from({ length: SEED_RANGES }, (_, at) => String(seed + at * SEEDS_PER_RANGE)),
  runsOneItem: true,
}

const MUTANTS = {
  command: ['dist/test/sim/main.js', '--mutants'],
  list: async () => (await import('../../dist/test/sim/mutants/mutant-hunt.js')).MUTANTS.map(({ name }) => name),
}

function tests(options, parts = []) {
  const command = ['scripts/run-tests.mjs', '--no-skips', ...options]
  const inRoot = { cwd: new URL('../..', import.meta.url), encoding: 'utf8' }
  const listed = () => execFileSync(process.execPath, [...command, '--list', ...parts], inRoot)
  return { command, list: () => listed().trimEnd().split('\n') }
}

const files = (area) => tests(['--isolate', '--area', area])
const onNode = (node, ...parts) => ({ ...tests(['--all'], ['unit/runtime', 'unit/roles', 'smoke/', 'installed-package', ...parts]), node })

function conformance(layout, coresPerCluster) {
  const concurrency = Math.max(1, Math.floor(availableParallelism() / coresPerCluster))
  return { ...tests(['--only', 'conformance', '--concurrency', String(concurrency)]), env: { TEST_NODES: layout } }
}

/**
 * A step's `command` holds arguments for Node.js, and is followed by some of the items of `list(seed)`. It prints a result for each, or
 * with `runsOneItem` takes one and answers by its exit code. `env` adds environment variables, and `node` selects a version of Node.js.
 */
export const FULL_AREAS = {
  quick: { debian: ['openssl'], steps: [files('quick')] },
  extended: { debian: ['openssl'], steps: [{ ...files('extended'), env: { FUZZ_SECONDS: '30' } }] },
  simulator: { steps: [files('simulator')] },
  seeds: { steps: [SEEDS] },
  soak: {
    debian: ['gcc', 'libc6-dev', 'postgresql', 'python3-confluent-kafka'],
    steps: [{ command: ['dist/test/soak/main.js', '--seed'], list: (seed) => [String(seed)], runsOneItem: true }],
  },
  mutants: { steps: [MUTANTS] },
  conformance: { steps: [conformance('3', 1)] },
  'split-conformance': { steps: [conformance('split', 2)] },
  clients: { debian: [...CLIENTS, 'haproxy'], npm: { 'sparkplug-client': '3.2.4' }, steps: [files('clients')] },
  quic: {
    debian: ['openssl', 'golang-go', 'golang-github-lucas-clemente-quic-go-dev'],
    npm: { '@matrixai/quic-linux-x64': '2.0.9' },
    steps: [files('quic')],
  },
  disk: { debian: [...CLIENTS, 'gcc', 'libc6-dev', 'e2fsprogs'], steps: [files('disk')] },
  upgrade: { debian: CLIENTS, steps: [files('upgrade')] },
  nodes: { debian: CLIENTS, npm: ROCKETMQ_CLIENT, steps: [files('nodes')] },
  kafka: {
    debian: [...CLIENTS, 'chromium', 'protobuf-compiler', 'libprotobuf-dev'],
    conda: { python3: `python-confluent-kafka=2.14 ${PYTHON_SERIALIZERS}` },
    npm: { '@confluentinc/schemaregistry': '1.10.1' },
    steps: [files('kafka')],
  },
  amqp: {
    debian: [...CLIENTS, ...AMQP_CLIENTS, 'chromium', 'e2fsprogs', 'iproute2'],
    conda: { 'rabbitmq-server': 'rabbitmq-server=4.2', celery: 'celery=5' },
    steps: [files('amqp')],
  },
  rocketmq: {
    debian: [...CLIENTS, 'amqp-tools', 'chromium', 'iproute2'],
    npm: ROCKETMQ_CLIENT,
    steps: [files('rocketmq')],
  },
  connectors: {
    debian: [...CLIENTS, ...DATABASES, 'pgbouncer', 'slapd', 'rabbitmq-server', 'influxdb', 'victoria-metrics', 'clickhouse-server'],
    conda: { mongod: 'mongodb', weed: 'seaweedfs', opensearch: 'opensearch' },
    steps: [files('connectors')],
  },
  transform: {
    debian: [
      ...CLIENTS,
      'postgresql',
      'python3-avro',
      'python3-protobuf',
      'protobuf-compiler',
      'libprotobuf-dev',
      'chromium',
      'gcc',
      'libc6-dev',
    ],
    npm: { ...ROCKETMQ_CLIENT, 'sparkplug-payload': '1.0.3' },
    steps: [files('transform')],
  },
  helm: {
    debian: ['openssl', 'iproute2', 'curl', 'kcat'],
    conda: { helm: 'kubernetes-helm', etcd: 'etcd', kubectl: 'kubernetes-client=1.34', 'kube-apiserver': 'kubernetes-server=1.34' },
    steps: [files('helm')],
  },
  tenants: { debian: [...CLIENTS, 'chromium', 'openssl'], npm: ROCKETMQ_CLIENT, steps: [files('tenants')] },
  archives: { debian: [...CLIENTS, ...DATABASES], conda: { weed: 'seaweedfs', minio: 'minio-server' }, steps: [files('archives')] },
  operation: { debian: [...CLIENTS, 'chromium', 'postgresql', 'haproxy'], npm: ROCKETMQ_CLIENT, steps: [files('operation')] },
  packaging: { debian: [...INSTALLATION, ...EXAMPLE_CLIENTS], npm: ROCKETMQ_CLIENT, steps: [files('packaging')] },
  arm64: {
    debian: ['g++-aarch64-linux-gnu', 'binutils', 'qemu-user'],
    arm64Node: RELEASE_NODE,
    steps: [{ ...files('arm64'), node: RELEASE_NODE }],
  },
  'node-versions': {
    debian: [...INSTALLATION, 'libatomic1'],
    npm: ROCKETMQ_CLIENT,
    steps: [onNode('22.23.3'), onNode(RELEASE_NODE, 'one-file'), onNode('26.15.1', 'one-file')],
  },
}

/** What `.ci/run` adds to the quick tier. Its files also belong to the areas above, so it runs only when named. */
export const CORE_AREA = { debian: [...CLIENTS, 'chromium', 'postgresql'], step: files('core') }

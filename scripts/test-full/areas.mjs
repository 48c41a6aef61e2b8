// SPDX-License-Identifier: Apache-2.0
// The areas of the full test tier: the programs that each needs, and the commands that it runs.
import { randomInt } from 'node:crypto'
import { availableParallelism } from 'node:os'

const MQTT_CLIENTS = ['mosquitto', 'mosquitto-clients', 'python3-paho-mqtt']
const KAFKA_CLIENTS = ['kcat', 'python3-kafka', 'python3-confluent-kafka', 'python3-snappy', 'python3-lz4', 'python3-zstandard']
const AMQP_CLIENTS = ['amqp-tools', 'python3-pika', 'python3-celery', 'php-cli', 'php-amqplib']
const CLIENTS = ['openssl', ...MQTT_CLIENTS, ...KAFKA_CLIENTS]
const ROCKETMQ_CLIENT = { 'rocketmq-client-nodejs': '1.0.8' }
const INSTALLATION = [...CLIENTS, 'amqp-tools', 'iproute2', 'systemd', 'redis-server']
const DATABASES = ['postgresql', 'mariadb-server', 'redis-server']

/** Fresh in every run, and printed with the commands that use it. */
const SEED = process.env['TEST_SEED'] ?? String(randomInt(1_000_000, 1_000_000_000))

const tests = (...words) => ({ command: ['scripts/run-tests.mjs', '--no-skips', ...words] })
const files = (area) => tests('--isolate', '--area', area)
const simulator = (...words) => ({ command: ['dist/test/sim/main.js', ...words] })
const onNode = (node, ...parts) => ({ ...tests('--all', 'unit/runtime', 'unit/roles', 'smoke/', 'installed-package', ...parts), node })

function conformance(layout, coresPerCluster) {
  const concurrency = Math.max(1, Math.floor(availableParallelism() / coresPerCluster))
  return { ...tests('--only', 'conformance', '--concurrency', String(concurrency)), env: { TEST_NODES: layout } }
}

/** A step is `{ command, env?, node? }`: arguments for Node.js, added environment variables, and another version of Node.js. */
export const FULL_AREAS = {
  quick: { debian: ['openssl'], steps: [files('quick')] },
  extended: { debian: ['openssl'], steps: [{ ...files('extended'), env: { FUZZ_SECONDS: '30' } }] },
  simulator: { steps: [files('simulator')] },
  seeds: { steps: [simulator('--seeds', '100', '--from', SEED)] },
  soak: {
    debian: ['gcc', 'libc6-dev', 'postgresql', 'python3-confluent-kafka'],
    steps: [{ command: ['dist/test/soak/main.js', '--seed', SEED] }],
  },
  mutants: { steps: [simulator('--mutants')] },
  conformance: { steps: [conformance('3', 1)] },
  'split-conformance': { steps: [conformance('split', 2)] },
  clients: { debian: [...CLIENTS, 'haproxy'], steps: [files('clients')] },
  quic: {
    debian: ['openssl', 'golang-go', 'golang-github-lucas-clemente-quic-go-dev'],
    npm: { '@matrixai/quic-linux-x64': '2.0.9' },
    steps: [files('quic')],
  },
  disk: { debian: [...CLIENTS, 'gcc', 'libc6-dev', 'e2fsprogs'], steps: [files('disk')] },
  upgrade: { debian: CLIENTS, steps: [files('upgrade')] },
  nodes: { debian: CLIENTS, steps: [files('nodes')] },
  kafka: {
    debian: [...CLIENTS, 'chromium', 'protobuf-compiler'],
    conda: { python3: 'python-confluent-kafka=2.14' },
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
    debian: [...CLIENTS, 'postgresql', 'python3-avro', 'python3-protobuf', 'protobuf-compiler', 'libprotobuf-dev', 'chromium'],
    npm: ROCKETMQ_CLIENT,
    steps: [files('transform')],
  },
  tenants: { debian: [...CLIENTS, 'chromium', 'openssl'], npm: ROCKETMQ_CLIENT, steps: [files('tenants')] },
  archives: { debian: [...CLIENTS, ...DATABASES], conda: { weed: 'seaweedfs' }, steps: [files('archives')] },
  operation: { debian: [...CLIENTS, 'chromium', 'postgresql', 'haproxy'], npm: ROCKETMQ_CLIENT, steps: [files('operation')] },
  packaging: { debian: INSTALLATION, npm: ROCKETMQ_CLIENT, conda: { helm: 'kubernetes-helm' }, steps: [files('packaging')] },
  'node-versions': { debian: INSTALLATION, npm: ROCKETMQ_CLIENT, steps: [onNode('22.23.3'), onNode('24.21.0', 'one-file')] },
}

/** What `.ci/run` adds to the quick tier. Its files also belong to the areas above, so it runs only when named. */
export const CORE_AREA = { debian: [...CLIENTS, 'chromium', 'postgresql'], steps: [files('core')] }

// SPDX-License-Identifier: Apache-2.0
// The areas of the full test tier: the programs that each needs, and its units.
import { areaOf, fileUnit, SOURCES } from '../run-tests/tiers.mjs'

const MQTT_CLIENTS = ['mosquitto', 'mosquitto-clients', 'python3-paho-mqtt']
const KAFKA_CLIENTS = ['kcat', 'python3-kafka', 'python3-confluent-kafka', 'python3-snappy', 'python3-lz4', 'python3-zstandard']
const AMQP_CLIENTS = ['amqp-tools', 'python3-pika', 'python3-celery', 'php-cli', 'php-amqplib']
const CLIENTS = ['openssl', ...MQTT_CLIENTS, ...KAFKA_CLIENTS]
const PYTHON_SERIALIZERS =
  'python=3.12 fastavro jsonschema protobuf googleapis-common-protos httpx authlib cachetools attrs orjson requests'
const ROCKETMQ_CLIENT = { 'rocketmq-client-nodejs': '1.0.8' }
const INSTALLATION = [...CLIENTS, 'amqp-tools', 'iproute2', 'socat', 'systemd', 'redis-server']
const GUIDE_TOOLS = ['amqp-tools', 'curl', 'iproute2']
const EXAMPLE_CLIENTS = ['golang-go', 'golang-github-rabbitmq-amqp091-go-dev', 'default-jdk-headless', 'librabbitmq-client-java']
const DUCKDB = { duckdb: 'duckdb-cli=1.5 pyarrow' }
export const JAVA = ['default-jdk-headless', 'maven']
const DATABASES = ['postgresql', 'mariadb-server', 'redis-server']

/** The Node.js that .github/workflows/release.yml embeds in the packages. */
export const RELEASE_NODE = '24.21.0'

const SOAK = { id: 'soak', share: Number.POSITIVE_INFINITY }

/** The newer V8 runs the same events in less time. */
const simulations = (list) => async (seed) =>
  (await import('../../dist/test/sim/units.js'))[list](seed).map(({ name, ...unit }) => ({ id: name, ...unit, version: RELEASE_NODE }))

const files = (area, settings) => () =>
  SOURCES.filter((source) => areaOf(source) === area).map((source) => ({ ...fileUnit(source), ...settings }))

const variants = (parts, variant, settings) =>
  SOURCES.filter((source) => parts.some((part) => source.includes(part))).map((source) => ({ ...fileUnit(source, variant), ...settings }))

const conformance = (layout) => () => variants(['test/conformance/'], layout, { env: { TEST_NODES: layout } })

const onVersion = (version, ...parts) =>
  variants(['unit/runtime', 'unit/roles', 'smoke/', 'installed-package', ...parts], `node${version.split('.')[0]}`, { version })

/** `units(seed)` lists the units for run-tests/queue.mjs. A unit's `version` selects another Node.js. */
export const FULL_AREAS = {
  quick: { debian: ['openssl'], units: files('quick') },
  extended: { debian: ['openssl'], units: files('extended', { env: { FUZZ_SECONDS: '30' } }) },
  simulator: { units: files('simulator') },
  seeds: { units: simulations('seedUnits') },
  soak: {
    debian: ['gcc', 'libc6-dev', 'postgresql', 'python3-confluent-kafka'],
    units: (seed) => [{ ...SOAK, argv: ['dist/test/soak/main.js', '--seed', String(seed)] }],
  },
  mutants: { units: simulations('mutantUnits') },
  conformance: { units: conformance('3') },
  'split-conformance': { units: conformance('split') },
  clients: { debian: [...CLIENTS, 'haproxy'], npm: { 'sparkplug-client': '3.2.4' }, units: files('clients') },
  quic: {
    debian: ['openssl', 'golang-go', 'golang-github-lucas-clemente-quic-go-dev'],
    npm: { '@matrixai/quic-linux-x64': '2.0.9' },
    units: files('quic'),
  },
  disk: { debian: [...CLIENTS, 'gcc', 'libc6-dev', 'e2fsprogs'], units: files('disk') },
  upgrade: { debian: CLIENTS, units: files('upgrade') },
  nodes: { debian: CLIENTS, npm: ROCKETMQ_CLIENT, units: files('nodes') },
  kafka: {
    debian: [...CLIENTS, 'chromium', 'protobuf-compiler', 'libprotobuf-dev'],
    conda: { python3: `python-confluent-kafka=2.14 ${PYTHON_SERIALIZERS}` },
    npm: { '@confluentinc/schemaregistry': '1.10.1' },
    units: files('kafka'),
  },
  'apache-kafka': { debian: [...CLIENTS, ...JAVA], jars: ['apache-kafka'], units: files('apache-kafka') },
  'kafka-applications': {
    debian: [...CLIENTS, ...JAVA, 'postgresql'],
    jars: ['apache-kafka', 'kafka-applications'],
    units: files('kafka-applications'),
  },
  'java-clients': { debian: [...CLIENTS, ...JAVA], jars: ['java-clients'], units: files('java-clients') },
  amqp: {
    debian: [...CLIENTS, ...AMQP_CLIENTS, 'chromium', 'e2fsprogs', 'iproute2'],
    conda: { 'rabbitmq-server': 'rabbitmq-server=4.2', celery: 'celery=5' },
    units: files('amqp'),
  },
  rocketmq: {
    debian: [...CLIENTS, 'amqp-tools', 'chromium', 'iproute2'],
    npm: ROCKETMQ_CLIENT,
    units: files('rocketmq'),
  },
  connectors: {
    debian: [...CLIENTS, ...DATABASES, 'pgbouncer', 'slapd', 'rabbitmq-server', 'influxdb', 'victoria-metrics', 'clickhouse-server'],
    conda: { mongod: 'mongodb', weed: 'seaweedfs', opensearch: 'opensearch', ...DUCKDB },
    units: files('connectors'),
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
    units: files('transform'),
  },
  helm: {
    debian: ['openssl', 'iproute2', 'curl', 'kcat'],
    conda: {
      weed: 'seaweedfs',
      helm: 'kubernetes-helm',
      etcd: 'etcd',
      kubectl: 'kubernetes-client=1.34',
      'kube-apiserver': 'kubernetes-server=1.34',
    },
    units: files('helm'),
  },
  tenants: { debian: [...CLIENTS, 'chromium', 'openssl'], npm: ROCKETMQ_CLIENT, units: files('tenants') },
  archives: {
    debian: [...CLIENTS, ...DATABASES, 'chromium'],
    conda: { weed: 'seaweedfs', minio: 'minio-server' },
    units: files('archives'),
  },
  backups: { debian: [...CLIENTS, 'amqp-tools', 'iproute2'], conda: { weed: 'seaweedfs' }, units: files('backups') },
  operation: { debian: [...CLIENTS, 'chromium', 'postgresql', 'haproxy'], npm: ROCKETMQ_CLIENT, units: files('operation') },
  guide: { debian: [...CLIENTS, ...GUIDE_TOOLS, ...EXAMPLE_CLIENTS], conda: DUCKDB, npm: ROCKETMQ_CLIENT, units: files('guide') },
  packaging: { debian: INSTALLATION, npm: ROCKETMQ_CLIENT, units: files('packaging') },
  arm64: {
    debian: ['g++-aarch64-linux-gnu', 'binutils', 'qemu-user'],
    arm64Node: RELEASE_NODE,
    units: files('arm64', { version: RELEASE_NODE }),
  },
  'node-versions': {
    debian: [...INSTALLATION, 'libatomic1'],
    npm: ROCKETMQ_CLIENT,
    units: () => [...onVersion('22.23.3'), ...onVersion(RELEASE_NODE, 'one-file'), ...onVersion('26.15.1', 'one-file')],
  },
}

/** The Debian packages that `.ci/run` needs for the core tests. */
export const CORE_PACKAGES = [...CLIENTS, ...GUIDE_TOOLS, 'chromium', 'postgresql']

// SPDX-License-Identifier: Apache-2.0
// Databases that sinks write to over HTTP. Each runs as a child process with its own directory and port.
import { chownSync, mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { TestContext } from 'node:test'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { find, launch, owned, type UserServer } from '../sources/user-servers.ts'
import { findOnPath } from './message-servers.ts'

/** The server requires a login once a user exists. */
export async function startInfluxdb(context: TestContext): Promise<UserServer | undefined> {
  const program = find(context, 'influxdb', '/usr/bin/influxd')
  if (program === undefined) return undefined
  const [directory, port] = [temporaryDirectory(context), await freePort()]
  writeFileSync(join(directory, 'empty'), '')
  const env = {
    PATH: process.env['PATH'],
    INFLUXDB_REPORTING_DISABLED: 'true',
    INFLUXDB_BIND_ADDRESS: `127.0.0.1:${await freePort()}`,
    INFLUXDB_HTTP_BIND_ADDRESS: `127.0.0.1:${port}`,
    INFLUXDB_HTTP_AUTH_ENABLED: 'true',
    INFLUXDB_HTTP_MAX_BODY_SIZE: '100000',
    INFLUXDB_META_DIR: join(directory, 'meta'),
    INFLUXDB_DATA_DIR: join(directory, 'data'),
    INFLUXDB_DATA_WAL_DIR: join(directory, 'wal'),
  }
  return await launch(context, directory, port, [program, 'run', '-config', join(directory, 'empty')], { env })
}

export async function startVictoriaMetrics(context: TestContext): Promise<UserServer | undefined> {
  const program = find(context, 'victoria-metrics', '/usr/bin/victoria-metrics')
  if (program === undefined) return undefined
  const [directory, port] = [temporaryDirectory(context), await freePort()]
  const options = [`-storageDataPath=${directory}`, `-httpListenAddr=127.0.0.1:${port}`, '-memory.allowedBytes=100MB']
  return await launch(context, directory, port, [program, ...options])
}

const OPENSEARCH_JVM = [
  '-Xms512m',
  '-Xmx512m',
  '-XX:+UseSerialGC',
  '--add-modules=jdk.incubator.vector',
  '-javaagent:agent/opensearch-agent.jar',
]
const OPENSEARCH_LOG = `status = error
appender.console.type = Console
appender.console.name = console
appender.console.layout.type = PatternLayout
appender.console.layout.pattern = %m%n
rootLogger.level = error
rootLogger.appenderRef.console.ref = console
`

/** From conda-forge, with its Java: the program is looked for on PATH. It takes half a minute to start. */
export async function startOpensearch(context: TestContext): Promise<UserServer | undefined> {
  const program = findOnPath(context, 'opensearch', 'opensearch and openjdk')
  if (program === undefined) return undefined
  // OpenSearch refuses to run as root and writes to its home, so it gets a temporary home with links to the programs.
  const { directory, owner } = owned(context, 'nobody')
  const port = await freePort()
  const installed = dirname(dirname(realpathSync(program)))
  for (const part of ['agent', 'bin', 'lib', 'modules']) symlinkSync(join(installed, part), join(directory, part))
  const configuration = join(directory, 'config')
  for (const name of ['config', 'plugins', 'data', 'logs']) mkdirSync(join(directory, name))
  const settings = { 'discovery.type': 'single-node', 'network.host': '127.0.0.1', 'http.port': port, 'transport.port': await freePort() }
  writeFileSync(join(configuration, 'opensearch.yml'), JSON.stringify(settings))
  writeFileSync(join(configuration, 'jvm.options'), `${OPENSEARCH_JVM.join('\n')}\n`)
  writeFileSync(join(configuration, 'log4j2.properties'), OPENSEARCH_LOG)
  const { uid, gid } = owner
  if (uid !== undefined && gid !== undefined)
    for (const name of ['config', 'plugins', 'data', 'logs']) chownSync(join(directory, name), uid, gid)
  const env = {
    PATH: process.env['PATH'],
    HOME: directory,
    OPENSEARCH_HOME: directory,
    OPENSEARCH_TMPDIR: directory,
    OPENSEARCH_JAVA_HOME: process.env['JAVA_HOME'] ?? join(dirname(dirname(program)), 'lib', 'jvm'),
  }
  return await launch(context, directory, port, [program], { env, ...owner })
}

/** Debian's version, which is too old for the table that the sink creates. */
export async function startClickhouse(context: TestContext): Promise<UserServer | undefined> {
  const program = find(context, 'clickhouse-server', '/usr/sbin/clickhouse-server', '/usr/bin/clickhouse-server')
  if (program === undefined) return undefined
  const [directory, port] = [temporaryDirectory(context), await freePort()]
  const file = join(directory, 'config.xml')
  writeFileSync(
    file,
    `<yandex>
      <logger><level>fatal</level><console>1</console></logger>
      <listen_host>127.0.0.1</listen_host><http_port>${port}</http_port>
      <path>${directory}/</path><timezone>UTC</timezone><mark_cache_size>10000000</mark_cache_size>
      <profiles><default/></profiles><quotas><default/></quotas>
      <users><default><password/><networks><ip>127.0.0.1</ip></networks><profile>default</profile><quota>default</quota></default></users>
    </yandex>`,
  )
  return await launch(context, directory, port, [program, `--config-file=${file}`])
}

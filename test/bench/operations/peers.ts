// SPDX-License-Identifier: Apache-2.0
// The other brokers, and the programs that serve as baselines where no broker has the operation.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { findReferenceRabbitmq, launchRabbitmq } from '../../cluster/amqp/rabbitmq-server.ts'
import { ApacheKafka } from '../../cluster/apache-kafka/apache-kafka.ts'
import { until } from '../../cluster/eventually.ts'
import { isListenedOn } from '../../cluster/free-ports.ts'
import { withoutJava } from '../../cluster/java.ts'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../../cluster/server-process.ts'
import { launch } from '../../cluster/sources/user-servers.ts'
import { KAFKA_JVM_FLAGS } from '../kafka/beside/systems.ts'
import { isInstalled } from './clients/command.ts'
import type { Baseline } from './operation.ts'
import { Server } from './server.ts'

export const BARE_PROGRAM = fileURLToPath(new URL('bare-program.js', import.meta.url))

/** `settingsOf` returns further lines of the configuration file. */
export const mosquitto = (settingsOf = async (_directory: string, _tlsPort: number): Promise<readonly string[]> => []): Baseline => ({
  name: 'Mosquitto',
  async start(scope) {
    const program = ['mosquitto', '/usr/sbin/mosquitto'].find(isInstalled)
    if (program === undefined) return undefined
    const [directory, ports] = [temporaryDirectory(scope), { mqtt: await freePort(), ws: await freePort(), tls: await freePort() }]
    const common = ['user root', 'allow_anonymous true', 'set_tcp_nodelay true', 'max_queued_messages 0', 'log_dest none']
    const lines = [...common, `listener ${ports.mqtt} 127.0.0.1`, ...(await settingsOf(directory, ports.tls))]
    const file = join(directory, 'mosquitto.conf')
    writeFileSync(file, [...lines, `listener ${ports.ws} 127.0.0.1`, 'protocol websockets', 'socket_domain ipv4', ''].join('\n'))
    const { process } = await launch(scope, directory, ports.mqtt, [program, '-c', file])
    return new Server(scope, [process.pid as number], [ports])
  },
})

export const rabbitmq = ({ hasManagement = false } = {}): Baseline => ({
  name: 'RabbitMQ',
  async start(scope) {
    const program = findReferenceRabbitmq()
    if (program === undefined) return undefined
    const http = await freePort()
    const management = [['management.tcp.ip = 127.0.0.1', `management.tcp.port = ${http}`], ['rabbitmq_management']]
    const { port, process } = await launchRabbitmq(scope, program, ...(hasManagement ? management : []))
    if (hasManagement) await until(() => isListenedOn(http))
    return new Server(scope, [process.pid as number], [{ amqp: port, http }])
  },
})

export const apacheKafka = (more: Readonly<Record<string, string>> = {}): Baseline => ({
  name: 'Kafka',
  async start(scope) {
    if (withoutJava) return undefined
    // By default, a deleted topic's files are removed a minute later, during another row.
    const settings = { 'group.initial.rebalance.delay.ms': 0, 'log.segment.delete.delay.ms': 0, ...more }
    const { processes, ports } = await ApacheKafka.start(scope, { settings, users: {}, jvmFlags: KAFKA_JVM_FLAGS })
    return new Server(
      scope,
      processes.map(({ pid }) => pid),
      ports.map(({ plain, secure }) => ({ kafka: plain, sasl: secure })),
    )
  },
})

/** Runs no process, for baselines that consist of commands. */
export const noServer = async (scope: TestScope): Promise<Server> => new Server(scope, [], [])

export const sqlite = async (scope: TestScope): Promise<Server | undefined> => (isInstalled('sqlite3') ? noServer(scope) : undefined)

export async function bareHttp(scope: TestScope): Promise<Server> {
  const [directory, http] = [temporaryDirectory(scope), await freePort()]
  const { process: child } = await launch(scope, directory, http, [process.execPath, BARE_PROGRAM, 'serve', String(http)])
  return new Server(scope, [child.pid as number], [{ http }])
}

export async function grpcEcho(scope: TestScope): Promise<Server> {
  const echo = await ServerProcess.run(['--serve-echo'], fileURLToPath(new URL('../rocketmq-rate.js', import.meta.url)))
  scope.after(() => echo.kill())
  const address = await until(() => echo.stdout || undefined)
  return new Server(scope, [echo.pid], [{ rocketmq: Number(address.split(':')[1]) }])
}

// SPDX-License-Identifier: Apache-2.0
// Apache Kafka in KRaft mode on loopback. Every node is a broker and a controller.
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { Authority } from '../certificates.ts'
import { compileJava, JavaProcess } from '../java.ts'
import { freePort, type TestScope, temporaryDirectory } from '../server-process.ts'

const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512']

export interface ApacheKafkaOptions {
  /** 1 by default. */
  readonly nodes?: number
  /** Broker properties, which override the ones here. */
  readonly settings?: Readonly<Record<string, string | number | boolean>>
  /** Passwords by user name. With them, the secure listener requires PLAIN or SCRAM. */
  readonly users?: Readonly<Record<string, string>>
  /** Whether the secure listener uses TLS. */
  readonly tls?: boolean
  /** Replaces the flags for a quick start. */
  readonly jvmFlags?: readonly string[]
}

interface Ports {
  readonly plain: number
  readonly secure: number
  readonly controller: number
}

export class ApacheKafka {
  /** By node, from 0. The node's Kafka id is one higher. */
  readonly processes: JavaProcess[] = []
  /** Has signed the certificate of the secure listener. */
  readonly authority: Authority | undefined
  readonly ports: readonly Ports[]
  readonly #context: TestScope
  readonly #options: ApacheKafkaOptions
  readonly #directory: string
  /** Hexadecimal digits are valid base64url, and never look like an option. */
  readonly #clusterId = `${randomBytes(11).toString('hex').slice(1)}A`

  private constructor(context: TestScope, options: ApacheKafkaOptions, ports: readonly Ports[]) {
    this.#context = context
    this.#options = options
    this.ports = ports
    this.#directory = temporaryDirectory(context)
    this.authority = options.tls ? new Authority(this.#directory) : undefined
    const secure = this.#secureSettings()
    for (const node of ports.keys()) {
      const settings = Object.entries({ ...this.#settingsOf(node), ...secure, ...options.settings })
      writeFileSync(this.#configFile(node), settings.map(([name, value]) => `${name}=${value}\n`).join(''))
    }
  }

  static async start(context: TestScope, options: ApacheKafkaOptions = {}): Promise<ApacheKafka> {
    const ports: Ports[] = []
    while (ports.length < (options.nodes ?? 1))
      ports.push({ plain: await freePort(), secure: await freePort(), controller: await freePort() })
    const kafka = new ApacheKafka(context, options, ports)
    await Promise.all(ports.map((_, node) => kafka.start(node)))
    return kafka
  }

  /** The listener without a login or TLS, whose clients are `User:ANONYMOUS`. The brokers use it too. */
  get bootstrap(): string {
    return this.ports.map(({ plain }) => `127.0.0.1:${plain}`).join(',')
  }

  /** The listener to which `users` and `tls` apply. */
  get secureBootstrap(): string {
    return this.ports.map(({ secure }) => `127.0.0.1:${secure}`).join(',')
  }

  /** Starts a node on its data, and resolves when it serves clients. */
  async start(node = 0): Promise<void> {
    const { users = {}, jvmFlags } = this.#options
    const credentials = Object.entries(users).flatMap(([name, password]) =>
      MECHANISMS.slice(1).flatMap((mechanism) => ['--add-scram', `${mechanism}=[name=${name},password=${password}]`]),
    )
    const java = JavaProcess.start(this.#context, {
      classPath: await compileJava('kafka', [resolve('test/cluster/apache-kafka/FormatAndStart.java')]),
      main: 'FormatAndStart',
      args: [this.#configFile(node), '--cluster-id', this.#clusterId, ...credentials],
      properties: { 'org.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer': 'info' },
      jvmFlags,
    })
    this.processes[node] = java
    await java.untilWritten('Kafka Server started')
  }

  /** SIGTERM is a controlled shutdown. */
  async kill(node = 0, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    await this.processes[node]?.kill(signal)
  }

  #configFile(node: number): string {
    return join(this.#directory, `server-${node}.properties`)
  }

  #settingsOf(node: number): Record<string, string | number> {
    const { plain, secure, controller } = this.ports[node] as Ports
    const { users, tls } = this.#options
    const protocol = `${users ? 'SASL_' : ''}${tls ? 'SSL' : 'PLAINTEXT'}`
    const [replicas, inSync] = [Math.min(this.ports.length, 3), Math.min(this.ports.length, 2)]
    return {
      'node.id': node + 1,
      'process.roles': 'broker,controller',
      'log.dirs': join(this.#directory, `data-${node}`),
      listeners: `PLAINTEXT://127.0.0.1:${plain},SECURE://127.0.0.1:${secure},CONTROLLER://127.0.0.1:${controller}`,
      'listener.security.protocol.map': `PLAINTEXT:PLAINTEXT,SECURE:${protocol},CONTROLLER:PLAINTEXT`,
      'controller.listener.names': 'CONTROLLER',
      'controller.quorum.voters': this.ports.map((ports, at) => `${at + 1}@127.0.0.1:${ports.controller}`).join(','),
      'default.replication.factor': replicas,
      'offsets.topic.replication.factor': replicas,
      'transaction.state.log.replication.factor': replicas,
      'transaction.state.log.min.isr': inSync,
      'share.coordinator.state.topic.replication.factor': replicas,
      'share.coordinator.state.topic.min.isr': inSync,
      // Creating the usual 50 partitions of each takes seconds.
      'offsets.topic.num.partitions': 3,
      'transaction.state.log.num.partitions': 3,
      'share.coordinator.state.topic.num.partitions': 3,
    }
  }

  #secureSettings(): Record<string, string> {
    const settings: Record<string, string> = {}
    const { users } = this.#options
    if (users !== undefined) {
      const passwords = Object.entries(users).map(([name, password]) => `user_${name}="${password}"`)
      settings['listener.name.secure.sasl.enabled.mechanisms'] = MECHANISMS.join(',')
      for (const mechanism of MECHANISMS) {
        const module = mechanism === 'PLAIN' ? `plain.PlainLoginModule required ${passwords.join(' ')}` : 'scram.ScramLoginModule required'
        settings[`listener.name.secure.${mechanism.toLowerCase()}.sasl.jaas.config`] = `org.apache.kafka.common.security.${module};`
      }
    }
    if (this.authority !== undefined) {
      const { cert, key } = this.authority.issue('kafka')
      const keystore = join(this.#directory, 'keystore.pem')
      writeFileSync(keystore, readFileSync(key, 'utf8') + readFileSync(cert, 'utf8'))
      Object.assign(settings, { 'ssl.keystore.type': 'PEM', 'ssl.keystore.location': keystore })
    }
    return settings
  }
}

// SPDX-License-Identifier: Apache-2.0
// What a file in areas/ exports, and the node that its scenarios run against.
import { ConnectorApi, PASSWORD } from '../../cluster/connector-api.ts'
import { until } from '../../cluster/eventually.ts'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../../cluster/server-process.ts'
import type { Stall } from './probe.ts'

export const MIB = 1024 * 1024
const HEAP_MIB = 384

/** Each file in areas/ exports `SCENARIOS`. They run in order on one node. */
export interface Scenario {
  readonly name: string
  /** Setup that is not measured. */
  prepare?(node: ProbedNode): Promise<unknown>
  /** Sends the input and waits until the node has dealt with it. Resolves with the outcome in a few words; rejects when it is wrong. */
  run(node: ProbedNode): Promise<string>
}

/** A node with default limits, a Kafka listener and a small heap. */
export class ProbedNode {
  readonly server: ServerProcess
  readonly api: ConnectorApi
  readonly kafkaPort: number
  readonly #authorization: string

  private constructor(server: ServerProcess, api: ConnectorApi, kafkaPort: number, authorization: string) {
    this.server = server
    this.api = api
    this.kafkaPort = kafkaPort
    this.#authorization = authorization
  }

  static async start(context: TestScope, executable: string): Promise<ProbedNode> {
    const kafkaPort = await freePort()
    const server = await ServerProcess.start({
      context,
      executable,
      directory: temporaryDirectory(context),
      settings: [`admin.password=${PASSWORD}`, `kafka.port=${kafkaPort}`],
      environment: { NODE_OPTIONS: `--max-old-space-size=${HEAP_MIB} --import ${new URL('./probe.js', import.meta.url)}` },
    })
    const api = await ConnectorApi.login(server.httpPort)
    return new ProbedNode(server, api, kafkaPort, `Bearer bench:${await api.createKey('bench', 'admin')}`)
  }

  /** Sends `body` verbatim as an admin: `http('POST /api/v1/publish', 204, text)`. Rejects on any other status. */
  async http(call: string, status: number, body?: string | Buffer, headers: Readonly<Record<string, string>> = {}): Promise<string> {
    const [method = '', path] = call.split(' ')
    const response = await fetch(`http://127.0.0.1:${this.server.httpPort}${path}`, {
      method,
      headers: { authorization: this.#authorization, ...headers },
      body: body ?? null,
    })
    const text = await response.text()
    if (response.status !== status) throw new Error(`expected ${status}, got ${response.status} ${text.slice(0, 200)}`)
    return text === '' ? String(status) : `${status}, ${text.length} characters`
  }

  /** The worst stall since the previous call. Rejects when the node has died. */
  async takeStall(): Promise<Stall> {
    const from = this.server.stdout.length
    process.kill(this.server.pid, 'SIGUSR2')
    const report = async (): Promise<string | false> => /^stall (.*)\n/m.exec(this.server.stdout.slice(from))?.[1] ?? false
    return JSON.parse(await until(report, { what: 'the node does not report' })) as Stall
  }
}

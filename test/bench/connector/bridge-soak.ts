// SPDX-License-Identifier: Apache-2.0
// Three brokers in a chain, bridged in both directions: Mosquitto, a node with the connectors, and a node of another cluster. Each is
// restarted or killed in turn while messages are published at all of them. In the end each message must have been seen everywhere, none may
// loop, and retained values must be equal. Exits with 1 on failure.
//
//   node dist/test/bench/connector/bridge-soak.js [MINUTES = 10] [SECONDS between two restarts = 20]
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type BridgedBroker, BridgeTraffic, pause } from '../../cluster/bridging/bridge-traffic.ts'
import { Mosquitto } from '../../cluster/bridging/mosquitto.ts'
import { ConnectorApi, PASSWORD } from '../../cluster/connector-api.ts'
import { ServerProcess } from '../../cluster/server-process.ts'

/** The interval between messages to one broker. */
const PAUSE_MS = 20
const REPORT_MS = 60_000
/** The time allowed for in-flight messages after the last restart. */
const WAIT_MS_MAX = 300_000
/** Messages published to each broker after the last restart, which must arrive exactly once. */
const QUIET_MESSAGES = 500

/** A node that restarts with its data and its ports. */
class RestartableNode implements BridgedBroker {
  readonly name: string
  readonly #directory: string
  #server: ServerProcess

  private constructor(name: string, directory: string, server: ServerProcess) {
    this.name = name
    this.#directory = directory
    this.#server = server
  }

  static async start(name: string, directory: string): Promise<RestartableNode> {
    mkdirSync(directory)
    return new RestartableNode(name, directory, await ServerProcess.start({ directory, settings: [`admin.password=${PASSWORD}`] }))
  }

  get port(): number {
    return this.#server.port
  }

  get httpPort(): number {
    return this.#server.httpPort
  }

  async restart(isKilled: boolean): Promise<void> {
    const { port, httpPort } = this
    if (isKilled) await this.#server.kill()
    else await this.#server.stop()
    const ports = { port, httpPort }
    this.#server = await ServerProcess.start({ directory: this.#directory, settings: [`admin.password=${PASSWORD}`], ports })
  }

  async end(): Promise<void> {
    await this.#server.kill()
  }
}

async function bridge(from: RestartableNode, others: readonly BridgedBroker[]): Promise<void> {
  const api = await ConnectorApi.login(from.httpPort)
  for (const { name, port } of others) {
    const common = { filter: 'bridged/#', url: `mqtt://127.0.0.1:${port}`, hops_max: 2 }
    await api.set(`to-${name}`, { type: 'mqtt', ...common })
    await api.set(`from-${name}`, { type: 'mqtt-source', ...common })
    for (const connector of [`to-${name}`, `from-${name}`]) await api.until(connector, ({ state }) => state === 'running')
  }
}

/** Runs the soak test and returns the problems found. */
async function soak(minutes: number, restartSeconds: number, directory: string): Promise<readonly string[]> {
  mkdirSync(join(directory, 'mosquitto'))
  const mosquitto = await Mosquitto.start(join(directory, 'mosquitto'))
  const node = await RestartableNode.start('node', join(directory, 'node'))
  const other = await RestartableNode.start('other', join(directory, 'other'))
  let traffic: BridgeTraffic | undefined
  try {
    const places = [{ name: 'mosquitto', port: mosquitto.port }, node, other]
    await bridge(node, [places[0] as BridgedBroker, other])
    traffic = await BridgeTraffic.open(places.map(({ name, port }) => ({ name, port })))
    const restarts = [
      async () => {
        await mosquitto.stop()
        await mosquitto.start()
      },
      () => node.restart(true),
      () => other.restart(true),
      () => node.restart(false),
      () => other.restart(false),
    ]
    const endMs = performance.now() + minutes * 60_000
    const isOver = (): boolean => performance.now() > endMs
    const restarting = restartInTurn(restarts, restartSeconds * 1000, isOver)
    const reporting = report(traffic, isOver)
    while (!isOver()) {
      await traffic.publish(1)
      await pause(PAUSE_MS)
    }
    const count = await restarting
    await reporting
    return await evaluate(traffic, count)
  } finally {
    await traffic?.close()
    await node.end()
    await other.end()
    await mosquitto.stop()
  }
}

/** Resolves with the number of restarts. */
async function restartInTurn(restarts: readonly (() => Promise<void>)[], pauseMs: number, isOver: () => boolean): Promise<number> {
  let count = 0
  for (let nextMs = performance.now() + pauseMs; !isOver(); await pause(200)) {
    if (performance.now() < nextMs) continue
    await restarts[count++ % restarts.length]?.()
    nextMs = performance.now() + pauseMs
  }
  return count
}

async function report(traffic: BridgeTraffic, isOver: () => boolean): Promise<void> {
  for (let nextMs = performance.now() + REPORT_MS; !isOver(); await pause(200)) {
    if (performance.now() < nextMs) continue
    nextMs += REPORT_MS
    const figures = [...traffic.figures()].map(([name, { published, missing }]) => `${name} has ${published - missing} of ${published}`)
    write(`${new Date().toISOString()} ${figures.join(', ')}`)
  }
}

async function evaluate(traffic: BridgeTraffic, restarts: number): Promise<readonly string[]> {
  await traffic.arrived(WAIT_MS_MAX)
  const afterRestarts = traffic.figures()
  await traffic.publish(QUIET_MESSAGES)
  await traffic.arrived(WAIT_MS_MAX)
  // A looping message would arrive again.
  await pause(2_000)
  const problems = (await traffic.differences()).map((difference) => `retained values differ: ${difference}`)
  write(`\n${restarts} restarts`)
  write('broker      published   missing  invented  repeated  repeated without restarts')
  for (const [name, { published, missing, invented, repeated }] of traffic.figures()) {
    const looped = repeated - (afterRestarts.get(name)?.repeated ?? 0)
    const cells = [published, missing, invented, repeated, looped].map((cell) => String(cell).padStart(10))
    write(`${name.padEnd(11)}${cells.join('')}`)
    if (missing > 0) problems.push(`${missing} messages are missing at ${name}`)
    if (invented > 0) problems.push(`${invented} messages were never published that came to ${name}`)
    if (looped > 0) problems.push(`${looped} messages came more than once to ${name}, though nothing was restarted`)
  }
  return problems
}

const write = (line: string): void => void process.stdout.write(`${line}\n`)

async function main([minutes = '10', seconds = '20']: readonly string[]): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'robustmq-bridge-'))
  try {
    const problems = await soak(Number(minutes), Number(seconds), directory)
    write(problems.length === 0 ? 'all is well' : problems.slice(0, 20).join('\n'))
    process.exitCode = problems.length === 0 ? 0 : 1
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await main(process.argv.slice(2))

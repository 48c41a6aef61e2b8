// SPDX-License-Identifier: Apache-2.0
// What the aged benchmark measures on a copy of a data directory. Every figure is a cost: lower is better.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { cpSync, existsSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { DELETE_TOPICS } from '../../../src/protocol/kafka/topic/request/delete-topics.ts'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../../cluster/admin-call.ts'
import { until } from '../../cluster/eventually.ts'
import { WireClient } from '../../cluster/kafka/wire-client.ts'
import { MetaCluster } from '../../cluster/meta-cluster.ts'
import { GarbageCollection, processorUs } from '../../cluster/process-figures.ts'
import { chooseListeners, type Listeners, listenerSettings } from '../../cluster/protocol-traffic.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../../cluster/server-process.ts'
import { LoadClient } from '../load-client.ts'
import { bytesBelow } from '../storage/million-topics.ts'
import { COMMANDS, DEVICES, HISTORY_FILE, type History, KAFKA_TOPIC, PAYLOAD_BYTES, RESUMED } from './workload.ts'

const LOGIN = { username: 'admin', password: ADMIN_PASSWORD_SETTING.split('=')[1] }
const MIB = 1024 * 1024
const WAIT = { timeoutMs: 3_600_000, intervalMs: 500 }
const PUBLISH_SECONDS = { warmUp: 10, measured: 20 } as const
/** What the console's pages request when they open. */
const LISTS = [
  ...['/stats', '/nodes', '/logs', '/topics', '/topic-tree', '/sessions', '/session-backlogs', '/subscriptions', '/retained'],
  ...['/backlogs', '/amqp/queues', '/kafka/topics', '/kafka/groups'],
]

interface Log {
  readonly log: number
  readonly topic?: string
  readonly storage: string
  readonly holdsQueues?: boolean
  readonly firstOffset: number
  readonly endOffset: number
}

const cpuSecondsOf = (server: ServerProcess): number => processorUs(server) / 1e6
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)
const quantile = (values: readonly number[], share: number): number =>
  values.toSorted((a, b) => a - b)[Math.floor((values.length - 1) * share)] as number

async function msOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return performance.now() - startMs
}

export class AgedNode {
  readonly figures = new Map<string, number>()
  readonly #scope: TestScope
  readonly #source: string
  readonly #directory: string
  readonly #garbage: GarbageCollection
  #listeners!: Listeners
  #server!: ServerProcess

  constructor(scope: TestScope, source: string) {
    this.#scope = scope
    this.#source = source
    this.#directory = temporaryDirectory(scope)
    this.#garbage = new GarbageCollection(scope)
    cpSync(source, this.#directory, { recursive: true })
  }

  /** Takes the median of `count` starts, because the first fills the code cache, and every fourth begins a RocksDB compaction. */
  async start(count: number): Promise<void> {
    const costs = [await this.#start()]
    while (costs.length < count) {
      await this.#untilQuiet()
      assert.equal(await this.#server.stop(), 0)
      costs.push(await this.#start())
    }
    await this.#untilQuiet()
    this.figures.set('disk, MiB', bytesBelow(this.#directory) / MIB)
    this.figures.set('of which RocksDB, MiB', bytesBelow(`${this.#directory}/kv`) / MIB)
    this.figures.set('start after a clean stop, CPU s', quantile(costs, 0.5))
  }

  async idle(seconds: number): Promise<void> {
    await sleep(10_000)
    this.figures.set('idle, % of a core', (100 * (await this.#cpuSeconds(() => sleep(seconds * 1000)))) / seconds)
    const { rss, heapUsed, external } = await this.#garbage.collect(this.#server)
    this.figures.set('idle, MiB resident', rss / MIB)
    this.figures.set('idle, MiB of heap and buffers', (heapUsed + external) / MIB)
  }

  /** Nodes that run this together meet the same speed of the machine. */
  async publish(): Promise<void> {
    const client = await LoadClient.connect(this.#server.port, 'bench', { clean: true })
    const waits: number[] = []
    const send = async (seconds: number): Promise<void> => {
      const startMs = performance.now()
      for (let at = 0; at < seconds * DEVICES; at++) {
        const aheadMs = startMs + (at * 1000) / DEVICES - performance.now()
        if (aheadMs > 0) await sleep(aheadMs)
        waits.push(await msOf(() => client.publish([{ topic: `fleet/${at % DEVICES}/state`, payload: randomBytes(PAYLOAD_BYTES) }])))
      }
    }
    await send(PUBLISH_SECONDS.warmUp)
    waits.length = 0
    this.figures.set('publish, CPU µs', (1e6 * (await this.#cpuSeconds(() => send(PUBLISH_SECONDS.measured)))) / waits.length)
    this.figures.set('publish, median ms', quantile(waits, 0.5))
    this.figures.set('publish, p99 ms', quantile(waits, 0.99))
    client.destroy()
  }

  async startAfterKill(): Promise<void> {
    await this.#server.kill()
    this.figures.set('start after a kill, CPU s', await this.#start())
  }

  async resume(): Promise<void> {
    const resume = async (device: number): Promise<void> => {
      const client = await LoadClient.connect(this.#server.port, `device-${device}`, { clean: false })
      await client.untilReceived(COMMANDS)
      client.destroy()
    }
    const waits: number[] = []
    for (let device = 0; device < RESUMED; device++) waits.push(await msOf(() => resume(device)))
    this.figures.set('resume a session, median ms', quantile(waits, 0.5))
  }

  async list(): Promise<void> {
    await this.#get('/me')
    const waits: number[] = []
    for (const path of LISTS) waits.push(await msOf(() => this.#get(path)))
    this.figures.set(`the console's ${LISTS.length} lists, ms in all`, sum(waits))
  }

  async backUp(): Promise<void> {
    const { token } = (await adminCall<{ token: string }>(this.#server, 'POST', '/login', LOGIN)).body
    await this.#measureJob('backup', async () => {
      const response = await fetch(`http://127.0.0.1:${this.#server.httpPort}/api/v1/backup`, {
        headers: { authorization: `Bearer ${token}` },
      })
      assert.equal(response.status, 200)
      await response.body?.pipeTo(new WritableStream())
    })
  }

  async expireOlderHalf(): Promise<void> {
    const { middleMs } = JSON.parse(readFileSync(`${this.#source}/${HISTORY_FILE}`, 'utf8')) as History
    const stripes = async (): Promise<readonly Log[]> =>
      (await this.#logs()).filter(({ storage, topic, holdsQueues }) => storage === 'segment' && topic === undefined && !holdsQueues)
    const before = await stripes()
    await this.#measureJob('retention of the older half', async () => {
      await this.#server.reload(`[engine.retention]\nmax_age = "${Math.round((Date.now() - middleMs) / 1000)}s"\ncheck_interval = "1s"\n`)
      await until(async () => (await stripes()).every(({ firstOffset }, at) => firstOffset > (before[at]?.firstOffset ?? 0)), WAIT)
      await this.#untilQuiet()
    })
    await this.#server.reload('')
  }

  async deleteLog(): Promise<void> {
    const { log } = (await this.#logs()).find(({ topic }) => topic === KAFKA_TOPIC) ?? assert.fail()
    const kafka = await WireClient.connect(this.#scope, this.#listeners.kafka)
    await this.#measureJob('delete the partition', async () => {
      assert.equal((await kafka.call(DELETE_TOPICS, { names: [KAFKA_TOPIC] }, 5)).topics[0]?.error, 0)
      await until(() => !existsSync(`${this.#directory}/logs/${log}`), WAIT)
      await this.#untilQuiet()
    })
  }

  /** A second copy of the directory becomes a cluster, which an empty engine joins. */
  async addReplica(): Promise<void> {
    await this.#server.kill()
    const settingsOf = (node: number): readonly string[] => [node === 1 ? 'roles=meta,broker,engine' : 'roles=engine']
    const cluster = await MetaCluster.plan(this.#scope, { nodes: 1, settingsOf })
    cpSync(this.#source, cluster.directoryOf(1), { recursive: true })
    await (await cluster.spawn(1)).untilReady(WAIT)
    const nodes = [cluster.process(1), await cluster.spawnJoiner(2, 1)]
    await nodes[1]?.untilWritten('waiting to be made a member')
    const logs = (await cluster.status(1)).filter(({ votesMax }) => votesMax > 0)
    assert.ok(logs.length > 0)
    const before = sum(nodes.map(cpuSecondsOf))
    const ms = await msOf(async () => {
      await cluster.mustCtl('add', '2', cluster.addressOf(2), '--timeout', '1h')
      await until(async () => {
        const applied = new Map((await cluster.status(2)).map(({ group, applied }) => [group, applied]))
        return logs.every(({ group, commit }) => (applied.get(group) ?? -1) >= commit)
      }, WAIT)
    })
    this.figures.set('add a replica, s', ms / 1000)
    this.figures.set('add a replica, CPU s of both nodes', sum(nodes.map(cpuSecondsOf)) - before)
    this.figures.set('add a replica, its MiB', bytesBelow(cluster.directoryOf(2)) / MIB)
    for (const node of nodes) await node.kill()
  }

  /** Resolves with the CPU seconds until the node is ready. */
  async #start(): Promise<number> {
    this.#listeners = await chooseListeners()
    const settings = [...listenerSettings(this.#listeners), ADMIN_PASSWORD_SETTING]
    const { environment } = this.#garbage
    this.#server = await ServerProcess.spawn({ directory: this.#directory, config: '', settings, environment, context: this.#scope })
    await this.#server.untilReady(WAIT)
    return cpuSecondsOf(this.#server)
  }

  async #get<Body>(path: string): Promise<Body> {
    const { status, body } = await adminCall<Body>(this.#server, 'GET', path)
    assert.equal(status, 200, `${path}: ${JSON.stringify(body)}`)
    return body
  }

  async #logs(): Promise<readonly Log[]> {
    return (await this.#get<{ data: readonly Log[] }>('/logs')).data
  }

  async #cpuSeconds(work: () => Promise<unknown>): Promise<number> {
    const before = cpuSecondsOf(this.#server)
    await work()
    return cpuSecondsOf(this.#server) - before
  }

  /** Background work has no other sign of its end. */
  async #untilQuiet(): Promise<void> {
    await until(async () => (await this.#cpuSeconds(() => sleep(2_000))) < 0.15, WAIT)
  }

  /** Another client publishes four times a second meanwhile. */
  async #measureJob(name: string, work: () => Promise<void>): Promise<void> {
    const client = await LoadClient.connect(this.#server.port, 'bystander', { clean: true })
    let longestMs = 0
    let isDone = false
    const publishing = (async () => {
      for (; !isDone; await sleep(250))
        longestMs = Math.max(longestMs, await msOf(() => client.publish([{ topic: 'bystander', payload: Buffer.of(0) }])))
    })()
    this.figures.set(`${name}, CPU s`, await this.#cpuSeconds(work))
    isDone = true
    await publishing
    client.destroy()
    this.figures.set(`${name}, longest publish in ms`, longestMs)
  }
}

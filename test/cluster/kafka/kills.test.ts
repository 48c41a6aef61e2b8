// SPDX-License-Identifier: Apache-2.0
// Three nodes, each killed in turn, under an idempotent producer and a consumer group with the settings that librdkafka comes with.
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { TestLife } from '../server-process.ts'
import { startKafkaCluster } from './kafka-nodes.ts'

const PYTHON = '/usr/bin/python3'
const SCRIPT = fileURLToPath(new URL('../../../../test/cluster/kafka/steady-clients.py', import.meta.url))
const PARTITIONS = [0, 1, 2, 3, 4, 5]

const withoutClients = spawnSync(PYTHON, ['-c', 'import confluent_kafka']).status !== 0 && 'python3-confluent-kafka is not installed'

/** A line of `steady-clients.py`. */
interface Line {
  readonly kind: 'sent' | 'acknowledged' | 'consumed' | 'stored' | 'assigned' | 'led' | 'failed' | 'done'
  readonly atMs: number
  readonly partition: number
  readonly offset: number
  readonly number: number
  readonly count?: number
  readonly leaders?: readonly number[]
  readonly text?: string
}

class SteadyClients {
  readonly #lines: Line[] = []
  readonly #changes = new EventEmitter()
  readonly #child
  #failure: string | undefined

  constructor(context: TestLife, bootstrap: string) {
    this.#child = spawn(PYTHON, [SCRIPT, bootstrap, 'steady', String(PARTITIONS.length)], { stdio: ['pipe', 'pipe', 'inherit'] })
    context.after(() => void this.#child.kill('SIGKILL'))
    createInterface(this.#child.stdout).on('line', (text) => {
      const line: Line = JSON.parse(text)
      this.#lines.push(line)
      if (line.kind === 'failed') this.#failure = line.text
      if (line.kind !== 'sent') this.#changes.emit('changed')
    })
    this.#child.on('close', (code) => {
      this.#failure ??= `the clients have ended with ${code}`
      this.#changes.emit('changed')
    })
  }

  lines(kind: Line['kind'], partition?: number): readonly Line[] {
    return this.#lines.filter((line) => line.kind === kind && (partition === undefined || line.partition === partition))
  }

  async until(isSo: (line: Line) => boolean): Promise<Line> {
    for (let at = 0; ; await once(this.#changes, 'changed')) {
      for (; at < this.#lines.length; at++) if (isSo(this.#lines[at] as Line)) return this.#lines[at] as Line
      assert.equal(this.#failure, undefined)
    }
  }

  /** Resolves when each partition has taken a message that is sent after the call, and the group has got it. */
  async goOn(): Promise<void> {
    const last = (this.lines('sent').at(-1)?.number ?? 0) + 2 * PARTITIONS.length
    for (const kind of ['acknowledged', 'consumed'])
      for (const partition of PARTITIONS)
        await this.until((line) => line.kind === kind && line.partition === partition && line.number > last)
  }

  async finish(): Promise<void> {
    this.#child.stdin.end()
    await this.until(({ kind }) => kind === 'done')
  }

  /** In which one of the partitions saw nothing of this kind. */
  longestPauseMs(kind: Line['kind']): number {
    const pauses = PARTITIONS.flatMap((partition) =>
      this.lines(kind, partition).map(({ atMs }, at, all) => atMs - (all[at - 1]?.atMs ?? atMs)),
    )
    return pauses.reduce((longest, ms) => Math.max(longest, ms), 0)
  }
}

test('while each node is killed in turn nothing acknowledged is lost, nothing is stored twice, and the order is kept', {
  skip: withoutClients,
}, async (context) => {
  const { cluster, bootstrap } = await startKafkaCluster(context)
  const clients = new SteadyClients(context, bootstrap)
  const { leaders } = await clients.until(({ kind }) => kind === 'led')
  assert.ok(new Set(leaders).size > 1, `the partitions are led by different nodes: ${leaders}`)
  await clients.until(({ kind, count }) => kind === 'assigned' && count === PARTITIONS.length / 2)
  await clients.goOn()
  for (const node of cluster.nodes) {
    await cluster.process(node).kill()
    await clients.goOn()
    await (await cluster.spawn(node)).untilReady()
    await clients.goOn()
  }
  await clients.finish()
  assert.deepEqual(clients.lines('failed'), [])
  for (const partition of PARTITIONS) {
    const placed = (kind: Line['kind']): readonly string[] =>
      clients.lines(kind, partition).map(({ offset, number }) => `${offset}: ${number}`)
    const wanted = clients.lines('sent', partition).map(({ number }, offset) => `${offset}: ${number}`)
    assert.deepEqual(placed('stored'), wanted, `partition ${partition} has each message once, in the order of sending`)
    assert.deepEqual(placed('acknowledged'), wanted, `the producer was told the true offsets of partition ${partition}`)
    assert.deepEqual(new Set(placed('consumed')), new Set(wanted), `the group has got all of partition ${partition}`)
  }
  const again = clients.lines('consumed').length - clients.lines('stored').length
  const pauses = `producer ${clients.longestPauseMs('acknowledged')} ms, group ${clients.longestPauseMs('consumed')} ms`
  context.diagnostic(`longest pauses: ${pauses}; ${again} of ${clients.lines('stored').length} messages were consumed again`)
})

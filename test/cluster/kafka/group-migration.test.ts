// SPDX-License-Identifier: Apache-2.0
// A rolling switch of librdkafka consumers to group.protocol=consumer and back, while they copy a topic in transactions.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'
import kafkajs from 'kafkajs'
import { LIST_GROUPS } from '../../../src/protocol/kafka/group/message/admin-messages.ts'
import { FIND_COORDINATOR } from '../../../src/protocol/kafka/group/message/member-messages.ts'
import { eventually, until } from '../eventually.ts'
import type { TestScope } from '../server-process.ts'
import { startKafkaCluster } from './kafka-nodes.ts'
import { runKcat } from './kcat.ts'
import { RECENT_PYTHON, WITHOUT_RECENT_PYTHON } from './recent-librdkafka.ts'
import { WireClient } from './wire-client.ts'

const OPTIONS = { timeout: 600_000, skip: WITHOUT_RECENT_PYTHON }
const PROGRAM = fileURLToPath(new URL('../../../../test/cluster/kafka/migrating-member.py', import.meta.url))
const PARTITIONS = [0, 1, 2, 3, 4, 5]
const NAMES = ['a', 'b', 'c']

interface Change {
  readonly atMicros: number
  readonly name: string
  readonly event: string
  readonly partition: number
}

function startMember(scope: TestScope, bootstrap: string, name: string, words: readonly string[], changes: Change[]) {
  const child = spawn(RECENT_PYTHON ?? '', [PROGRAM, bootstrap, name, ...words], { stdio: ['pipe', 'pipe', 'inherit'] })
  const closed = once(child, 'close')
  const owned = new Set<number>()
  scope.after(() => void child.kill('SIGKILL'))
  createInterface(child.stdout).on('line', (line) => {
    const [atMicros, event = '', partition] = line.split(' ')
    changes.push({ atMicros: Number(atMicros), name, event, partition: Number(partition) })
    if (event === 'own') owned.add(Number(partition))
    else owned.delete(Number(partition))
  })
  const stop = async (): Promise<void> => {
    child.stdin.end()
    assert.deepEqual(await closed, [0, null])
  }
  return { owned, stop }
}

function checkExclusive(changes: readonly Change[]): void {
  const owners = new Map<number, string>()
  for (const { name, event, partition } of changes.toSorted((one, other) => one.atMicros - other.atMicros)) {
    assert.notEqual(event, 'lost', `${name} has lost partition ${partition}`)
    assert.equal(owners.get(partition), event === 'own' ? undefined : name, `${name}: ${event} ${partition}`)
    if (event === 'own') owners.set(partition, name)
    else owners.delete(partition)
  }
}

for (const [assignor, membership] of [
  ['range', 'static'],
  ['cooperative-sticky', 'dynamic'],
] as const) {
  it(`${membership} members with the ${assignor} assignor switch protocols one by one, across a failover`, OPTIONS, async (t) => {
    const { cluster, bootstrap, kafkaPortOf } = await startKafkaCluster(t, { settings: ['kafka.consumer_heartbeat_interval=200ms'] })
    const admin = new kafkajs.Kafka({ brokers: bootstrap.split(','), logLevel: kafkajs.logLevel.NOTHING, retry: { retries: 20 } }).admin()
    t.after(() => admin.disconnect())
    await until(async () => (await admin.describeCluster()).brokers.length === 3)
    await admin.createTopics({ topics: [{ topic: 'orders', numPartitions: PARTITIONS.length }, { topic: 'invoices' }] })
    await admin.disconnect()

    const changes: Change[] = []
    const sent: string[] = []
    const start = (name: string, kind: string) => startMember(t, bootstrap, name, [kind, membership], changes)
    const members = new Map(NAMES.map((name) => [name, start(name, assignor)]))
    let liveNode = 1
    const coordinator = async (): Promise<number> =>
      (await (await WireClient.connect(t, kafkaPortOf(liveNode))).call(FIND_COORDINATOR, { key: 'billing' }, 3)).nodeId
    const settle = async (type: string): Promise<void> => {
      await eventually(
        () =>
          assert.deepEqual(
            Array.from(members.values(), ({ owned }) => owned.size),
            [2, 2, 2],
          ),
        { timeoutMs: 120_000 },
      )
      const wire = await WireClient.connect(t, kafkaPortOf(await coordinator()))
      await until(async () => (await wire.call(LIST_GROUPS, { states: ['Stable'], types: [type] })).groups.length === 1)
    }
    const restart = async (name: string, kind: string): Promise<void> => {
      const values = Array.from({ length: 30 }, (_, at) => String(sent.length + at))
      sent.push(...values)
      await runKcat(bootstrap, '-P -t orders -K : -X enable.idempotence=true', values.map((value) => `${value}:${value}\n`).join(''))
      await members.get(name)?.stop()
      members.set(name, start(name, kind))
    }

    await settle('classic')
    for (const name of NAMES) {
      await restart(name, 'consumer')
      if (name === 'b') {
        const victim = await coordinator()
        liveNode = (victim % 3) + 1
        await cluster.process(victim).kill()
        await until(async () => ![victim, -1].includes(await coordinator()))
      }
      await settle('consumer')
    }
    for (const name of NAMES) {
      await restart(name, assignor)
      await settle(name === 'c' ? 'classic' : 'consumer')
    }
    await eventually(async () => {
      const copied = await runKcat(bootstrap, '-C -t invoices -e -q -X isolation.level=read_committed')
      assert.deepEqual(copied.sort(), sent.sort())
    })
    await Promise.all(Array.from(members.values(), ({ stop }) => stop()))
    checkExclusive(changes)
  })
}

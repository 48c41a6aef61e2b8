// SPDX-License-Identifier: Apache-2.0
// A log whose only copy had a corrupt message can still be backed up and moved.
import assert from 'node:assert/strict'
import { closeSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { startKafkaCluster, startKafkaNode } from '../kafka/kafka-nodes.ts'
import { runKcat } from '../kafka/kcat.ts'
import { done } from '../operator-command.ts'
import { readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const CONFIG = `admin.password = "${PASSWORD}"
engine = { stripes = 1, retention = { check_interval = "1s" } }
topic = [{ filter = "load/#", replicas = 1, copies = 1 }, { filter = "orders", replicas = 1, copies = 1 }]
`
const COUNT = 200
const CORRUPT = 190
const SLOW = { timeoutMs: 120_000 }
const NUMBERS = Array.from({ length: COUNT }, (_, at) => at)
/** Large enough for the partition to leave the write-ahead log. */
const payloadOf = (protocol: string, number: number): string => `${protocol}-${number};`.padEnd(100_000, 'x')

interface LogRow {
  readonly node: number
  readonly log: number
  readonly endOffset: number
}

/** Overwrites one byte of `text` in the node's segment files. */
function corrupt(directory: string, text: string): boolean {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).some((name) => {
    const at = /^(?!wal\/|state\/).*\.log$/.test(name) ? readFileSync(`${directory}/${name}`).indexOf(text) : -1
    if (at < 0) return false
    const file = openSync(`${directory}/${name}`, 'r+')
    writeSync(file, '!', at)
    closeSync(file)
    return true
  })
}

async function run(...words: readonly string[]): Promise<void> {
  const command = await ServerProcess.run([...words, '--set', `admin.password=${PASSWORD}`])
  assert.equal(await command.exited, 0, command.stderr)
}

async function assertOthersRemain(port: number, bootstrap: string): Promise<void> {
  const others = NUMBERS.filter((number) => number !== CORRUPT)
  const brief = (line: string): string => line.replace(/x+$/, ({ length }) => String(length))
  const received = await readAll(port, 'reader', (all) => all.length >= others.length)
  assert.deepEqual(
    received.map(({ topic, payload }) => brief(`${topic} ${payload}`)),
    others.map((number) => brief(`load/${number % 3} ${payloadOf('mqtt', number)}`)),
  )
  assert.deepEqual(
    (await runKcat(bootstrap, '-C -t orders -p 0 -e -f %o,%s\\n')).map(brief),
    others.map((number) => brief(`${number},${payloadOf('kafka', number)}`)),
  )
}

test('after remove-damaged --relocate, a backup and a drain keep every other message', { timeout: 600_000 }, async (context) => {
  const { cluster, bootstrap } = await startKafkaCluster(context, { config: CONFIG })
  const ctl = (...words: readonly string[]): Promise<void> => run('ctl', ...words, '--set', `http_port=${cluster.process(1).httpPort}`)
  await done(cluster.ctl('wait'))
  await subscribeAndLeave(cluster.process(1).port, 'reader', 1)
  const { client } = await RawClient.connectPatiently(cluster.process(1).port, 'writer', { clean: true })
  for (const number of NUMBERS) {
    const message = { topic: `load/${number % 3}`, payload: payloadOf('mqtt', number) }
    client.send({ cmd: 'publish', ...message, qos: 1, dup: false, retain: false, messageId: 1 })
    await client.next('puback')
  }
  await client.disconnect()
  const lines = NUMBERS.map((number) => payloadOf('kafka', number)).join('\n')
  await runKcat(bootstrap, '-P -t orders -p 0 -X batch.num.messages=1 -X max.in.flight=1', lines)

  for (const protocol of ['mqtt', 'kafka'])
    await until(() => cluster.nodes.some((node) => corrupt(cluster.directoryOf(node), `${protocol}-${CORRUPT};`)), SLOW)
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  const logs = ((await api.ask('GET', '/logs')) as { data: LogRow[] }).data.filter(({ endOffset }) => endOffset === COUNT)
  assert.equal(logs.length, 2)
  for (const { log, node } of logs)
    await ctl('message-logs', 'remove-damaged', `${log}`, `${CORRUPT}`, `${CORRUPT + 1}`, '--node', `${node}`, '--relocate')
  const hosts = new Set(logs.map(({ node }) => node))
  for (const host of hosts) {
    await cluster.process(host).kill()
    await (await cluster.spawn(host)).untilReady()
  }

  const [file, directory] = [`${temporaryDirectory(context)}/backup`, temporaryDirectory(context)]
  await eventually(() => ctl('backup', file), SLOW)
  await run('restore', file, '--set', `data_path=${directory}`)
  const restored = await startKafkaNode(context, { directory })
  await assertOthersRemain(restored.process.port, restored.bootstrap)

  for (const host of hosts) {
    await done(cluster.ctl('drain', String(host), '--timeout', '120s'))
    await done(cluster.ctl('drain', String(host), '--undo'))
  }
  await assertOthersRemain(cluster.process(1).port, bootstrap)
})

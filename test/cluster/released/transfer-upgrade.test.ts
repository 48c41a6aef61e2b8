// SPDX-License-Identifier: Apache-2.0
// `ctl messages export` and `import` on the data of release 0.3.0, also after a restore.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { finished } from '../../unit/roles/robustmq-process.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { amqpChannel, kafkaProducer, portSettings, protocolPorts } from '../operation/protocol-clients.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { RELEASE_0_3_0 } from './commits.ts'
import { buildReleased } from './program.ts'

/** The first is binary, and larger than what browsing shows of a payload. */
const PAYLOADS = [Buffer.alloc(100_000, 0xff), ...Array.from({ length: 30 }, (_, n) => Buffer.from(`${n}`))]
const TOPICS = ['plant/line1', 'orders']
const QUEUE = '--queue=jobs'

type Line = Readonly<Record<string, unknown>>

const payloadOf = ({ payload, payloadEncoding }: Line): Buffer =>
  Buffer.from(String(payload), payloadEncoding === 'base64' ? 'base64' : 'utf8')
const contentOf = ({ storedAt: _, offset: __, ...content }: Line): Line => content

test('messages of 0.3.0 are exported and imported, and a restore keeps them', async (context) => {
  const [directory, files, ports] = [temporaryDirectory(context), temporaryDirectory(context), await protocolPorts()]
  const options = { context, directory, settings: [`admin.password=${PASSWORD}`, ...portSettings(ports)] }
  let node = await ServerProcess.start({ ...options, executable: buildReleased(RELEASE_0_3_0).executable })
  const api = await ConnectorApi.login(node.httpPort)
  const token = `tests:${await api.createKey('tests', 'admin')}`
  await api.ask('POST', '/kafka/topics', { name: 'orders', partitions: 1 })
  const mqtt = await connectAsync(`mqtt://127.0.0.1:${node.port}`, { protocolVersion: 5 })
  const [producer, channel] = [await kafkaProducer(context, ports, 'writer'), await amqpChannel(context, ports, 'writer')]
  await channel.assertQueue('jobs')
  for (const payload of PAYLOADS) {
    await mqtt.publishAsync('plant/line1', payload, { qos: 1, properties: { userProperties: { site: 'north' } } })
    channel.sendToQueue('jobs', payload, { persistent: true, headers: { site: 'north' } })
  }
  await producer.send({ topic: 'orders', messages: PAYLOADS.map((value) => ({ key: 'k', value, headers: { site: 'north' } })) })
  await Promise.all([channel.waitForConfirms(), mqtt.endAsync(), producer.disconnect()])
  assert.equal(await node.stop(), 0)

  const ctl = (...words: string[]) =>
    finished(['ctl', ...words], { ROBUSTMQ_URL: `http://127.0.0.1:${node.httpPort}`, ROBUSTMQ_TOKEN: token }, files)
  const succeeds = async (...words: string[]): Promise<void> => {
    const { code, stderr } = await ctl(...words)
    assert.equal(code, 0, stderr)
  }
  let fileCount = 0
  const exported = async (source: string) => {
    const file = join(files, `${fileCount++}.ndjson`)
    await succeeds('messages', 'export', source, '--file', file)
    return {
      file,
      lines: readFileSync(file, 'utf8')
        .trim()
        .split('\n')
        .map((line): Line => JSON.parse(line)),
    }
  }
  const beforeBackup = new Map<string, readonly Line[]>()
  const roundTrip = async (source: string): Promise<void> => {
    const { file, lines } = await exported(source)
    assert.deepEqual(lines.map(payloadOf), PAYLOADS, source)
    for (const line of lines) assert.match(JSON.stringify(line['properties'] ?? line['headers']), /"site".*"north"/)
    await succeeds('messages', 'import', file)
    const { lines: twice } = await exported(source)
    assert.deepEqual(twice.map(contentOf), [...lines, ...lines].map(contentOf), source)
    beforeBackup.set(source, twice)
  }

  node = await ServerProcess.start(options)
  for (const source of [...TOPICS, QUEUE]) await roundTrip(source)

  const [backup, restored] = [join(files, 'node.backup'), temporaryDirectory(context)]
  await succeeds('backup', backup)
  assert.equal(await node.stop(), 0)
  const restore = await ServerProcess.run(['restore', backup, '--set', `data_path=${restored}`])
  assert.equal(await restore.exited, 0, restore.stderr)
  node = await ServerProcess.start({ ...options, directory: restored })
  for (const [source, lines] of beforeBackup) assert.deepEqual((await exported(source)).lines, lines, source)
})

// SPDX-License-Identifier: Apache-2.0
// What `ctl`, the metrics and the console say about the disk space of indexes, and about how long messages live.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PASSWORD } from '../connector-api.ts'
import { launchChromium, logIn, openPage, screenshot } from '../console-browser.ts'
import { eventually } from '../eventually.ts'
import { metric } from '../process-figures.ts'
import { Publisher } from '../publisher.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const SETTINGS = [`admin.password=${PASSWORD}`, 'engine.stripes=1', 'engine.retention.max_bytes=64MiB']
const CONFIG = '[[topic]]\nfilter = "brief"\nmax_age = "10s"\n'
const MESSAGES = 5000

test('usage includes the index, and explain says that the size limit decides', async (context) => {
  const start = (directory: string) => ServerProcess.start({ directory, settings: SETTINGS, config: CONFIG, context })
  const directory = temporaryDirectory(context)
  const first = await start(directory)
  const publisher = new Publisher('p', { qos: 1, payloadBytes: 100, topicOf: (sequence) => `load/${sequence % 1000}` })
  await publisher.connect(first.port)
  await publisher.untilAcknowledged(MESSAGES)
  publisher.destroy()
  await first.stop()
  // A start turns RocksDB's own log into a table.
  const node = await start(directory)
  const ctl = async (...words: readonly string[]): Promise<string> => {
    const command = await ServerProcess.run(['ctl', '--set', `http_port=${node.httpPort}`, '--set', `admin.password=${PASSWORD}`, ...words])
    assert.equal(await command.exited, 0, command.stderr)
    return command.stdout
  }

  const logs = JSON.parse(await ctl('message-logs', '-o', 'json')) as { storage: string; indexBytes: number; indexFileBytes: number }[]
  const { indexBytes = 0, indexFileBytes = 0 } = logs.find(({ storage }) => storage === 'segment') ?? {}
  assert.ok(indexFileBytes > 0 && indexBytes - indexFileBytes > 8 * MESSAGES, JSON.stringify(logs))
  assert.match(await ctl('nodes', 'resources'), /INDEXES\n.* [1-9][\d.]* ?KiB\n/)
  await eventually(async () => assert.ok((await metric(node, 'robustmq_engine_index_bytes{storage="segment"}')) > 8 * MESSAGES))

  assert.match(await ctl('topics', 'explain', 'quiet'), /the limit 'size of the shared logs' will delete consumed messages after about \d+/)
  assert.doesNotMatch(await ctl('topics', 'explain', 'brief'), /messages after/)

  const browser = await launchChromium()
  const page = await openPage(context, browser, `http://127.0.0.1:${node.httpPort}/#/topics/load%2F1?show=retention`)
  context.after(() => browser.close())
  await logIn(page, PASSWORD)
  await page.getByText('the limit “size of the shared logs” will delete consumed messages after about').waitFor()
  await screenshot(page, 'topic-lifetime')
})

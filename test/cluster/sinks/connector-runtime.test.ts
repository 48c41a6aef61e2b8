// SPDX-License-Identifier: Apache-2.0
// Connectors on a real node: settings that cannot work, and record ids across restores.
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { fetchWithNames } from '../process-figures.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const settings = [`admin.password=${PASSWORD}`]

async function run(...words: readonly string[]): Promise<void> {
  const command = await ServerProcess.run(words)
  assert.equal(await command.exited, 0, command.stderr)
}

test('a setting that cannot work is refused by the API, and raises an alarm in the configuration file', async (context) => {
  const config = '[[connector]]\nname = "old"\ntype = "file"\nfile = "old"\nfilter = ["a", "$SYS/events/#"]\n'
  const node = await ServerProcess.start({ context, settings, config, directory: temporaryDirectory(context) })
  const api = await ConnectorApi.login(node.httpPort)
  for (const filter of ['$SYS/#', '$SYS/events/client_connected', '$share/group/a', ['a', '$delayed/5/a']])
    await assert.rejects(api.set('new', { type: 'file', file: 'new', filter }), /400.*filter: \$/)
  const url = `http://127.0.0.1:${node.httpPort}/`
  await assert.rejects(api.set('new', { type: 'http', url, filter: 'a', batch_time: '5s' }), /400.*batch_time: has no effect/)
  await eventually(async () =>
    assert.match((await fetchWithNames(node, '/health/ready')).text, /alarms: connector 'old' has a setting.*\$SYS/),
  )
  await api.ask('POST', '/publish', { topic: 'a', payload: 'x', qos: 1 })
  await api.until('old', ({ written }) => written === 1)
})

test("a broker-only node reads secrets from its data directory, and keeps its connectors' files across a restart", async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine'] }, { settings })
  const directory = cluster.directoryOf('broker')
  for (const [folder, name] of [
    ['secrets', 'name'],
    ['broker/export', 'earlier'],
  ]) {
    mkdirSync(`${directory}/${folder}`, { recursive: true })
    writeFileSync(`${directory}/${folder}/${name}`, 'copy')
  }
  for (const [at, payload] of ['first', 'second'].entries()) {
    const broker = await cluster.spawnBroker('broker', { settings })
    await broker.untilReady()
    const api = await ConnectorApi.login(broker.httpPort)
    await api.set('copy', { type: 'file', file: '${file:name}', filter: 'a', batch_time: '10ms' })
    await api.ask('POST', '/publish', { topic: 'a', payload, qos: 1 })
    await api.until('copy', ({ written }) => written === at + 1)
    await broker.stop()
  }
  const lines = readFileSync(`${directory}/export/copy`, 'utf8').trim().split('\n')
  assert.deepEqual(
    lines.map((line) => JSON.parse(line).payload),
    ['first', 'second'],
  )
  assert.equal(readFileSync(`${directory}/broker/export/earlier`, 'utf8'), 'copy')
})

test('records keep their ids through two restores, and new records never get the ids of lost ones', async (context) => {
  const backups = temporaryDirectory(context)
  const ids = new Map<string, string>()
  for (const generation of [0, 1, 2]) {
    const directory = temporaryDirectory(context)
    if (generation > 0) await run('restore', `${backups}/${generation - 1}`, '--set', `data_path=${directory}`)
    const node = await ServerProcess.start({ context, settings, directory })
    const api = await ConnectorApi.login(node.httpPort)
    const name = `copy${generation}`
    await api.set(name, { type: 'file', file: name, filter: 'a', start: 'earliest', batch_time: '10ms' })
    await api.ask('POST', '/publish', { topic: 'a', payload: `kept ${generation}`, qos: 1 })
    await api.until(name, ({ written }) => written === generation + 1)
    await run('ctl', 'backup', `${backups}/${generation}`, '--set', `data_path=${directory}`, '--set', `http_port=${node.httpPort}`)
    await api.ask('POST', '/publish', { topic: 'a', payload: `lost ${generation}`, qos: 1 })
    await api.until(name, ({ written }) => written === generation + 2)
    await node.kill()
    for (const line of readFileSync(`${directory}/export/${name}`, 'utf8').trim().split('\n')) {
      const { id, payload } = JSON.parse(line) as { id: string; payload: string }
      assert.equal(id, ids.get(payload) ?? id, payload)
      ids.set(payload, id)
    }
  }
  assert.equal(new Set(ids.values()).size, 6)
})

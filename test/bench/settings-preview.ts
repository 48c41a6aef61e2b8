// SPDX-License-Identifier: Apache-2.0
// What a change of topic settings costs: its duration, the node's CPU time, and the slowest QoS 1 acknowledgement meanwhile.
//
//   node dist/test/bench/settings-preview.js [TOPICS = 1000000] [ROWS = 1000]
import { setTimeout as sleep } from 'node:timers/promises'
import type { Effect } from '#contract/change/effect'
import { ConnectorApi, PASSWORD } from '../cluster/connector-api.ts'
import { processorUs } from '../cluster/process-figures.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../cluster/server-process.ts'
import { LoadClient, type LoadMessage } from './load-client.ts'

const PAYLOAD = Buffer.alloc(64, 'm')
const [topics = 1_000_000, rows = 1000] = process.argv.slice(2).map(Number)
const cleanups: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (cleanup) => void cleanups.unshift(cleanup) }

function* messages(): Generator<LoadMessage> {
  for (let index = 0; index < topics; index++) yield { topic: `site/${Math.floor(index / 100)}/${index % 100}`, payload: PAYLOAD }
}

try {
  const server = await ServerProcess.start({
    directory: temporaryDirectory(scope),
    settings: [`admin.password=${PASSWORD}`],
    context: scope,
  })
  const publisher = await LoadClient.connect(server.port, 'publisher', { clean: true })
  const api = await ConnectorApi.login(server.httpPort)
  const measure = async (what: string, path: string, settings: object): Promise<void> => {
    const [startedMs, startedUs] = [performance.now(), processorUs(server)]
    let [tookMs, slowestMs] = [0, 0]
    const reply = api.ask('PUT', `/topic-settings/${path}`, { settings }).finally(() => {
      tookMs = performance.now() - startedMs
    })
    while (tookMs === 0) {
      const sentMs = performance.now()
      await publisher.publish([{ topic: 'probe', payload: PAYLOAD }])
      slowestMs = Math.max(slowestMs, performance.now() - sentMs)
      await sleep(5)
    }
    const estimates = ((await reply) as { effects: Effect[] }).effects.map(({ estimate }) => estimate?.messages ?? 'none')
    const [took, cpu, slowest] = [tookMs, (processorUs(server) - startedUs) / 1000, slowestMs].map(Math.round)
    process.stdout.write(`${what}: ${took} ms, CPU ${cpu} ms, slowest acknowledgement ${slowest} ms, estimated messages: ${estimates}\n`)
  }
  await publisher.publish(messages())
  await sleep(2_000)
  for (const filter of ['site/#', 'site/+/7', 'site/77/#'])
    await measure(`preview of ${filter}`, 'all?dryRun=true', { filter, max_age: '1s' })
  const rowOf = (index: number) => ({ filter: `site/${index}/#`, max_age: '1d' })
  for (let index = 1; index < rows; index++) await api.ask('PUT', `/topic-settings/row-${index}`, { settings: rowOf(index) })
  await measure(`a change of one of ${rows} rows`, 'row-1', { ...rowOf(1), max_age: '2d' })
  await measure('a row that hides all others', 'all', { filter: 'site/#', max_age: '1h' })
} finally {
  for (const cleanup of cleanups) await cleanup()
}

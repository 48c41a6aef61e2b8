// SPDX-License-Identifier: Apache-2.0
// What the topic tree costs.
//
//   node dist/test/bench/topic-tree.js load [QOS = 0] [TOPICS = 10000] [SECONDS = 20]
//     CPU time per message with an open tree, relative to none. Two nodes relay the same messages to a subscriber in
//     lockstep, first both unwatched, which calibrates them against each other, and then with one of them polled as the console does.
//     Needs an idle machine: the sampling budget is per second, so it is a larger share of a starved node's CPU time.
//   node dist/test/bench/topic-tree.js pages [TOPICS = 1000000]
//     The time to read a page, with that many stored siblings and as many stored topics in branches.
import { ConnectorApi, PASSWORD } from '../cluster/connector-api.ts'
import { processorUs, residentKiB } from '../cluster/process-figures.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../cluster/server-process.ts'
import { LoadClient, type LoadMessage } from './load-client.ts'

const SLICE_MESSAGES = 10_000
const PAYLOAD = Buffer.alloc(64, 'm')
/** What the console requests in two seconds, with three open levels and a selected topic. */
const POLLS = ['limit=50', 'limit=50&prefix=site/', 'limit=50&prefix=site/0/', 'limit=1&prefix=site/0/0', 'limit=1&prefix=site/0/0']
const POLL_US = 2_000_000

const cleanups: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (cleanup) => void cleanups.unshift(cleanup) }
const print = (line: string): void => void process.stdout.write(`${line}\n`)
const branchTopic = (index: number): string => `site/${Math.floor(index / 100)}/${index % 100}`

function* messages(count: number, topicOf: (index: number) => string): Generator<LoadMessage> {
  for (let index = 0; index < count; index++) yield { topic: topicOf(index), payload: PAYLOAD }
}

async function startNode() {
  const server = await ServerProcess.start({
    directory: temporaryDirectory(scope),
    settings: [`admin.password=${PASSWORD}`],
    context: scope,
  })
  const publisher = await LoadClient.connect(server.port, 'publisher', { clean: true })
  return { server, publisher, api: await ConnectorApi.login(server.httpPort) }
}

async function startRelay(qos: 0 | 1, topics: number) {
  const { server, publisher, api } = await startNode()
  const subscriber = await LoadClient.connect(server.port, 'subscriber', { clean: true })
  await subscriber.subscribe('site/#', qos)
  const slices = Array.from({ length: Math.ceil(topics / SLICE_MESSAGES) }, (_, slice) => {
    const part = messages(SLICE_MESSAGES, (index) => branchTopic((slice * SLICE_MESSAGES + index) % topics))
    return Buffer.concat(Array.from(part, (message) => publisher.prepare(message, qos, 1)))
  })
  let sent = 0
  const relaySlice = async (): Promise<void> => {
    publisher.write(slices[sent++ % slices.length] as Buffer)
    await subscriber.untilReceived(sent * SLICE_MESSAGES)
    await publisher.until(() => publisher.acknowledged === qos * sent * SLICE_MESSAGES)
  }
  return { api, relaySlice, usedUs: () => processorUs(server) }
}

async function measureLoad(qos = 0, topics = 10_000, seconds = 20): Promise<void> {
  const start = () => startRelay(qos === 0 ? 0 : 1, topics)
  const [watched, reference] = await Promise.all([start(), start()])
  const run = async (durationSeconds: number, polls: readonly string[]) => {
    const [watchedUs, referenceUs] = [watched.usedUs(), reference.usedUs()]
    let count = 0
    for (let pollUs = 0, endMs = performance.now() + durationSeconds * 1000; performance.now() < endMs; count += SLICE_MESSAGES) {
      // Polls follow the node's CPU time, as they would on a node that is never idle.
      if (watched.usedUs() >= pollUs) {
        pollUs = watched.usedUs() + POLL_US
        for (const query of polls) await watched.api.ask('GET', `/topic-tree?${query}`)
      }
      await Promise.all([watched.relaySlice(), reference.relaySlice()])
    }
    const usedUs = reference.usedUs() - referenceUs
    return { ratio: (watched.usedUs() - watchedUs) / usedUs, messageUs: usedUs / count }
  }
  await run(seconds / 4, [])
  const closed = await run(seconds / 2, [])
  await run(seconds / 4, POLLS)
  const open = await run(seconds, POLLS)
  print(`QoS ${qos}, ${topics} topics, ${open.messageUs.toFixed(2)} us per message`)
  print(`CPU time ratio ${(open.ratio / closed.ratio).toFixed(3)} (open ${open.ratio.toFixed(3)}, closed ${closed.ratio.toFixed(3)})`)
}

async function measurePages(topics = 1_000_000): Promise<void> {
  const { server, publisher, api } = await startNode()
  await publisher.publish(messages(topics, branchTopic))
  await api.ask('GET', '/topic-tree?limit=1')
  await publisher.publish(messages(topics, (index) => `flat/device-${index}`))
  for (const prefix of ['', 'site/', 'site/7/', 'flat/', 'flat/device-77']) {
    const read = async (): Promise<string> => {
      const startedMs = performance.now()
      const { data } = (await api.ask('GET', `/topic-tree?limit=50&prefix=${prefix}`)) as { data: { last?: unknown }[] }
      return `${data.length} entries, ${data.filter(({ last }) => last).length} values in ${Math.round(performance.now() - startedMs)} ms`
    }
    print(`'${prefix}': ${await read()}; again ${await read()}`)
  }
  print(`resident memory ${Math.round(residentKiB(server).now / 1024)} MiB`)
}

const [mode, ...numbers] = process.argv.slice(2)
try {
  await (mode === 'pages' ? measurePages : measureLoad)(...numbers.map(Number))
} finally {
  for (const cleanup of cleanups) await cleanup()
}

// SPDX-License-Identifier: Apache-2.0
// Alarms: when they are raised and cleared, what raises them at a node of any role, and how the webhook is notified.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { it, type TestContext } from 'node:test'
import { Alarms } from '#base/alarms'
import { loadConfig } from '#base/config/load'
import type { Logger } from '#base/port/logger'
import { NodeHttp, PrometheusMetrics } from '#runtime'
import { AlarmWebhook, clockSkewCheck, HealthMonitor, openFilesCheck, replicationCheck, stallCheck } from '#server'
import { HandClock } from '../../hand-clock.ts'
import { NodeHub } from '../nodes/node-hub.ts'

function setUp() {
  const clock = new HandClock(1_000_000)
  const lines: string[] = []
  const logger: Logger = { log: (level, message) => void lines.push(`${level} ${message}`), scope: () => logger }
  const metrics = new PrometheusMetrics()
  return { clock, lines, logger, metrics, alarms: new Alarms(clock, logger, metrics) }
}

const names = ({ raised }: Alarms): readonly string[] => raised.map(({ name }) => name)

it('an alarm is raised or cleared once its state persists, is logged once, and is kept in the recent history', async () => {
  const { clock, lines, metrics, alarms } = setUp()
  const seen: string[] = []
  alarms.watch(({ name, clearedMs }) => seen.push(`${name} ${clearedMs === undefined ? 'raised' : 'cleared'}`))
  const tell = (problem: string | undefined, passMs: number): void => {
    alarms.report('replicas', problem)
    clock.pass(passMs)
  }
  tell('node 2 is away', 9_999)
  tell(undefined, 1)
  tell('node 2 is away', 10_000)
  assert.deepEqual(names(alarms), [], 'it was interrupted')
  tell('node 3 is away', 1)
  assert.deepEqual(names(alarms), ['replicas'])
  assert.match(await metrics.exposition(), /^robustmq_alarm\{alarm="replicas"\} 1$/m)
  tell('node 2 and 3 are away', 1)
  assert.equal(alarms.raised[0]?.message, 'node 2 and 3 are away')
  tell(undefined, 2_999)
  alarms.report('disk', 'full')
  tell(undefined, 1)
  assert.deepEqual(names(alarms), ['disk', 'replicas'])
  tell(undefined, 0)
  assert.deepEqual(names(alarms), ['disk'])
  assert.deepEqual([alarms.cleared.length, alarms.cleared[0]?.message], [1, 'node 2 and 3 are away'])
  assert.deepEqual(seen, ['replicas raised', 'disk raised', 'replicas cleared'])
  assert.deepEqual(lines, ['error node 3 is away', 'info over: node 2 and 3 are away'])
})

it('event-loop stalls, descriptor exhaustion and missing replicas raise alarms and warnings', async () => {
  const { clock, alarms } = setUp()
  let [used, absent]: [number, readonly number[]] = [899, []]
  const groups = () => [
    { kind: 'log' as const, leader: 1, absent },
    { kind: 'metadata' as const, leader: 2, absent: [] },
  ]
  const files = openFilesCheck(alarms, () => [{ used, max: 1000 }])
  const stalls = stallCheck(alarms)
  const watch = new HealthMonitor(clock, alarms, [stalls, files, replicationCheck(alarms, groups)])
  await watch.start()
  clock.pass(20_000)
  assert.deepEqual(watch.warnings(), [])
  used = 900
  absent = [3]
  stalls(3_500)
  clock.pass(11_000)
  assert.deepEqual([...names(alarms)].sort(), ['event_loop', 'open_files', 'replicas'])
  assert.ok(watch.warnings().some((text) => /^the event loop stalled for 3\.5 s/.test(text)))
  assert.ok(watch.warnings().some((text) => text.startsWith('node 3 is unreachable or lagging, leaving 1 log under-replicated:')))
  used = 851
  clock.pass(60_000)
  assert.deepEqual([...names(alarms)].sort(), ['open_files', 'replicas'], 'a few less are not enough')
  used = 849
  absent = []
  clock.pass(12_000)
  assert.deepEqual(watch.warnings(), [])
  await watch.stop()
  assert.equal(clock.timerCount, 0)
})

it('every node reports clock skew until the clocks agree again', async () => {
  const { alarms, clock } = setUp()
  const hub = new NodeHub()
  const other = new HandClock(clock.nowMs + 2_500)
  clockSkewCheck(alarms, hub.add(2, other), other)
  const look = clockSkewCheck(alarms, hub.add(1, clock), clock)
  const compared = async (): Promise<string | undefined> => {
    for (let count = 0; count < 10; count++) look(0)
    await new Promise(setImmediate)
    return alarms.raised[0]?.message
  }
  assert.match((await compared()) ?? '', /relative to this node: node 2 is 2\.5 s ahead/)
  other.nowMs -= 1_400
  assert.match((await compared()) ?? '', /1\.1 s ahead/)
  other.nowMs -= 1_400
  assert.equal(await compared(), undefined)
})

/** A server that answers with these statuses, then with 200. */
async function receiver(context: TestContext, statuses: number[]) {
  const bodies: Readonly<Record<string, unknown>>[] = []
  const server = createServer((request, response) => {
    const chunks: Buffer[] = []
    request.on('data', (chunk: Buffer) => chunks.push(chunk))
    request.on('end', () => {
      bodies.push(JSON.parse(Buffer.concat(chunks).toString()) as Readonly<Record<string, unknown>>)
      response.writeHead(statuses.shift() ?? 200).end()
      server.emit('taken')
    })
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  context.after(() => void server.close().closeAllConnections())
  const until = async (count: number): Promise<void> => {
    while (bodies.length < count) await once(server, 'taken')
  }
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/hook`, bodies, until }
}

it('the webhook receives each alarm, and retries after a failure carry only the latest state', async (context) => {
  const { clock, lines, logger, metrics, alarms } = setUp()
  const { url, bodies, until } = await receiver(context, [503, 200, 400])
  const outcome = loadConfig({ settings: [`alarm.webhook=${url}`] })
  assert.equal(outcome.kind, 'loaded')
  const webhook = new AlarmWebhook({ clock, logger, metrics, http: new NodeHttp() }, outcome.config, alarms)
  alarms.report('disk', 'the disk is full')
  await until(1)
  while (clock.timerCount === 0) await new Promise(setImmediate)
  clock.pass(1_000)
  await until(2)
  assert.deepEqual(bodies[0], bodies[1])
  assert.deepEqual(bodies[1], {
    text: 'robustmq node 1: alarm disk raised: the disk is full',
    alarm: 'disk',
    state: 'raised',
    severity: 'critical',
    message: 'the disk is full',
    cluster: 'robustmq',
    node: 1,
    raisedAt: '1970-01-01T00:16:40.000Z',
  })
  alarms.report('disk', undefined)
  await until(3)
  assert.deepEqual([bodies[2]?.['state'], bodies[2]?.['clearedAt']], ['cleared', '1970-01-01T00:16:41.000Z'])
  while (lines.length === 0) await new Promise(setImmediate)
  assert.deepEqual(lines, ['warn failed to deliver an alarm to alarm.webhook'], 'a refusal is not repeated')
  await webhook.stop()
})

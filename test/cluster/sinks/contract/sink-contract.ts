// SPDX-License-Identifier: Apache-2.0
// The contract of every sink: a record is stored exactly or dead-lettered with a reason, and an outage costs no record.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import type { TestContext } from 'node:test'
import { inspect } from 'node:util'
import { eventually, until } from '../../eventually.ts'
import { FaultProxy } from '../../fault-proxy.ts'
import type { Destination, DestinationOptions, Omitted, SinkAdapter } from './adapter.ts'
import { assertCarried, carriesExpiry, generateMessages } from './messages.ts'
import { DEVICE_PAYLOADS, jsonPayload } from './payloads.ts'
import { Pipeline } from './pipeline.ts'

/** A payload, and the value read back or a RegExp for the dead letter's reason. */
type Case = readonly [payload: string | Buffer, expected: unknown]

const MODES = [
  ['singly', 1],
  ['in a batch', undefined],
] as const

let destinations = 0

/** Runs all scenarios as subtests of `context`. */
export async function sinkContract(context: TestContext, adapter: SinkAdapter): Promise<void> {
  const scenario = async <T>(title: string, need: T | Omitted, run: (test: TestContext, need: T) => Promise<void>): Promise<void> => {
    if (isOmitted(need)) context.diagnostic(`not applicable: ${title}: ${need.omitted}`)
    else await context.test(title, (test) => run(test, need))
  }
  for (const [mode, batchSize] of MODES) {
    await context.test(`device payloads arrive exactly, ${mode}`, async (test) => {
      const cases = DEVICE_PAYLOADS.map((payload): Case => [payload.bytes, adapter.expected(payload)])
      await roundTrip(test, adapter, await adapter.destination(optionsFor(adapter.port)), cases, batchSize)
    })
    await scenario(`column values arrive exactly, ${mode}`, adapter.columns, async (parent, columns) => {
      for (const [column, values] of Object.entries(columns.cases))
        await parent.test(column, async (test) => {
          const cases = values.map(([json, expected]): Case => [`{"v":${json}}`, expected])
          await roundTrip(test, adapter, await columns.destination(optionsFor(adapter.port), column), cases, batchSize)
        })
    })
  }
  await context.test('generated messages keep what the manual says', (test) => generatedMessages(test, adapter))
  await scenario('a poison record is dead-lettered and the others arrive', adapter.poison, async (test, create) => {
    const destination = await create(optionsFor(adapter.port))
    await roundTrip(test, adapter, destination, readings(adapter, 8).toSpliced(3, 0, [destination.payload, destination.reason]))
  })
  await scenario('throttling delays records and loses none', adapter.throttled, async (test, create) => {
    const destination = await create(optionsFor(adapter.port))
    const pipeline = await Pipeline.open(test, adapter.type, destination.settings)
    const cases = readings(adapter, 4)
    await Promise.all([pipeline.deliver(pipeline.records(payloadsOf(cases))), pipeline.failure().finally(() => destination.release())])
    await assertOutcome(pipeline, destination, cases, !adapter.deduplicates)
  })
  await scenario('a web page is not an acknowledgement', adapter.falseSuccess ?? adapter.port, (test) => falseSuccess(test, adapter))
  await scenario('a write that times out is retried', isOmitted(adapter.shortTimeout) ? adapter.shortTimeout : adapter.port, (test, port) =>
    interrupted(test, adapter, port, async (proxy, pipeline, write) => {
      proxy.inject({ kind: 'swallow', after: /./s })
      await Promise.all([write(), pipeline.failure().finally(() => proxy.heal())])
    }),
  )
  await scenario('a connection that was closed while idle is replaced', adapter.port, (test, port) =>
    interrupted(test, adapter, port, async (proxy, _pipeline, write) => {
      proxy.cut()
      await write()
    }),
  )
}

async function roundTrip(
  test: TestContext,
  adapter: SinkAdapter,
  destination: Destination,
  cases: readonly Case[],
  batchSize?: number,
): Promise<void> {
  const pipeline = await Pipeline.open(test, adapter.type, destination.settings)
  await pipeline.deliver(pipeline.records(payloadsOf(cases)), batchSize)
  await assertOutcome(pipeline, destination, cases, false)
}

/** The destination gets newer messages of the same topics first. */
async function generatedMessages(test: TestContext, adapter: SinkAdapter): Promise<void> {
  const options = optionsFor(adapter.port)
  const { settings, read, route = new RegExp(`\`${adapter.type.type}\`.* sinks?$`) } = await adapter.messages(options)
  const pipeline = await Pipeline.open(test, adapter.type, settings)
  const messages = [1, 0].flatMap((round) => generateMessages(options.name, round))
  const expired = carriesExpiry(route) ? messages.slice(0, 1).map((message) => ({ ...message, lifetimeMs: -1000 })) : []
  await pipeline.deliver(pipeline.recordsOf([...messages, ...expired]))
  const sent = messages.map((message) => ({ ...message, payload: adapter.expected(message.payload) }))
  const refused = sent.flatMap(({ payload }, position) => (payload instanceof RegExp ? [position] : []))
  assert.deepEqual(new Set(pipeline.deadLetters.keys()), new Set(refused), [...pipeline.deadLetters.values()].join('\n'))
  const stored = sent.filter(({ payload }) => !(payload instanceof RegExp))
  await eventually(async () => assertCarried(route, stored, await read(stored.length)), { timeoutMs: 10_000, intervalMs: 250 })
}

/** Delivers two records through a proxy, then lets `disturb` write the rest. */
async function interrupted(
  test: TestContext,
  adapter: SinkAdapter,
  port: number,
  disturb: (proxy: FaultProxy, pipeline: Pipeline, write: () => Promise<void>) => Promise<void>,
): Promise<void> {
  const proxy = await FaultProxy.open(test, port)
  const destination = await adapter.destination(optionsFor(proxy.port))
  const pipeline = await openWithShortTimeout(test, adapter, destination)
  const cases = readings(adapter, 5)
  const records = pipeline.records(payloadsOf(cases))
  await pipeline.deliver(records.slice(0, 2))
  await disturb(proxy, pipeline, () => pipeline.deliver(records.slice(2)))
  await assertOutcome(pipeline, destination, cases, !adapter.deduplicates)
}

/** The URL points at a server that answers everything with a login page. */
async function falseSuccess(test: TestContext, adapter: SinkAdapter): Promise<void> {
  const page = '<!doctype html><html><body>Please sign in</body></html>'
  const response = `HTTP/1.1 200 OK\r\ncontent-type: text/html\r\ncontent-length: ${page.length}\r\nconnection: close\r\n\r\n${page}`
  const server = createServer((socket) => socket.on('error', () => undefined).once('data', () => socket.end(response)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  test.after(() => void server.close())
  const pipeline = await openWithShortTimeout(test, adapter, await adapter.destination(optionsFor((server.address() as AddressInfo).port)))
  void pipeline.start(pipeline.records(payloadsOf(readings(adapter, 2))))
  await until(() => pipeline.finished.size > 0 || pipeline.isFailing)
  assert.deepEqual([...pipeline.finished], [], 'records count as written or were dead-lettered')
}

async function assertOutcome(pipeline: Pipeline, destination: Destination, cases: readonly Case[], mayRepeat: boolean): Promise<void> {
  for (const [position, [payload, expected]] of cases.entries()) {
    const reason = pipeline.deadLetters.get(position)
    const isRight = expected instanceof RegExp ? reason !== undefined && expected.test(reason) : reason === undefined
    assert.ok(isRight, `${inspect(String(payload))}: expected ${inspect(expected)}, but the dead letter's reason is ${inspect(reason)}`)
  }
  const stored = canonical(cases.map(([, expected]) => expected).filter((expected) => !(expected instanceof RegExp)))
  await eventually(
    async () => {
      const found = canonical(await destination.read())
      assert.deepEqual(mayRepeat ? [...new Set(found)] : found, stored)
    },
    { timeoutMs: 10_000, intervalMs: 250 },
  )
}

const canonical = (values: readonly unknown[]): readonly string[] =>
  values
    .map((value) =>
      Buffer.isBuffer(value) ? `0x${value.toString('hex')}` : inspect(value, { depth: null, sorted: true, maxStringLength: null }),
    )
    .sort()

const readings = (adapter: SinkAdapter, count: number): readonly Case[] =>
  Array.from({ length: count }, (_, at) => jsonPayload('counter', `{"v":${at + 1}}`)).map((payload) => [
    payload.bytes,
    adapter.expected(payload),
  ])

const openWithShortTimeout = (test: TestContext, { type, shortTimeout }: SinkAdapter, { settings }: Destination): Promise<Pipeline> =>
  Pipeline.open(test, type, isOmitted(shortTimeout) ? settings : { ...settings, ...shortTimeout })

const payloadsOf = (cases: readonly Case[]): readonly (string | Buffer)[] => cases.map(([payload]) => payload)
const optionsFor = (port: number | Omitted): DestinationOptions => ({ name: `contract${++destinations}`, port: isOmitted(port) ? 0 : port })
const isOmitted = (value: unknown): value is Omitted => typeof value === 'object' && value !== null && 'omitted' in value

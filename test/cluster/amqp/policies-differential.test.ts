// SPDX-License-Identifier: Apache-2.0
// Seeded policies, operator policies and arguments have the same effect as in RabbitMQ 4.2. AMQP_SEED=n starts from another seed.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConfirmChannel } from 'amqplib'
import { SimRandom } from '../../sim/world/random.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { freePort } from '../server-process.ts'
import { connectAmqp, openChannel, startAmqpNode } from './amqp-nodes.ts'
import { findReferenceRabbitmq, launchRabbitmq } from './rabbitmq-server.ts'

const FIRST_SEED = Number(process.env['AMQP_SEED'] ?? 1)
const SEEDS = 12
const TARGETS = ['by-argument', 'by-policy']
const PATTERNS = ['^q', '^q\\.a', 'b$', '^(?!q\\.a|by-|x)', '^q\\.(a|b)$', '(?i)^Q\\.B', '^q\\.[ab]\\.']
const APPLY_TO = ['all', 'all', 'queues', 'queues', 'classic_queues', 'quorum_queues', 'exchanges']
const LIMITS = { 'max-length': [0, 1, 2, 4], 'max-length-bytes': [1, 3], overflow: ['drop-head', 'reject-publish'] }
const DEFINITION = { ...LIMITS, 'dead-letter-exchange': ['by-policy'], 'delivery-limit': [5], 'queue-mode': ['lazy'] }
const ARGUMENTS = {
  'x-max-length': [1, 3],
  'x-max-length-bytes': [2],
  'x-overflow': LIMITS.overflow,
  'x-dead-letter-exchange': ['by-argument'],
}

/** One server, with a virtual host of its own for each case. */
interface Side {
  readonly url: string
  importFile(file: object): Promise<unknown>
  policiesOf(vhost: string, queue: string): Promise<readonly unknown[]>
}

function scenarioOf(seed: number, vhost: string) {
  const random = new SimRandom(seed)
  const pick = <T>(items: readonly T[]): T => items[random.bytes(1)[0]! % items.length]!
  const some = (choices: Readonly<Record<string, readonly unknown[]>>, odds: readonly boolean[]) =>
    Object.fromEntries(Object.entries(choices).flatMap(([key, values]) => (pick(odds) ? [[key, pick(values)]] : [])))
  const body = (choices: typeof LIMITS, priority: number) => ({
    pattern: pick(PATTERNS),
    'apply-to': pick(APPLY_TO),
    priority,
    definition: { 'message-ttl': 600_000, ...some(choices, [true, false, false]) },
  })
  const queues = ['q.a', 'q.b', 'q.a.b', 'q.b.c', 'q.c', 'q.cb'].map((name) => ({
    name,
    table: { 'x-queue-type': pick(['classic', 'classic', 'quorum']), ...some(ARGUMENTS, [true, false, false]) },
  }))
  const policies = () => ({
    policies: [0, 1, 2].map((at) => ({ vhost, name: `p${at}`, ...body(DEFINITION, pick([-3, 0, 3]) + at) })),
    parameters: [{ vhost, component: 'operator_policy', name: 'operator', value: body(LIMITS, 0) }],
  })
  return { queues, rounds: [policies(), policies()] }
}

async function drain(channel: ConfirmChannel, queue: string): Promise<string> {
  const message = await channel.get(queue, { noAck: true })
  return message === false ? '' : `${message.content}${await drain(channel, queue)}`
}

/** A quorum queue of RabbitMQ rejects late and takes its dead letters after the confirm, so only what is certain is compared. */
async function probe(channel: ConfirmChannel, queue: string, isQuorum: boolean): Promise<object> {
  const nacked: string[] = []
  for (const text of 'abcdefg') {
    await new Promise((resolve) => channel.sendToQueue(queue, Buffer.from(text), {}, (error) => resolve(error && nacked.push(text))))
  }
  const kept = await drain(channel, queue)
  const dead: string[] = []
  for (const target of TARGETS) dead.push(await drain(channel, target))
  return isQuorum && nacked.length > 0 ? { rejects: true, dead } : { nacked, kept, dead }
}

test('policies act as in RabbitMQ', { timeout: 900_000 }, async (context) => {
  const program = findReferenceRabbitmq()
  if (program === undefined) return context.skip("it needs conda-forge's rabbitmq-server 4.2 on PATH")
  const managementPort = await freePort()
  const listener = [
    'management.tcp.ip = 127.0.0.1',
    `management.tcp.port = ${managementPort}`,
    'management_agent.disable_metrics_collector = true',
  ]
  const [rabbitmq, node] = await Promise.all([
    launchRabbitmq(context, program, listener, ['rabbitmq_management']),
    startAmqpNode(context, { settings: [`admin.password=${PASSWORD}`] }),
  ])
  const api = await ConnectorApi.login(node.process.httpPort)
  const manage = async (method: string, path: string, body?: object): Promise<Record<string, unknown>> => {
    const headers = { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' }
    const response = await fetch(`http://127.0.0.1:${managementPort}/api${path}`, {
      method,
      headers,
      body: body ? JSON.stringify(body) : null,
    })
    const text = await response.text()
    assert.ok(response.ok, text)
    return JSON.parse(text || '{}')
  }
  await eventually(() => manage('GET', '/overview'))
  const sides: readonly Side[] = [
    {
      url: `amqp://127.0.0.1:${rabbitmq.port}`,
      importFile: (file) => manage('POST', '/definitions', file),
      policiesOf: async (vhost, queue) => {
        const json = await manage('GET', `/queues/${vhost}/${queue}`)
        return [json['policy'] || undefined, json['operator_policy'] || undefined]
      },
    },
    {
      url: node.url,
      importFile: (file) => api.ask('POST', '/amqp/definitions?skipUsers=true', file),
      policiesOf: async (vhost, queue) => {
        const json = (await api.ask('GET', `/amqp/queues/${queue}?vhost=${vhost}`)) as Record<string, unknown>
        return [json['policyName'], json['operatorPolicyName']]
      },
    },
  ]
  const open = async (side: Side, vhost: string, metadata = {}) => {
    const permissions = [{ vhost, user: 'guest', configure: '.*', write: '.*', read: '.*' }]
    await side.importFile({ vhosts: [{ name: vhost, metadata }], permissions })
    return await connectAmqp({ url: `${side.url}/${vhost}` })
  }
  const compare = async (observe: (side: Side, at: number) => Promise<unknown>, message?: string): Promise<void> => {
    const [expected, actual] = await Promise.all(sides.map(observe))
    assert.deepEqual(actual, expected, message && `${message}: ${JSON.stringify({ actual, expected })}`)
  }

  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    await context.test(`seed ${seed}`, async () => {
      const vhost = `seed${seed}`
      const { queues, rounds } = scenarioOf(seed, vhost)
      const channels = await Promise.all(sides.map(async (side) => await openChannel(await open(side, vhost))))
      for (const channel of channels)
        for (const target of TARGETS) {
          await channel.assertExchange(target, 'fanout')
          await channel.assertQueue(target)
          await channel.bindQueue(target, target, '')
        }
      // Half of the queues exist before the first policies, and all before the second.
      for (const round of rounds) {
        for (const [at, side] of sides.entries()) {
          const declare = async (some: typeof queues): Promise<void> => {
            for (const { name, table } of some) await channels[at]!.assertQueue(name, { arguments: table })
          }
          await declare(queues.slice(0, 3))
          await side.importFile(round)
          await declare(queues.slice(3))
        }
        for (const { name, table } of queues) {
          const isQuorum = table['x-queue-type'] === 'quorum'
          const observe = async (side: Side, at: number) => [await side.policiesOf(vhost, name), await probe(channels[at]!, name, isQuorum)]
          // RabbitMQ applies policies, and both forward dead letters, in the background.
          await eventually(() => compare(observe, JSON.stringify({ name, table, round })), { timeoutMs: 20_000 })
        }
      }
    })
  }

  await context.test('a new TTL spares stored messages, and an alternate exchange yields to the argument', () =>
    compare(async (side) => {
      const channel = await openChannel(await open(side, 'ttl'))
      for (const name of ['classic', 'quorum', 'clock', ...TARGETS])
        await channel.assertQueue(name, { arguments: name === 'quorum' ? { 'x-queue-type': name } : {} })
      for (const name of TARGETS) await channel.assertExchange(name, 'fanout').then(() => channel.bindQueue(name, name, ''))
      await channel.assertExchange('own', 'direct', { alternateExchange: 'by-argument' })
      for (const name of ['classic', 'quorum']) channel.sendToQueue(name, Buffer.from('old'))
      await channel.waitForConfirms()
      const policy = { vhost: 'ttl', name: 'p', pattern: '^(?!by-)', 'apply-to': 'all', priority: 0 }
      await side.importFile({ policies: [{ ...policy, definition: { 'message-ttl': 200, 'alternate-exchange': 'by-policy' } }] })
      for (const exchange of ['own', 'amq.direct', '']) channel.publish(exchange, 'unbound', Buffer.from(`<${exchange}>`))
      channel.sendToQueue('clock', Buffer.from('new'))
      await channel.waitForConfirms()
      await until(async () => (await channel.checkQueue('clock')).messageCount === 0)
      const contents: string[] = []
      for (const name of ['classic', 'quorum', ...TARGETS]) contents.push(await drain(channel, name))
      return contents
    }),
  )

  await context.test('the default queue type', () =>
    compare(async (side) => {
      const connection = await open(side, 'typed', { default_queue_type: 'quorum' })
      const classic = { arguments: { 'x-queue-type': 'classic' } }
      const declarations: readonly (readonly [string, object])[] = [
        ['a', {}],
        ['a', { arguments: { 'x-queue-type': 'quorum' } }],
        ['a', classic],
        ['b', classic],
        ['b', {}],
        ['c', { autoDelete: true }],
        ['c', { autoDelete: true, ...classic }],
        ['d', { durable: false }],
        ['d', { durable: false, ...classic }],
        ['e', { exclusive: true }],
        ['e', { exclusive: true, ...classic }],
        ['f', { maxPriority: 3 }],
        ['', {}],
      ]
      const outcomes: string[] = []
      for (const [name, options] of declarations) {
        const declared = (await openChannel(connection)).assertQueue(name, options)
        outcomes.push(
          `${name} ${await declared.then(
            () => 'ok',
            ({ code }) => code,
          )}`,
        )
      }
      return outcomes
    }),
  )
})

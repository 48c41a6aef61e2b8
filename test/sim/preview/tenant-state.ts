// SPDX-License-Identifier: Apache-2.0
// Fills a tenant with backlogs in all protocols, and observes what can be read of them, and by whom.
import type { AdminRequest } from '../operation/admin-client.ts'
import { KafkaProbe, MqttProbe, markersIn, withAmqp } from './clients.ts'
import { type Installation, OBSERVER, PASSWORD, sleep } from './installation.ts'

export const USERS = ['ann', 'bob']
export const TOPICS = ['plant/1', 'plant/2', 'office/1', 'bulk/1']
export const SHARED_SUBSCRIPTION = '$share/pool/plant/+'
const PROBED = ['plant/probe/1', 'office/probe/1']
/** Just below the smallest size limit of a storage type. */
const BULK = { count: 36, bytes: 20_000 }
const BATCH = 6
const ROUTING_MS = 300

export interface Holder {
  readonly name: string
  /** An effect announces a loss here only if its message has one of these words, or concerns everything. */
  readonly words: readonly string[]
  /** Undefined if its reader was refused, so that nothing is known. */
  readonly items: readonly string[] | undefined
}

export class TenantState {
  readonly tenant: string | undefined
  readonly #installation: Installation
  /** By client id, the size of the MQTT backlog that was read last. */
  readonly #backlogSizes = new Map<string | undefined, number>()
  #markers = 0

  constructor(installation: Installation, tenant: string | undefined) {
    this.#installation = installation
    this.tenant = tenant
  }

  async createUsers(): Promise<void> {
    const { tenant } = this
    if (tenant !== undefined) {
      await this.#installation.request('PUT /tenants/{name}', { params: { name: tenant }, body: {} }, undefined)
      await this.#request('POST /users', { body: { username: OBSERVER, password: PASSWORD, superuser: true, allowAnonymous: false } })
    }
    for (const username of USERS) await this.#request('POST /users', { body: { username, password: PASSWORD, allowAnonymous: false } })
    const rule = { order: 50, permission: 'deny', action: 'all', users: ['bob'], topics: ['office/#', 'probe'] }
    await this.#request('PUT /rules/{name}', { params: { name: 'first' }, body: rule })
  }

  /** Creates what is missing, and adds to every backlog. Earlier changes may make any of this fail. */
  async fill(): Promise<void> {
    if ((await this.#request('GET /users', {})).refusal !== undefined) await this.createUsers()
    await this.#declareAmqp()
    for (const name of ['orders', 'probe']) await this.#request('POST /kafka/topics', { body: { name, partitions: 1 } })
    await this.#request('POST /kafka/topics', { body: { name: 'ledger', partitions: 1, settings: { 'retention.ms': -1 } } })
    await this.#request('POST /kafka/topics', {
      body: { name: 'ticks', partitions: 1, settings: { 'robustmq.storage': 'memory', 'retention.ms': -1 } },
    })
    await this.#request('POST /kafka/views', { body: { name: 'telemetry', filter: 'plant/+' } })
    await this.#request('POST /rocketmq/topics', { body: { name: 'readings', filter: 'plant/+' } })
    await this.#request('POST /kafka/groups/{name}/reset', { params: { name: 'audit' }, body: { to: 'earliest', topic: 'orders' } })
    await this.#request('POST /rocketmq/groups/{name}/reset', { params: { name: 'billing' }, body: { to: 'earliest', topic: 'readings' } })
    const session = await MqttProbe.connect(this.#installation, this.#login('ann'), 'erp')
    await session?.subscribe('plant/+')
    session?.close()
    const member = await MqttProbe.connect(this.#installation, this.#login('ann'), 'worker')
    await member?.subscribe(SHARED_SUBSCRIPTION)
    member?.close()
    for (let count = 0; count < BATCH; count++) {
      for (const topic of TOPICS.slice(0, -1)) await this.#request('POST /publish', { body: { topic, payload: this.#payload(), qos: 1 } })
      for (const name of ['orders', 'ledger', 'ticks'])
        await this.#request('POST /kafka/topics/{name}/messages', { params: { name }, body: { payload: this.#payload() } })
      for (const name of ['work', 'cache'])
        await this.#request('POST /amqp/queues/{name}/messages', { params: { name }, body: { payload: this.#payload() } })
    }
    for (const topic of ['state/1', ...PROBED])
      await this.#request('POST /publish', { body: { topic, payload: this.#payload(), qos: 1, retain: true } })
    for (let count = (await this.#readTopic('bulk/1'))?.length ?? 0; count < BULK.count && this.tenant === undefined; count++)
      await this.#request('POST /publish', { body: { topic: 'bulk/1', payload: this.#payload(BULK.bytes), qos: 1 } })
  }

  async readBacklogs(): Promise<readonly Holder[]> {
    const kafka = new KafkaProbe(this.#installation, this.#login(OBSERVER))
    const holders: Holder[] = []
    const add = (name: string, words: readonly string[], items: Holder['items']): void => void holders.push({ name, words, items })
    for (const topic of TOPICS) add(`topic ${topic}`, [topic.slice(0, -1), '+/1'], await this.#readTopic(topic))
    add('retained', ['retained'], await this.#readMqtt(OBSERVER, undefined))
    add('session erp', ['erp', 'session', 'plant/', '+/1'], await this.#readMqtt('ann', 'erp'))
    add('shared subscription pool', ['pool', 'session', 'shared subscription', 'plant/', '+/1'], await this.#readMqtt('ann', 'worker'))
    for (const name of ['orders', 'ledger']) add(`Kafka topic ${name}`, [name], await kafka.read(name, 0))
    add('Kafka topic ticks', ['ticks', 'Kafka memory'], await kafka.read('ticks', 0))
    add('view telemetry', ['telemetry', 'plant/', '+/1'], await kafka.read('telemetry', 0))
    add('Kafka group audit', ['audit', 'orders'], await kafka.readAsGroup('audit', 'orders'))
    kafka.close()
    add('RocketMQ group billing', ['billing', 'readings', 'plant/', '+/1'], await this.#readRocketmqLag())
    const queued = [await this.#readQueue('work'), await this.#readQueue('graveyard')]
    add(
      'queue work and its dead letters',
      ['work', 'jobs', 'graveyard'],
      queued.includes(undefined) ? undefined : queued.flatMap((items = []) => items.flatMap(markersIn)),
    )
    add('queue cache', ['cache', 'memory queues'], await this.#readQueue('cache'))
    add('dead letters of jobs', ['work', 'jobs', 'graveyard'], await this.#followRoute('', 'jobs', 'graveyard'))
    add('alternate exchange of events', ['events', 'unrouted'], await this.#followRoute('events', 'unbound', 'unrouted'))
    return holders
  }

  /** What each user can do, as "USER: PROTOCOL ACTION NAME". */
  async probeAccess(): Promise<readonly string[]> {
    const granted: string[] = []
    for (const user of this.tenant === undefined ? [undefined, ...USERS] : USERS) {
      const note = (action: string, isAllowed: boolean | undefined): void =>
        void (isAllowed && granted.push(`${user ?? 'anonymous'}: ${action}`))
      const login = user && this.#login(user)
      for (const topic of PROBED) {
        const mqtt = await MqttProbe.connect(this.#installation, login)
        note('MQTT login', mqtt !== undefined)
        note(`MQTT publish ${topic}`, await mqtt?.publish(topic))
        // A subscription can be granted, and then get nothing.
        note(`MQTT subscribe ${topic}`, (await mqtt?.subscribe(topic)) && (await mqtt?.readBacklog())?.length !== 0)
        mqtt?.close()
      }
      const kafka = new KafkaProbe(this.#installation, login)
      note('Kafka produce probe', await kafka.produce('probe'))
      note('Kafka fetch probe', (await kafka.read('probe', 0)) !== undefined)
      kafka.close()
      note('AMQP publish probe', await withAmqp(this.#installation, login, (amqp) => amqp.publish('', 'probe', 'probe')))
      note('AMQP get probe', (await withAmqp(this.#installation, login, (amqp) => amqp.read('probe'))) !== undefined)
    }
    return granted
  }

  async #declareAmqp(): Promise<void> {
    for (const name of ['work', 'jobs', 'graveyard', 'unrouted', 'probe']) await this.#request('POST /amqp/queues', { body: { name } })
    await this.#request('POST /amqp/queues', {
      body: { name: 'cache', arguments: { 'x-queue-type': 'classic', 'x-queue-storage': 'memory' } },
    })
    await this.#request('POST /amqp/exchanges', { body: { name: 'events', type: 'direct' } })
    for (const [source, destination] of [
      ['dead', 'graveyard'],
      ['fallback', 'unrouted'],
    ]) {
      await this.#request('POST /amqp/exchanges', { body: { name: source, type: 'fanout' } })
      await this.#request('POST /amqp/bindings', { body: { source, destination } })
    }
    const { body } = await this.#request<{ data?: readonly unknown[] }>('GET /amqp/policies', {})
    if (body?.data?.length !== 0) return
    for (const [name, pattern, definition] of [
      ['letters', '^(work|jobs)$', { 'dead-letter-exchange': 'dead' }],
      ['alternate', '^events$', { 'alternate-exchange': 'fallback' }],
    ] as const)
      await this.#request('PUT /amqp/policies/{name}', { params: { name }, body: { pattern, definition } })
  }

  async #readTopic(topic: string): Promise<readonly string[] | undefined> {
    const markers: string[] = []
    for (let after: string | undefined; ; ) {
      const query = { topic, from: 'earliest', limit: '1000', ...(after && { after }) }
      const { refusal, body } = await this.#request<{ data: { payload: string }[]; meta: { next: string } }>('GET /messages', { query })
      if (refusal !== undefined) return undefined
      markers.push(...body.data.flatMap(({ payload }) => markersIn(payload)))
      if (body.meta.next === after) return markers
      after = body.meta.next
    }
  }

  /** A session's backlog, or without one the retained messages. */
  async #readMqtt(user: string, clientId: string | undefined): Promise<readonly string[] | undefined> {
    const client = await MqttProbe.connect(this.#installation, this.#login(user), clientId)
    const isReady = clientId !== undefined || (await client?.subscribe('state/#'))
    const markers = isReady ? await client?.readBacklog(this.#backlogSizes.get(clientId) || 1) : undefined
    if (markers !== undefined) this.#backlogSizes.set(clientId, markers.length)
    client?.close()
    return markers
  }

  /** Receiving would count as an attempt, so the messages are only counted. */
  async #readRocketmqLag(): Promise<readonly string[] | undefined> {
    const { body } = await this.#request<{ lag?: number }>('GET /rocketmq/groups/{name}', { params: { name: 'billing' } })
    return body?.lag === undefined ? undefined : Array.from({ length: body.lag }, (_, at) => `message ${at + 1}`)
  }

  async #readQueue(name: string): Promise<readonly string[] | undefined> {
    const read = await withAmqp(this.#installation, this.#login(OBSERVER), (amqp) => amqp.read(name))
    return read ?? ((await this.#canLogIn()) ? [] : undefined)
  }

  /** Whether a message that is rejected or unroutable reaches the queue `to`. Unknown if it cannot be published. */
  async #followRoute(exchange: string, key: string, to: string): Promise<readonly string[] | undefined> {
    const isSent = await withAmqp(this.#installation, this.#login(OBSERVER), async (amqp) => {
      const isConfirmed = await amqp.publish(exchange, key, 'canary')
      if (exchange === '') await amqp.read(key, 'reject')
      return isConfirmed
    })
    if (!isSent) return undefined
    await sleep(this.#installation, ROUTING_MS)
    return (await this.#readQueue(to))?.filter((body) => body === 'canary').slice(0, 1)
  }

  async #canLogIn(): Promise<boolean> {
    return (await withAmqp(this.#installation, this.#login(OBSERVER), async () => true)) === true
  }

  #payload(bytes = 0): string {
    return `<${++this.#markers}>`.padEnd(bytes, '.')
  }

  #login(user: string): string {
    return this.tenant === undefined ? user : `${this.tenant}+${user}`
  }

  #request<Body>(route: string, request: AdminRequest) {
    return this.#installation.request<Body>(route, request, this.tenant)
  }
}

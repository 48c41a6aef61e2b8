// SPDX-License-Identifier: Apache-2.0
// One tenant's publishers and readers, in all protocols.
import type { Seeded } from '../../../fuzz/seeded.ts'
import { boundQueue, publishAmqp } from './amqp-clients.ts'
import type { Backlog, Endpoint } from './endpoint.ts'
import { consumerGroup, createKafkaTopics, produce } from './kafka-clients.ts'
import { Ledger, type Message } from './ledger.ts'
import { liveSubscriber, matching, type Publication, persistentSession, publishMqtt, replay, sharedSubscription } from './mqtt-clients.ts'
import { rocketmqGroup, sendRocketmq } from './rocketmq-clients.ts'
import { KAFKA_PARTITIONS, ROCKETMQ_TOPIC, SPARKPLUG_ROOT, type Topic, type Topics, viewsOf } from './topics.ts'

const rootOf = (topic: string): string => topic.split('/', 1).join()

/** `$SYS/#` would add the node's own messages. */
const wildcardOf = (topic: string): string => (topic.startsWith('$SYS/') ? '$SYS/broker/connection/#' : `${rootOf(topic)}/#`)

export class Workload {
  readonly ledger: Ledger
  /** The first levels under which ordering keys apply to new messages. */
  readonly orderedRoots = new Set<string>()
  readonly #tenant: string | undefined
  readonly #topics: Topics
  readonly #random: Seeded
  readonly #filters: Readonly<Record<'exact' | 'wildcard' | 'key', readonly string[]>>
  /** The backlogs at index N are first read in phase N. */
  readonly #backlogs: (readonly Backlog[])[] = []
  #sparkplugEra = 0

  constructor(tenant: string | undefined, topics: Topics, random: Seeded) {
    this.ledger = new Ledger(tenant ?? 'default', random)
    this.#tenant = tenant
    this.#topics = topics
    this.#random = random
    const { mqtt, delayed, amqp, kafka } = topics
    const exact = [...new Set([...mqtt.map(({ name }) => name), delayed, ...amqp, ...kafka.map(({ name }) => name)])]
    this.#filters = {
      exact,
      wildcard: ['#', ...exact.filter((name) => name.startsWith('$')).map(wildcardOf)],
      key: [...new Set(mqtt.flatMap(({ key }) => key ?? []))],
    }
  }

  /** Creates the Kafka topics, and a set of sessions, groups and queues for each phase. */
  async create(at: Endpoint, phaseCount: number): Promise<void> {
    await createKafkaTopics(at, this.#topics.kafka)
    for (let phase = 0; phase < phaseCount; phase++) this.#backlogs.push(this.#backlogsNamed(`phase${phase}`))
    await Promise.all(this.#backlogs.flat().map((backlog) => backlog.create(at)))
  }

  /** Later Sparkplug messages need not follow the earlier ones. */
  excuseSparkplugDisorder(): void {
    this.#sparkplugEra++
  }

  /** Publishes to every topic while clean sessions are connected. */
  async publishLive(at: Endpoint): Promise<void> {
    const subscribers = await Promise.all(
      Object.entries(this.#filters).map(([name, filters]) => liveSubscriber(at, this.ledger, name, filters)),
    )
    await this.publish(at)
    await Promise.all(subscribers.map((subscriber) => subscriber.finish()))
  }

  /** Publishes to every topic, in all protocols at once. */
  async publish(at: Endpoint): Promise<void> {
    const some = (source: Message['source'], topic: string, lane?: string): readonly Message[] =>
      Array.from({ length: 1 + this.#random.below(3) }, () =>
        this.ledger.add({ source, topic, sequence: lane && this.#sequenceOf(topic, lane) }),
      )
    const batches = this.#topics.kafka.flatMap(({ name }) =>
      Array.from({ length: KAFKA_PARTITIONS }, (_, index) => ({ topic: name, index, messages: some('kafka', name, `partition${index}`) })),
    )
    await Promise.all([
      produce(at, batches),
      publishMqtt(at, this.#drawPublications()),
      publishAmqp(at, [...some('queue', 'jobs', 'queue'), ...this.#topics.amqp.flatMap((topic) => some('amqp', topic, 'amqp'))]),
      sendRocketmq(
        at,
        ['groupA', 'groupB', undefined].flatMap((group) => some('rocketmq', ROCKETMQ_TOPIC, group)),
      ),
    ])
  }

  /** Publishes a message that comes due after the node has ended. */
  publishDelayed(at: Endpoint): Promise<void> {
    return publishMqtt(at, [{ message: this.ledger.add({ source: 'mqtt', topic: this.#topics.delayed, isDelayed: true }), qos: 1 }])
  }

  /** Reads this phase's backlogs for the first time, resumes half of those that the previous phase has read, and replays all messages. */
  async read(at: Endpoint, phase: number): Promise<void> {
    const resumed = this.#backlogs[phase - 1]?.filter((_, index) => (index + phase) % 2 === 0) ?? []
    await Promise.all([...resumed, ...(this.#backlogs[phase] ?? [])].map((backlog) => backlog.read(at)))
    const kind = this.#random.pick(['exact', 'wildcard'] as const)
    await replay(at, this.ledger, kind, this.#filters[kind])
  }

  #sequenceOf(topic: string, lane: string): string {
    return `${lane}-${rootOf(topic) === SPARKPLUG_ROOT ? this.#sparkplugEra : 0}-${topic}`
  }

  /** Interleaves the topics at any QoS, and ends each with an acknowledged message. */
  #drawPublications(): readonly Publication[] {
    const random = this.#random
    const { mqtt } = this.#topics
    const publication = ({ name, key, volatile, isRetained = false }: Topic, drawnQos: number): Publication => {
      const qos = volatile === 'qos0' ? 0 : drawnQos
      const message = this.ledger.add({
        source: 'mqtt',
        topic: name,
        sequence: this.#sequenceOf(name, 'mqtt'),
        keySequence: this.orderedRoots.has(rootOf(name)) ? key : undefined,
        isVolatile: qos === 0 || volatile !== undefined,
        isRetained,
      })
      return { message, qos }
    }
    const mixed = random.list(mqtt.length, () => publication(random.pick(mqtt), random.below(3)))
    return [...mixed, ...mqtt.map((topic) => publication(topic, 1 + random.below(2)))]
  }

  /** A few topics, for readers that pay for each filter. Half of them are Sparkplug's. */
  #sample(topics: readonly string[]): readonly string[] {
    const sparkplug = topics.filter((topic) => rootOf(topic) === SPARKPLUG_ROOT)
    return [...new Set([sparkplug, topics].flatMap((some) => [this.#random.pick(some), this.#random.pick(some)]))]
  }

  #backlogsNamed(name: string): readonly Backlog[] {
    const { ledger } = this
    const { exact, wildcard } = this.#filters
    const volatile = this.#topics.mqtt.filter((topic) => topic.volatile !== undefined).map((topic) => topic.name)
    // AMQP forwards no topic that begins with '$'.
    const bindable = exact.filter((topic) => !topic.startsWith('$') && !volatile.includes(topic))
    const views = viewsOf(this.#tenant)
    return [
      ...Object.entries(this.#filters).map(([kind, filters]) =>
        persistentSession(ledger, `${name}-${kind}`, filters, 1 + this.#random.below(2)),
      ),
      sharedSubscription(ledger, `${name}-exact`, this.#sample(exact)),
      sharedSubscription(ledger, `${name}-wildcard`, wildcard),
      boundQueue(ledger, `${name}-exact`, 'classic', this.#sample(bindable)),
      boundQueue(ledger, `${name}-wildcard`, 'classic', [...new Set(this.#sample(bindable).map(wildcardOf))]),
      boundQueue(ledger, `${name}-stream`, 'stream', this.#filters.key),
      ...this.#topics.kafka.map((kafka) =>
        consumerGroup(ledger, name, kafka.name, ({ source, topic }) => source === 'kafka' && topic === kafka.name),
      ),
      ...views.map((view) => consumerGroup(ledger, name, view.name, matching([view.filter]))),
      ...[...views, { name: ROCKETMQ_TOPIC, filter: ROCKETMQ_TOPIC }].map((view) =>
        rocketmqGroup(ledger, name, view.name, matching([view.filter])),
      ),
    ]
  }
}

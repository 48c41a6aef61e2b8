// SPDX-License-Identifier: Apache-2.0
// Describes AMQP connections, and diagnoses the consumer of a queue: permission, consumer, prefetch, competitors and bindings.
import {
  type ClientInspector,
  type ConnectionDetail,
  counted,
  type DeliveryQuestion,
  FINDING,
  type Finding,
  listed,
  type ProbeRequest,
  quoted,
  similarName,
} from '#broker'
import type { Consumer } from '../channel/consumer.ts'
import { integerOf } from '../codec/field-table.ts'
import type { AmqpConnection } from '../connection/connection.ts'
import type { Queue } from '../topology/model.ts'
import { type AdminDeps, knownVhosts } from './common-admin.ts'
import { describe } from './queues-admin.ts'

interface Facts {
  /** Empty during the handshake. */
  readonly vhost: string
  readonly isDenied: boolean
  /** Why the user's RabbitMQ permissions do not let it read the queue. */
  readonly missingGrant?: string | undefined
  /** The queue is exclusive to another connection. */
  readonly isLocked: boolean
  readonly isCongested: boolean
  readonly consumers: readonly (Pick<Consumer, 'prefetch' | 'unacked'> & { readonly isChannelFull?: boolean })[]
  /** Some of the queues that the connection consumes. */
  readonly queues: readonly string[]
}

type Stats = NonNullable<Awaited<ReturnType<typeof describe>>['stats']>

const { cause, hint, good } = FINDING
const QUEUES_MAX = 20

export class AmqpInspector implements ClientInspector<Facts> {
  readonly #deps: AdminDeps

  constructor(deps: AdminDeps) {
    this.#deps = deps
  }

  async describe({ client, vhost, channels }: AmqpConnection): Promise<ConnectionDetail> {
    const subscriptions = [...channels].flatMap(([channel, { consumers, globalPrefetch }]) =>
      Array.from(consumers, ({ queue, noAck, unacked, prefetch }) => ({
        name: queue.name,
        state: `channel ${channel}, ${noAck ? 'auto-ack' : `${unacked} unacknowledged, prefetch ${describeLimits(prefetch, globalPrefetch)}`}`,
      })),
    )
    return { library: client.product || undefined, vhost: vhost || undefined, subscriptions }
  }

  probe(connection: AmqpConnection, { topic }: ProbeRequest): Facts {
    const { vhost, channels, output, id } = connection
    const all = [...channels.values()].flatMap(({ consumers }) => [...consumers])
    const owner = this.#deps.topology.catalog.queue(vhost, topic)?.owner
    return {
      vhost,
      isDenied: vhost !== '' && !connection.authorizer.may('read', 'queue', topic),
      missingGrant: vhost === '' ? undefined : connection.authorizer.access.grants?.explain('read', vhost, topic),
      isLocked: owner !== undefined && (owner.connection !== id || owner.node !== this.#deps.nodes.self),
      isCongested: output.congested,
      consumers: [...channels.values()].flatMap(({ consumers, isAtGlobalPrefetch }) =>
        [...consumers].flatMap(({ queue, prefetch, unacked, isLimitable }) =>
          queue.name === topic ? { prefetch, unacked, isChannelFull: isLimitable && isAtGlobalPrefetch } : [],
        ),
      ),
      queues: all.slice(0, QUEUES_MAX).map(({ queue }) => queue.name),
    }
  }

  async diagnose(question: DeliveryQuestion<Facts>): Promise<readonly Finding[]> {
    const { catalog } = this.#deps.topology
    const { topic: name, isComplete } = question
    const used = question.facts.flatMap(({ vhost }) => vhost || [])
    const hosts = knownVhosts(this.#deps).filter((known) => catalog.queue(known, name) !== undefined)
    const vhost = question.vhost ?? used.find((one) => hosts.includes(one)) ?? used[0] ?? hosts[0] ?? '/'
    const queue = catalog.queue(vhost, name)
    if (queue === undefined) return [this.#missingQueue(vhost, name, hosts)]
    if (isComplete && used.length > 0 && !used.includes(vhost))
      return [cause('other-vhost', `The client is connected to the virtual host ${quoted(used)}, and not to '${vhost}'.`)]
    const { stats: before } = await describe(this.#deps, queue)
    await question.listen()
    const { stats } = await describe(this.#deps, queue)
    if (stats === undefined)
      return [cause('unavailable', `The log of the queue '${name}' is not responding.`, 'Check the nodes and alarms.')]
    const facts = question.facts.filter((fact) => fact.vhost === vhost)
    const isFlowing = stats.totals?.delivered !== before?.totals?.delivered
    return [
      ...checkConsumer(queue, facts, isComplete, isFlowing),
      ...checkCompetitors(queue, facts, stats),
      this.#checkBindings(queue),
      ...checkMessages(queue, before ?? stats, stats),
    ]
  }

  #missingQueue(vhost: string, name: string, elsewhere: readonly string[]): Finding {
    const { catalog } = this.#deps.topology
    if (!knownVhosts(this.#deps).includes(vhost)) return cause('no-queue', `There is no virtual host '${vhost}'.`)
    const text = `There is no queue '${name}' in the virtual host '${vhost}'.`
    if (elsewhere.length > 0)
      return cause('other-vhost', `${text} There is one in ${quoted(elsewhere)}.`, "Correct the client's virtual host.")
    const exchange = catalog.exchange(vhost, name)
    if (exchange === undefined) {
      const advice = 'Declare it or correct its name. An exclusive, auto-delete or expiring queue may have been deleted.'
      return cause('no-queue', text + similarName(name, catalog.queues(vhost).keys()), advice)
    }
    const bound = quoted(Array.from(catalog.bindingsFrom(exchange), ({ destination }) => destination.name))
    const advice =
      bound === '' ? 'Bind a queue to it, and consume that queue.' : `It routes to ${bound}: diagnose the queue that the client consumes.`
    return cause('no-queue', `${text} That is the name of an exchange.`, advice)
  }

  #checkBindings(queue: Queue): Finding {
    const bindings = Array.from(this.#deps.topology.catalog.bindingsTo(queue), ({ source: { name, routingType }, routingKey }) =>
      routingType === 'fanout' || routingType === 'headers'
        ? `'${name}' (${routingType})`
        : `'${name}' (${routingType}, key '${routingKey}')`,
    )
    if (bindings.length > 0) return good('bound', `The queue is bound to ${listed(bindings)}.`)
    const text = `The queue has no bindings: only messages to the default exchange with the routing key '${queue.name}' reach it.`
    return hint('no-binding', text, 'If the publisher names an exchange, bind the queue to it.')
  }
}

/** `isFlowing`: the queue delivered messages during the check, so a full window may only be a busy one. */
function checkConsumer({ name }: Queue, facts: readonly Facts[], isComplete: boolean, isFlowing: boolean): readonly Finding[] {
  const consuming = facts.filter(({ consumers }) => consumers.length > 0)
  const consumers = consuming.flatMap((fact) => fact.consumers)
  if (consumers.length === 0) return isComplete && facts.length > 0 ? [checkAbsence(name, facts)] : []
  const blocking = isFlowing ? hint : cause
  if (consuming.every(({ isCongested }) => isCongested))
    return [
      blocking(
        'not-reading',
        'The client does not read its connection fast enough, so delivery is paused.',
        'Check the client and its network.',
      ),
    ]
  const held = counted(
    consumers.reduce((sum, { unacked }) => sum + unacked, 0),
    'unacknowledged message',
  )
  if (consumers.some(({ prefetch, unacked, isChannelFull }) => isChannelFull !== true && (prefetch === 0 || unacked < prefetch)))
    return [good('subscribed', `The client consumes '${name}', and holds ${held}.`)]
  const advice = 'The client must acknowledge or reject each message, and may be stuck. Disconnecting it requeues them.'
  const limit = consumers.some(({ isChannelFull }) => isChannelFull) ? 'and its channel is at' : 'which is'
  return [blocking('prefetch-full', `The client holds ${held}, ${limit} its prefetch limit, so delivery is paused.`, advice)]
}

function describeLimits(own: number, channel: number): string {
  if (channel === 0) return String(own || 'unlimited')
  return own === 0 ? `${channel} for the channel` : `${own}, and ${channel} for the channel`
}

function checkAbsence(name: string, facts: readonly Facts[]): Finding {
  if (facts.every(({ isDenied }) => isDenied)) {
    const [text, missingGrant] = [`The client may not read the queue '${name}'`, facts[0]?.missingGrant]
    if (missingGrant === undefined) return cause('denied', `${text}.`, 'Allow it to subscribe to the queue with an ACL rule.')
    const reason = `its user's RabbitMQ permissions do not grant it, because ${missingGrant}`
    return cause('denied', `${text}: ${reason}.`, 'Change them with robustmq ctl permissions put.')
  }
  if (facts.every(({ isLocked }) => isLocked)) return cause('exclusive-queue', `The queue '${name}' is exclusive to another connection.`)
  const others = quoted(facts.flatMap(({ queues }) => queues))
  const advice =
    'Unless it polls with basic.get, it must call basic.consume, and again after its channel was closed or the queue was deleted.'
  return cause('no-consumer', `The client has no consumer on '${name}'${others && `, only on ${others}`}.`, advice)
}

const argumentOf = (queue: Queue, name: string) => queue.policy?.get(name) ?? queue.arguments.get(name)

function checkCompetitors(queue: Queue, facts: readonly Facts[], { consumers = 0, unacked = 0 }: Stats): readonly Finding[] {
  const own = facts.flatMap((fact) => fact.consumers)
  if (own.length === 0 || consumers <= own.length) return []
  const held = Math.max(
    0,
    own.reduce((rest, consumer) => rest - consumer.unacked, unacked),
  )
  const text = `The queue has ${counted(consumers - own.length, 'other consumer')}, with ${counted(held, 'unacknowledged message')}.`
  return argumentOf(queue, 'x-single-active-consumer')?.value === true
    ? [hint('single-active', text, 'With x-single-active-consumer, one consumer gets all messages until it leaves.')]
    : [hint('shared', text, 'Each message goes to one consumer. A client that must see every message needs its own queue.')]
}

function* checkMessages(queue: Queue, before: Stats, stats: Stats): Iterable<Finding> {
  const totalOf = ({ totals, ready }: Stats): number => totals?.published ?? ready
  const total = totalOf(stats)
  const added = Math.max(0, total - totalOf(before))
  if (total === 0)
    yield hint(
      'not-published',
      'No message has reached the queue.',
      "Send a test message with the publisher's exchange and routing key to see where it goes.",
    )
  else
    yield good(
      'published',
      `The queue has received ${counted(total, 'message')}, ${added} during this check, and has ${stats.ready} ready.`,
    )
  const ttlMs = integerOf(argumentOf(queue, 'x-message-ttl'))
  if (ttlMs !== undefined) yield hint('ttl', `Messages expire after ${ttlMs} ms in this queue (x-message-ttl).`)
  if (queue.type === 'stream')
    yield hint('stream-offset', 'The consumer of a stream gets only new messages, unless it sets x-stream-offset.')
}

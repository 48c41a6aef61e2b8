// SPDX-License-Identifier: Apache-2.0
// Describes RocketMQ connections, and diagnoses a consumer: ACLs, subscription, tag filter, competitors and the group's progress.

import { ROCKETMQ_TOPIC_NAME } from '#base/config/section/rocketmq-schema'
import {
  type ClientConnection,
  type ClientInspector,
  type ConnectionDetail,
  counted,
  type DeliveryQuestion,
  FINDING,
  type Finding,
  type ProbeRequest,
  quoted,
} from '#broker'
import { ScanBudget } from '#messaging'
import type { RocketmqContext } from '../context.ts'
import type { Groups } from '../group/compose-groups.ts'
import { groupAclName } from '../group/group.ts'
import { maySubscribe, resolveTopic, type Topic } from '../topic.ts'

interface Facts {
  /** The ACL names of the topic and groups that the client may not use. */
  readonly denied: readonly string[]
  readonly members: readonly { readonly group: string; readonly tags: string | undefined; readonly topics: readonly string[] }[]
}

const { cause, hint, good } = FINDING
const GROUPS_MAX = 3

export class RocketmqInspector implements ClientInspector<Facts> {
  readonly #context: RocketmqContext
  readonly #groups: Groups

  constructor(context: RocketmqContext, groups: Groups) {
    this.#context = context
    this.#groups = groups
  }

  async describe({ scopes = [] }: ClientConnection): Promise<ConnectionDetail> {
    const members = this.#groups.members.ofClients(scopes.map(({ principal }) => principal.clientId))
    const subscriptions = members.flatMap(({ group, clientId, type, tagFilters }) =>
      Array.from(tagFilters, ([name, tags]) => ({
        name,
        group,
        clientId,
        state: `${type} consumer, ${tags === '*' ? 'all tags' : `tags ${tags}`}`,
      })),
    )
    return { subscriptions }
  }

  probe(_connection: ClientConnection, { scope, topic: name }: ProbeRequest): Facts {
    const members = this.#groups.members.ofClients([scope.principal.clientId])
    const resources = members.map(({ group }) => groupAclName(group))
    if (ROCKETMQ_TOPIC_NAME.pattern.test(name)) resources.push(resolveTopic(this.#context, name).filter)
    return {
      denied: resources.filter((resource) => !maySubscribe(scope, resource)),
      members: members.map(({ group, tagFilters }) => ({ group, tags: tagFilters.get(name), topics: [...tagFilters.keys()] })),
    }
  }

  async diagnose({ clientId, topic: name, facts, isComplete, listen }: DeliveryQuestion<Facts>): Promise<readonly Finding[]> {
    if (!ROCKETMQ_TOPIC_NAME.pattern.test(name))
      return [
        cause(
          'no-topic',
          `A RocketMQ topic name has ${ROCKETMQ_TOPIC_NAME.expected}.`,
          'Give other topics a name: robustmq ctl rocketmq-topics create NAME FILTER',
        ),
      ]
    const topic = resolveTopic(this.#context, name)
    const denials = new Set(facts.flatMap(({ denied }) => denied))
    const findings = Array.from(denials, (denied) =>
      cause('denied', `The client may not subscribe to '${denied}'.`, 'Allow that with an ACL rule.'),
    )
    const members = facts.flatMap((fact) => fact.members)
    const subscribed = new Map(members.flatMap(({ group, tags }) => (tags === undefined ? [] : [[group, tags] as const])))
    if (isComplete && denials.size === 0 && subscribed.size === 0) {
      const others = quoted(members.flatMap(({ topics }) => topics)) || 'nothing'
      findings.push(
        members.length === 0
          ? cause('no-group', 'The client has not joined a consumer group.', 'It may be a producer, or its settings were refused.')
          : cause(
              'no-subscription',
              `The client subscribes to ${others}, and not to '${name}'.`,
              'Correct the subscription in the client.',
            ),
      )
    }
    const before = await this.#endOf(topic)
    await listen()
    for (const [group, tags] of [...subscribed].slice(0, GROUPS_MAX))
      findings.push(...(await this.#checkGroup(clientId, group, topic, tags)))
    const end = await this.#endOf(topic)
    if (end > before) return [...findings, good('published', `Messages are being sent to '${name}'.`)]
    if (end > 0) return [...findings, good('published', `'${name}' has messages, but none was added during this check.`)]
    const advice = 'Check the producer. A delayed message appears when it is due, and a transactional one when it is committed.'
    return [...findings, hint('not-published', `'${name}' has no stored messages.`, advice)]
  }

  /** Grows with every message of the topic. */
  async #endOf({ filter }: Topic): Promise<number> {
    const { rangeQueues, partitions } = this.#context.engine
    const logs = rangeQueues.logsOf(filter)
    await partitions.catchUp(logs)
    const ends = await Promise.all(logs.map((log) => partitions.endOfMatching(log, filter)))
    return ends.reduce<number>((sum, end) => sum + (end ?? 0), 0)
  }

  async #checkGroup(clientId: string, group: string, topic: Topic, tags: string): Promise<readonly Finding[]> {
    const { members, progress, store } = this.#groups
    const findings = [good('subscribed', `The client subscribes to '${topic.name}' in the group '${group}'.`)]
    if (tags !== '*')
      findings.push(
        hint(
          'tag-filter',
          `The client takes only the tags '${tags}'.`,
          'Its group skips other and untagged messages. Tags are case-sensitive.',
        ),
      )
    const others = (await members.inCluster([group])).answers.flatMap(({ value }) => value).filter((member) => member.clientId !== clientId)
    if (others.length > 0) {
      const text = `The group has other consumers: ${quoted(others.map((member) => member.clientId))}.`
      findings.push(hint('shared', text, 'Each message goes to one consumer. A client that must see every message needs its own group.'))
    }
    const { lag, inFlight } = await progress.lagOf({ group, topic }, new ScanBudget(this.#context.ports.clock))
    if (inFlight > 0) {
      const text = `The group has ${counted(inFlight, 'message')} in flight: unacknowledged, awaiting a retry, or behind another of the same message group.`
      findings.push(
        hint(
          'in-flight',
          text,
          `Such a message returns after its invisible duration, and is dead-lettered after ${store.get(group).attemptsMax} attempts.`,
        ),
      )
    }
    if (lag > inFlight)
      findings.push(
        hint(
          'lag',
          `The group has yet to receive ${counted(lag - inFlight, 'message')}.`,
          'If this keeps growing, the client polls too slowly or not at all.',
        ),
      )
    if (lag === 0) findings.push(good('caught-up', 'The group has no backlog, so only new messages are delivered.'))
    return findings
  }
}

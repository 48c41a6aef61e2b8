// SPDX-License-Identifier: Apache-2.0
// DeleteTopics, by name or by id.

import { api } from '../../codec/api.ts'
import { array, int16, int32, list, NO_UUID, nullableString, string, uuid } from '../../codec/field.ts'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { CHANGES_MAX } from '../../codec/wire-reader.ts'
import { type KafkaPermissions, type Service, serve } from '../../service.ts'
import { Refusal, unknownTopic, unknownTopicId } from '../refusal.ts'
import type { TopicDeps } from '../topic-deps.ts'
import type { Topics } from '../topics.ts'
import { authorizeManage, checkMutationRate, eachOnce, errorOf } from './outcomes.ts'

export const DELETE_TOPICS = api(
  { name: 'DeleteTopics', key: 20, versions: [0, 6], flexibleFrom: 4, elementsMax: CHANGES_MAX },
  {
    topics: list({ name: nullableString.or(null), id: uuid.or(NO_UUID) }).since(6, []),
    names: array(string).until(5, []),
    timeoutMs: int32.or(60_000),
  },
  {
    throttleMs: int32.since(1, 0),
    topics: list({ name: nullableString, id: uuid.since(6, NO_UUID), error: int16, message: nullableString.since(5, null) }),
  },
)

interface Named {
  readonly name: string | null
  readonly id: string
}

export const deleteTopicsService = ({ topics }: TopicDeps): Service =>
  serve(DELETE_TOPICS, async (request, call) => {
    const throttled = checkMutationRate(call, 5)
    const outcomes = await eachOnce(
      [...request.topics, ...request.names.map((name) => ({ name, id: NO_UUID }))],
      ({ name, id }) => `${id}${name}`,
      async (wanted) => {
        const topic = wanted.name === null ? topics.byId(wanted.id) : topics.byName(wanted.name)
        const outcome = throttled ?? (await remove(topics, call.caller.permissions, wanted))
        if (!(outcome instanceof Refusal)) call.quota?.chargeMutation(topic?.partitionCount ?? 1)
        return outcome
      },
    )
    const named = (wanted: Named): Named => {
      const topic = topics.byId(wanted.id)
      return topic !== undefined && call.caller.permissions.can('describe', 'topic', topic.name, topic.filter)
        ? { ...wanted, name: topic.name }
        : wanted
    }
    return {
      topics: outcomes.map(([wanted, outcome]) => ({ ...(outcome instanceof Refusal ? named(wanted) : outcome), ...errorOf(outcome) })),
    }
  })

/** Resolves with the deleted topic's name and id. */
async function remove(topics: Topics, permissions: KafkaPermissions, { name, id }: Named): Promise<Named | Refusal> {
  if ((name === null) === (id === NO_UUID))
    return new Refusal(KAFKA_ERROR.invalidRequest, 'Exactly one of topic name and id must be given.')
  if (name !== null) {
    const known = topics.byName(name)?.id ?? NO_UUID
    const refusal = authorizeManage(permissions, 'delete', topics, name)
    if (refusal !== undefined) return known === NO_UUID && permissions.can('describe', 'topic', name) ? unknownTopic(name) : refusal
    return (await topics.changes.remove(name)) ?? { name, id: known }
  }
  await topics.upToDate()
  const topic = topics.byId(id)
  if (topic === undefined) return unknownTopicId()
  return (
    authorizeManage(permissions, 'delete', topics, topic.name) ?? (await topics.changes.remove(topic.name, id)) ?? { name: topic.name, id }
  )
}

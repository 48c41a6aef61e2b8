// SPDX-License-Identifier: Apache-2.0
// Admin API routes for RocketMQ consumer groups. They work on every node, whether or not it serves RocketMQ clients.

import * as z from 'zod'
import { ROCKETMQ_TOPIC_NAME } from '#base/config/section/rocketmq-schema'
import { formatDuration, parseDuration } from '#base/config/text/duration'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import { MOVE, MOVE_COUNT, moveJson } from '#contract/http/move'
import { lossOf } from '#contract/http/preview'
import {
  type ApiRoute,
  invalidField,
  missingIn,
  plannedRoute,
  type RouteSource,
  TYPED_TIME_FORMS,
  tenantRoute,
  typedTime,
} from '#contract/http/route'
import type { Row } from '#contract/resource/binding'
import type { ItemOf, ShownOf } from '#contract/resource/resource'
import { notFound, resourceRoutes } from '#contract/resource/resource-routes'
import { ROCKETMQ_GROUPS } from '#contract/resource/rocketmq-groups'
import { ScanBudget } from '#messaging'
import type { RocketmqContext } from '../context.ts'
import type { Groups } from '../group/compose-groups.ts'
import { type Group, type GroupSettings, INVISIBLE_MS_MAX, NEW_GROUP } from '../group/group.ts'
import type { Members } from '../group/members.ts'
import { isRetryTopic, redriveSubscriptionOf } from '../group/retry-topic.ts'
import { resolveTopic, type Topic } from '../topic.ts'
import { TopicWriter } from '../topic-writer.ts'
import { Redrive } from './redrive.ts'

type Item = ItemOf<typeof ROCKETMQ_GROUPS>
type Shown = ShownOf<typeof ROCKETMQ_GROUPS>

const RESET_TARGET = z.string().transform((text, check) => {
  const target = text === 'earliest' || text === 'latest' ? text : typedTime(text)
  if (target === undefined) check.addIssue(`expected "earliest", "latest", or a time as ${TYPED_TIME_FORMS}`)
  return target ?? z.NEVER
})

const RESET = z
  .strictObject({
    to: RESET_TARGET.describe(`"earliest", "latest", or a time as ${TYPED_TIME_FORMS}.`),
    topic: z
      .string()
      .regex(ROCKETMQ_TOPIC_NAME.pattern, `expected ${ROCKETMQ_TOPIC_NAME.expected}`)
      .optional()
      .describe('Defaults to all topics of the group. If given, a missing group is created.'),
  })
  .meta({ examples: [{ to: 'latest', topic: 'orders' }] })

const REDRIVE = z.strictObject({ count: MOVE_COUNT }).meta({ examples: [{ count: 100 }] })

const ACTION = {
  method: 'post',
  tag: ROCKETMQ_GROUPS.tag,
  role: 'operator',
  tenancy: 'per-tenant',
  params: z.object(ROCKETMQ_GROUPS.key),
  failures: [ERROR_CODES.notFound, ERROR_CODES.conflict, ERROR_CODES.quotaExceeded],
} as const

export function rocketmqGroupRoutes(context: RocketmqContext, groups: Groups): readonly RouteSource[] {
  const writer = new TopicWriter(context)
  return [() => [...groupRoutes(context, groups), resetRoute(context, groups), redriveRoute(context, groups, writer)]]
}

function groupRoutes({ config, ports }: RocketmqContext, groups: Groups): readonly ApiRoute[] {
  const { store } = groups
  return resourceRoutes<typeof ROCKETMQ_GROUPS, Row<Group>>(ROCKETMQ_GROUPS, {
    all: () => store.current(),
    find: async ({ name }) => {
      const group = (await store.current()).get(name)
      return group && [name, group]
    },
    itemOf: ([name, group]) => ({ name, settings: settingsJson(group) }),
    show: async ([name, group]) => {
      const budget = new ScanBudget(ports.clock)
      const progress = await describe(groups, name, await groups.members.inCluster([name]), budget)
      return {
        ...progress,
        settings: settingsJson(group),
        deadLetters: (await groups.progress.lagOf(redriveSubscriptionOf(name), budget)).lag,
      }
    },
    list: async ({ after = '', limit = Number.POSITIVE_INFINITY }) => {
      const all = await store.current()
      const rest = [...all.keys()].filter((name) => name > after).sort()
      const names = rest.slice(0, limit)
      const members = await groups.members.inCluster(names)
      const budget = new ScanBudget(ports.clock)
      const described = await Promise.all(names.map((name) => describe(groups, name, members, budget)))
      const data = described.map(({ subscriptions: _, consumers: __, ...summary }) => summary as Shown)
      return { data, meta: { next: rest.length > limit ? names.at(-1) : undefined, total: all.size, ...missingIn(members.missing) } }
    },
    check: ({ name, settings }) => ({ name, settings: settingsJson(settingsOf(settings, 'body.settings')) }),
    plan: ({ name, settings }, _, { options }) => {
      const changed = settingsOf({ ...settings, ...options }, 'body')
      return { commit: (precondition) => store.configure(name, changed, (group) => precondition(group && [name, group])) }
    },
    planDeletion: async ([name, { topics }]) => {
      if ((await groups.members.inCluster([name])).answers.some(({ value }) => value.length > 0))
        throw new PlatformError(ERROR_CODES.conflict, `the group '${name}' has consumers; stop them first`)
      const message = `returning consumers of group '${name}' skip its backlog, because rocketmq.group_start is "latest"`
      return {
        effects: async ({ estimate }) =>
          config().rocketmq.groupStart === 'earliest'
            ? []
            : lossOf('backlog-loss', message, await estimate(backlogOf(groups, ports.clock, name, topics))),
        commit: (precondition) => store.delete(name, (group) => precondition(group && [name, group])),
      }
    },
  })
}

const resetRoute = ({ shared, ports: { clock } }: RocketmqContext, groups: Groups): ApiRoute =>
  plannedRoute(
    { ...ACTION, path: '/rocketmq/groups/{name}/reset', summary: 'Set the position of a RocketMQ group', body: RESET, risk: 'data-loss' },
    async ({ params: { name }, body }) => {
      const group = body.topic === undefined ? await requireGroup(groups, name) : (await groups.store.current()).get(name)
      const to = typeof body.to === 'string' ? body.to : body.to(clock.realtime())
      // Replaying a retry topic would deliver its messages twice, because their originals are replayed too.
      const isReset = ({ filter }: Topic): boolean => to === 'latest' || !isRetryTopic(filter)
      const topics = group?.topics.filter((topic) => topic.name === (body.topic ?? topic.name) && isReset(topic)) ?? []
      return {
        effects: async ({ estimate }) => {
          if (to === 'earliest') return []
          const backlog = await estimate(backlogOf(groups, clock, name, topics))
          if (to === 'latest') return lossOf('backlog-loss', `group '${name}' skips messages that it has not consumed`, backlog)
          if (backlog?.messages === 0) return []
          return lossOf('backlog-loss', `group '${name}' skips any unconsumed messages from before ${formatRfc3339(to)}`)
        },
        commit: async () => {
          const added = body.topic !== undefined && topics.length === 0 ? [resolveTopic({ shared }, body.topic)] : []
          for (const topic of [...topics, ...added]) await groups.store.reset({ group: name, topic }, to)
        },
      }
    },
  )

async function backlogOf({ progress }: Groups, clock: Clock, group: string, topics: readonly Topic[]): Promise<{ messages: number }> {
  const budget = new ScanBudget(clock)
  let messages = 0
  for (const topic of topics) messages += (await progress.lagOf({ group, topic }, budget)).lag
  return { messages }
}

function redriveRoute(context: RocketmqContext, groups: Groups, writer: TopicWriter): ApiRoute {
  const summary = 'Send the dead letters of a RocketMQ group back to that group'
  return tenantRoute(
    { ...ACTION, path: '/rocketmq/groups/{name}/redrive', summary, body: REDRIVE, reply: MOVE, risk: 'none' },
    async ({ params: { name }, body: { count }, caller }) => {
      await requireGroup(groups, name)
      const redrive = new Redrive(context, groups, writer, name)
      const waiting = await redrive.begin()
      const plan = {
        kind: 'rocketmq-dead-letters',
        from: name,
        total: Math.min(waiting, count ?? waiting),
        startedBy: caller.name,
      } as const
      return moveJson(await context.shared.moves.start(plan, (move) => redrive.run(move)))
    },
  )
}

async function requireGroup({ store }: Groups, name: string): Promise<Group> {
  const group = (await store.current()).get(name)
  if (group === undefined) throw notFound(ROCKETMQ_GROUPS, { name })
  return group
}

const settingsJson = ({ attemptsMax, retryDelayMs, retryDelayMsMax, consumeTimeoutMs }: GroupSettings): Shown['settings'] => ({
  attemptsMax,
  retryDelay: formatDuration(retryDelayMs),
  retryDelayMax: formatDuration(retryDelayMsMax),
  consumeTimeout: formatDuration(consumeTimeoutMs),
})

/** `field` is the place of the settings in the request. */
function settingsOf(json: Item['settings'], field: string): GroupSettings {
  const durationOf = (name: Exclude<keyof typeof json, 'attemptsMax'>, defaultMs: number): number => {
    const ms = json[name] === undefined ? defaultMs : (parseDuration(json[name]) ?? 0)
    if (ms >= 1 && ms <= INVISIBLE_MS_MAX) return ms
    throw invalidField(`${field}.${name}`, `expected a duration from 1ms to ${formatDuration(INVISIBLE_MS_MAX)}, such as "30s"`)
  }
  const retryDelayMs = durationOf('retryDelay', NEW_GROUP.retryDelayMs)
  const retryDelayMsMax = durationOf('retryDelayMax', NEW_GROUP.retryDelayMsMax)
  const consumeTimeoutMs = durationOf('consumeTimeout', NEW_GROUP.consumeTimeoutMs)
  if (retryDelayMs > retryDelayMsMax)
    throw invalidField(field, `retryDelay (${formatDuration(retryDelayMs)}) exceeds retryDelayMax (${formatDuration(retryDelayMsMax)})`)
  return { attemptsMax: json.attemptsMax ?? NEW_GROUP.attemptsMax, retryDelayMs, retryDelayMsMax, consumeTimeoutMs }
}

async function describe(
  { store, progress }: Groups,
  name: string,
  members: Awaited<ReturnType<Members['inCluster']>>,
  budget: ScanBudget,
): Promise<Omit<Shown, 'settings' | 'deadLetters'>> {
  const { topics } = store.get(name)
  const subscriptions: Shown['subscriptions'] = []
  for (const topic of topics) {
    const { isLagEstimated, ...lag } = await progress.lagOf({ group: name, topic }, budget)
    const row = isRetryTopic(topic.filter) ? subscriptions.findLast((one) => one.topic === topic.name) : undefined
    const counts = {
      lag: lag.lag + (row?.lag ?? 0),
      inFlight: lag.inFlight + (row?.inFlight ?? 0),
      ...(isLagEstimated && { isLagEstimated }),
    }
    if (row === undefined) subscriptions.push({ topic: topic.name, filter: topic.filter, ...counts })
    else Object.assign(row, counts)
  }
  const consumers = members.answers.flatMap(({ node, value }) =>
    value.flatMap(({ group, ...member }) => (group === name ? { ...member, node } : [])),
  )
  return {
    name,
    consumerCount: consumers.length,
    topics: [...new Set(topics.map((topic) => topic.name))],
    lag: subscriptions.reduce((sum, { lag }) => sum + lag, 0),
    ...(subscriptions.some(({ isLagEstimated }) => isLagEstimated) && { isLagEstimated: true }),
    inFlight: subscriptions.reduce((sum, { inFlight }) => sum + inFlight, 0),
    subscriptions,
    consumers,
  }
}

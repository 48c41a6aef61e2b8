// SPDX-License-Identifier: Apache-2.0
// The dry run of a mirror: what it would copy, which configs it would leave out, what would block it, and the disk space that it needs.
import { Semaphore } from '#base/async/semaphore'
import { groupBy } from '#base/collection/group-by'
import { isPlatformError, PlatformError } from '#base/error'
import type { Effect } from '#contract/change/effect'
import { listNames } from '#contract/change/name-list'
import type { MirrorSpec } from '#contract/client/kafka-mirror'
import { throwIfError } from '../client/client-error.ts'
import { KafkaClient, type TopicMetadata } from '../client/kafka-client.ts'
import { listOffsets } from '../client/offsets.ts'
import { OPERATION } from '../codec/acl-codes.ts'
import { DESCRIBE_LOG_DIRS } from '../topic/request/describe-cluster.ts'
import { METADATA } from '../topic/request/metadata.ts'
import { OPERATIONS_OMITTED } from '../topic/request/operations.ts'
import { NamePatterns } from './name-patterns.ts'
import type { Problem } from './problem.ts'
import { hiddenGroups, listGroups, readGroup } from './source-groups.ts'
import { hiddenTopics, sourceConfigs, sourceTopics } from './source-topics.ts'
import { configsOfCopy, type MirrorDeps, newCopy } from './topic-mirror.ts'
import { planTopic } from './topic-plan.ts'

/** A dry run answers one HTTP request. */
const TIMEOUT_MS_MAX = 10_000
const CONCURRENT_GROUPS = 16

const notice = (message: string): Effect => ({ kind: 'notice', message })
const wouldBlock = (reason: string): Effect => notice(`the mirror would be blocked: ${reason}`)
const blocksOf = (problems: ReadonlyMap<string, Problem>): Effect[] => Array.from(problems.values(), ({ reason }) => wouldBlock(reason))

export async function inspectSource(deps: MirrorDeps, spec: MirrorSpec): Promise<readonly Effect[]> {
  const client = new KafkaClient(deps.context.ports, { ...spec.source, timeoutMs: Math.min(spec.source.timeoutMs, TIMEOUT_MS_MAX) })
  try {
    return await orEffect(wouldBlock, async () => {
      const { copied, effects } = await inspectTopics(deps, spec, client)
      if (copied.length === 0) return [...effects, notice('the source has no topic that the mirror would copy')]
      return [
        ...effects,
        ...(await orEffect(wouldBlock, () => inspectSize(client, copied))),
        ...(await orEffect(wouldBlock, () => inspectGroups(client, new NamePatterns(spec.groups), copied))),
      ]
    })
  } finally {
    client.close()
  }
}

async function inspectTopics(deps: MirrorDeps, spec: MirrorSpec, client: KafkaClient) {
  const { topics } = deps
  await topics.upToDate()
  const patterns = new NamePatterns(spec.topics)
  const effects = blocksOf(await hiddenTopics(client, patterns))
  const copied: TopicMetadata[] = []
  for (const source of await sourceTopics(client, patterns)) {
    const plan = planTopic(spec.name, source, topics.stored(source.name) ?? topics.byName(source.name))
    if (typeof plan !== 'string') effects.push(wouldBlock(plan.reason))
    else if (plan !== 'promoted') copied.push(source)
  }
  const names = copied.map(({ name }) => name)
  const configs = await sourceConfigs(client, names)
  for (const source of copied) {
    const inspect = async (): Promise<readonly Effect[]> => {
      const described = configs.get(source.name) ?? []
      if (described instanceof PlatformError) throw described
      const copy = configsOfCopy(deps, source.name, described)
      if (topics.stored(source.name) === undefined) await newCopy(deps, spec.name, source, copy).create({ validateOnly: true })
      return copy.omissions.map((reason) => ({
        kind: 'no-effect',
        message: `a config of the topic '${source.name}' is not copied: ${reason}`,
      }))
    }
    effects.push(...(await orEffect(wouldBlock, inspect)))
  }
  const unreadable = await unreadableTopics(client, names)
  if (unreadable.length > 0) effects.push(wouldBlock(`the user lacks the permission Read on the topics ${listNames(unreadable)}`))
  return { copied, effects }
}

async function unreadableTopics(client: KafkaClient, names: readonly string[]): Promise<readonly string[]> {
  if (names.length === 0) return []
  const request = { topics: names.map((name) => ({ name })), allowsCreation: false, wantsTopicOperations: true }
  const { topics } = await client.requestAny(METADATA, request)
  return topics.flatMap(({ name, operations }) =>
    operations === OPERATIONS_OMITTED || operations & (1 << OPERATION.read) ? [] : (name ?? []),
  )
}

async function inspectSize(client: KafkaClient, topics: readonly TopicMetadata[]): Promise<readonly Effect[]> {
  const partitions = topics.flatMap(({ name, partitions }) =>
    partitions.map(({ index, leader }) => ({ topic: name, partition: index, leader })),
  )
  const sumOf = async (bound: 'earliest' | 'latest'): Promise<number> =>
    [...(await listOffsets(client, partitions, bound)).values()].reduce((sum, offset) => sum + offset, 0)
  const messages = -(await sumOf('earliest')) + (await sumOf('latest'))
  const copies = `the mirror would copy ${partitions.length} partitions of ${listNames(topics.map(({ name }) => name))}`
  const estimate = { topics: topics.length, messages }
  const withoutSize = (reason: string): Effect => ({ ...notice(`${copies}; their size on disk is unknown: ${reason}`), estimate })
  return await orEffect(withoutSize, async () => {
    let bytes = 0
    for (const [leader, led] of groupBy(partitions, (partition) => partition.leader)) {
      if (leader === undefined) continue
      const wanted = [...groupBy(led, ({ topic }) => topic)].map(([name, each]) => ({
        name,
        partitions: each.map(({ partition }) => partition),
      }))
      const { error, directories } = await client.request(leader, DESCRIBE_LOG_DIRS, { topics: wanted })
      throwIfError(error, 'describing the log directories')
      if (directories.length === 0) return [withoutSize('the source describes no log directory')]
      for (const replica of directories.flatMap((directory) => directory.topics.flatMap((topic) => topic.partitions)))
        if (!replica.isFuture) bytes += replica.bytes
    }
    return [{ ...notice(`${copies}, which take this much disk space for each replica`), estimate: { ...estimate, bytes } }]
  })
}

async function inspectGroups(client: KafkaClient, patterns: NamePatterns, topics: readonly TopicMetadata[]): Promise<readonly Effect[]> {
  const names = new Set(topics.map(({ name }) => name))
  const requests = new Semaphore(CONCURRENT_GROUPS)
  const copied: string[] = []
  const inspect = async (group: string): Promise<readonly Effect[]> => {
    if ((await readGroup(client, group)).offsets.some(({ topic }) => names.has(topic))) copied.push(group)
    return []
  }
  const groups = new Set([...patterns.literals, ...(await listGroups(client, patterns))])
  const problems = await Promise.all([...groups].map((group) => requests.run(() => orEffect(wouldBlock, () => inspect(group)))))
  const summary =
    copied.length > 0
      ? `the mirror would copy the offsets of the groups ${listNames(copied.sort())}`
      : 'no selected group has offsets in these topics'
  return [...blocksOf(await hiddenGroups(client, patterns)), ...problems.flat(), notice(summary)]
}

async function orEffect(effectOf: (reason: string) => Effect, inspect: () => Promise<readonly Effect[]>): Promise<readonly Effect[]> {
  try {
    return await inspect()
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return [effectOf(error.message)]
  }
}

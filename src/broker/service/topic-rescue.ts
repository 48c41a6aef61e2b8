// SPDX-License-Identifier: Apache-2.0
// Rescues the stored messages of MQTT topics by publishing them under a prefix, so that old commands reach no device. Each copy is marked
// with the original's log and position, by which the target's log drops what a resumed rescue sends again (D-2200).
import { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { isInternalTopic, isValidFilter, isValidTopic, TOPIC_BYTES_MAX } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Move } from '#contract/client/move'
import { type PreparedRescue, type Rescue, type RescueKind, type RescueRequest, targetOf } from '#contract/client/rescue'
import { RESCUED_PREFIX } from '#contract/record/copy-origin'
import { SESSION_UIDS_END } from '#contract/record/session'
import type { OutgoingMessage } from '#messaging'
import { type ExportedMessage, type ExportProgress, TopicExport } from '../admin/topic-export.ts'
import type { BrokerServices } from '../protocol.ts'

/** Above the publisher ids of sessions and connectors. */
const PUBLISHERS_FIRST = SESSION_UIDS_END + 2 ** 51
const BATCH_MESSAGES = 1_000
const BATCH_BYTES = 256 * 1024

type Source = ReturnType<typeof topicSource>
type Original = Omit<ExportedMessage, 'properties'>

export const topicRescue = (services: BrokerServices): RescueKind<Source> => ({
  kind: 'topic',
  source: topicSource(services),
  rowOf: async () => undefined,
  checkTarget: (request, unfinished) => checkTarget(services, request, unfinished !== undefined),
  prepare: (rescue) => prepare(services, rescue),
})

const hasExpired = ({ expiryMs }: Original, atMs: number): boolean => expiryMs !== 0 && expiryMs <= atMs

function topicSource({ shared, ports }: BrokerServices) {
  const { store } = shared.messaging
  const topics = new TopicExport(store, new LoopShare(ports.clock))
  const read = async (filter: string, atMs: number, progress?: ExportProgress) => {
    const { messages, next } = await topics.page({ filter, fromMs: 0, toMs: Number.POSITIVE_INFINITY }, progress)
    const kept = messages.filter((message) => !hasExpired(message, atMs) && !isInternalTopic(message.topic))
    return { messages: kept.map(({ properties: _, ...message }): Original => message), next }
  }
  return {
    open: async (): Promise<void> => {},
    logsOf: async ({ name }: RescueRequest) => store.logsOf(name).flatMap((log) => (log.partition || log.holdsPartitions ? [] : log.id)),
    read,
    async describe(filter: string, atMs: number) {
      const found = { total: 0, bytes: 0, longest: '' }
      let progress: ExportProgress | undefined
      do {
        const { messages, next } = await read(filter, atMs, progress)
        for (const { topic, headers, payload } of messages) {
          found.total++
          found.bytes += headers.length + payload.length
          if (topic.length > found.longest.length) found.longest = topic
        }
        progress = next
      } while (progress !== undefined)
      return found
    },
  }
}

async function checkTarget({ topics, meta, ports }: BrokerServices, request: RescueRequest, isUnfinished: boolean): Promise<boolean> {
  const { name, as, isMerge } = request
  if (!isValidFilter(name)) throw new PlatformError(ERROR_CODES.invalid, `'${name}' is no topic filter`)
  if (as !== undefined && (!as.endsWith('/') || !isValidTopic(as, TOPIC_BYTES_MAX) || as.startsWith('$')))
    throw new PlatformError(ERROR_CODES.invalid, `--as takes a prefix that ends with '/', without wildcards and without a leading '$'`)
  const filter = targetOf(request)
  let taken = (await meta.retained(filter, undefined, 1, ports.clock.realtime()))[0]?.topic
  let after: string | undefined
  do {
    const page = await topics.topicPage(after, 1, filter)
    taken ??= page.topics[0]?.topic
    after = page.next
  } while (taken === undefined && after !== undefined)
  if (taken === undefined || isUnfinished || isMerge) return taken !== undefined && isUnfinished
  const advice = as === undefined ? '--merge appends to it, and --as picks another prefix' : 'pick another prefix'
  throw new PlatformError(ERROR_CODES.conflict, `the topic '${taken}' exists already: ${advice}`)
}

async function prepare(services: BrokerServices, rescue: Rescue<Source>): Promise<PreparedRescue> {
  const { name, as } = rescue.request
  const { total, bytes, longest } = await rescue.source.describe(name, rescue.takenAtMs)
  if (total === 0)
    throw new PlatformError(ERROR_CODES.notFound, `the backup of ${formatRfc3339(rescue.takenAtMs)} has no stored messages of '${name}'`)
  const problem = obstacleTo(services, (as ?? RESCUED_PREFIX) + longest)
  if (problem !== undefined) throw new PlatformError(ERROR_CODES.conflict, problem)
  if (bytes > (services.shared.quota?.storage.copySpace('log') ?? bytes))
    throw new PlatformError(ERROR_CODES.quotaExceeded, `the messages take ${bytes} bytes, more than the tenant's stored_bytes leaves`)
  const notes = as === undefined ? [] : [`any client with permission to read '${as}#' can read the copies`]
  return { total, bytes, notes, copy: (move) => copy(services, rescue, move) }
}

function obstacleTo({ shared }: BrokerServices, topic: string): string | undefined {
  if (!isValidTopic(topic, TOPIC_BYTES_MAX)) return 'a topic is too long for the prefix'
  const { storage, offline } = shared.messaging.router.policyOf(topic)
  return storage === 'memory' || !offline ? `the settings of '${topic}' do not store its messages` : undefined
}

async function copy(services: BrokerServices, rescue: Rescue<Source>, move: Move): Promise<void> {
  const { request, source, takenAtMs } = rescue
  const publisher = PUBLISHERS_FIRST + rescue.id
  const obstacles = new Map<string, string | undefined>()
  let progress: ExportProgress | undefined
  if (rescue.saved === 'copied') move.onMoved(move.remaining)
  else
    do {
      const { messages, next } = await source.read(request.name, takenAtMs, progress)
      const floors = new Map<LogId, Position>(messages.toReversed().map(({ log, offset }) => [log, offset]))
      let batch: OutgoingMessage[] = []
      let bytes = 0
      obstacles.clear()
      for (const [at, { log, offset, storedMs, expiryMs, qos, retain, headers, payload, ...original }] of messages.entries()) {
        const topic = (request.as ?? RESCUED_PREFIX) + original.topic
        if (!obstacles.has(topic)) obstacles.set(topic, obstacleTo(services, topic))
        const obstacle = obstacles.get(topic)
        const mark = { origin: log, position: offset, index: 0, floor: floors.get(log) ?? 0 }
        const expiresMs = expiryMs && Math.floor(services.ports.clock.realtime()) + Math.max(1, expiryMs - storedMs)
        if (obstacle !== undefined) move.onSkipped(1, obstacle)
        else batch.push({ topic, qos, qosFloor: 0, retain, publisher, expiryMs: expiresMs, sequence: -1, headers, payload, mark })
        bytes += headers.length + payload.length
        if (batch.length < BATCH_MESSAGES && bytes < BATCH_BYTES && at < messages.length - 1) continue
        await publish(services, batch, bytes, move)
        if (move.isInterrupted) return
        batch = []
        bytes = 0
      }
      progress = next
    } while (progress !== undefined)
  await rescue.save('copied')
  await services.shared.messaging.store.forgetOrigins(publisher)
}

/** Each log stores all of its part of the batch or none, so a retry keeps the order. */
async function publish({ shared }: BrokerServices, batch: readonly OutgoingMessage[], bytes: number, move: Move): Promise<void> {
  const scope = shared.scopes.http
  while (!move.isInterrupted) {
    let problem = scope.refusal()
    const outcomes = problem === undefined ? await scope.submitAll(batch) : []
    const refused: string[] = []
    for (const outcome of outcomes)
      if (outcome.kind === 'rejected' && outcome.reason === 'invalid') refused.push(outcome.problem)
      else if (outcome.kind !== 'appended') problem ??= (outcome.kind === 'rejected' && outcome.problem) || 'a log does not accept writes'
    if (problem === undefined) {
      scope.charge(batch.length, bytes)
      if (refused[0] !== undefined) move.onSkipped(refused.length, refused[0])
      return move.onMoved(batch.length - refused.length)
    }
    if (!(await move.mayRetry('unavailable'))) move.stop(problem)
  }
}

// SPDX-License-Identifier: Apache-2.0
// Adds the partition of __consumer_offsets, which has no log, to the responses of Fetch.
import type { RequestOf, ResponseOf } from '../codec/api.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import type { Call, Caller } from '../service.ts'
import { type KafkaTopics, OFFSETS_TOPIC } from '../topic/topic.ts'
import { awaitDeliveries, mustAwaitDeliveries } from './delivery-wait.ts'
import type { FETCH } from './fetch-api.ts'
import type { FetchService } from './fetch-service.ts'
import type { PartitionLookup } from './partition-lookup.ts'
import { codeOfFailure } from './read-failure.ts'
import type { TimedOffset } from './time-search.ts'

type Request = RequestOf<typeof FETCH>
type Response = ResponseOf<typeof FETCH>
type RequestedTopic = Request['topics'][number]
type Wanted = RequestedTopic['partitions'][number]
type Result = Response['topics'][number]['partitions'][number]

export interface GeneratedPage {
  readonly batch: Buffer | undefined
  readonly messages: number
  /** The high watermark. */
  readonly end: number
}

/** Its first offset is 0, and its records depend on the caller. Rejections are retriable. */
export interface GeneratedPartition {
  /** How often it can grow. Nothing wakes a fetch when it does. */
  readonly pollMs: number
  /** Undefined for an offset that is out of range. */
  read(caller: Caller, offset: number, bytesMax: number): Promise<GeneratedPage | undefined>
  end(caller: Caller): Promise<number>
  firstSince(caller: Caller, timeMs: number): Promise<TimedOffset | undefined>
}

interface GeneratedFetchDeps {
  readonly topics: Pick<KafkaTopics, 'byName'>
  readonly lookup: PartitionLookup
  readonly fetches: FetchService
  readonly generated: GeneratedPartition
}

export function withGeneratedPartition(deps: GeneratedFetchDeps): Pick<FetchService, 'answer'> {
  const isInternal = ({ name, id }: RequestedTopic): boolean =>
    id === OFFSETS_TOPIC.id || (name === OFFSETS_TOPIC.name && deps.topics.byName(name)?.isInternal === true)
  return {
    answer(request, call) {
      const internal = request.topics.find(isInternal)
      if (internal === undefined) return deps.fetches.answer(request, call)
      return answerBoth(deps, internal, { ...request, topics: request.topics.filter((topic) => !isInternal(topic)) }, call)
    },
  }
}

/** The fetch of the other topics does the waiting, even if there are none. */
async function answerBoth(deps: GeneratedFetchDeps, internal: RequestedTopic, others: Request, call: Call): Promise<Response> {
  const { caller, quota } = call
  if (mustAwaitDeliveries(caller) && !(await awaitDeliveries(caller))) return { topics: [] }
  const limit = Math.min(others.bytesMax, quota?.fetchBytesMax ?? others.bytesMax, caller.scope?.deliveryBytesMax ?? others.bytesMax)
  const [found = []] = await deps.lookup.find<Wanted, Wanted | Result>(
    [internal],
    caller,
    (_topic, wanted) => wanted,
    (error, { index }) => ({ index, error, records: [] }),
  )
  // There is one partition, which is read once however often the request names it.
  const wanted = found.find((one) => 'offset' in one)
  const own = wanted && (await read(deps, caller, wanted, limit))
  const partitions = [...(own === undefined ? [] : [own]), ...found.filter((one) => 'error' in one)]
  const bytes = own?.records?.length ?? 0
  const isReady = bytes > 0 || partitions.some(({ error }) => error !== KAFKA_ERROR.none)
  const waitMsMax = isReady ? 0 : Math.min(others.waitMsMax, deps.generated.pollMs)
  // With its own epoch, a sessionless request without topics would pass for a closing fetch, which does not wait.
  const response = await deps.fetches.answer(
    { ...others, waitMsMax, sessionEpoch: 0, bytesMax: Math.max(0, others.bytesMax - bytes) },
    call,
  )
  return { ...response, topics: [{ name: internal.name, id: internal.id, partitions }, ...response.topics] }
}

async function read({ generated, fetches }: GeneratedFetchDeps, caller: Caller, wanted: Wanted, limit: number): Promise<Result> {
  const { index, offset, bytesMax } = wanted
  const page = await generated.read(caller, offset, Math.min(bytesMax, limit)).catch((error: unknown) => codeOfFailure(error, caller))
  if (typeof page !== 'object') return { index, error: page ?? KAFKA_ERROR.offsetOutOfRange, records: [] }
  const { batch, messages, end } = page
  fetches.onSent(caller, messages, batch?.length ?? 0)
  return { index, error: KAFKA_ERROR.none, highWatermark: end, lastStableOffset: end, firstOffset: 0, records: batch ?? [] }
}

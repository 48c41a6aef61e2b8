// SPDX-License-Identifier: Apache-2.0
// Rescues a queue or stream: declares it, stores its messages in order, and then binds it, so that no new message overtakes an old one.
// The n-th message always has the sequence n of the rescue's origin, so the queue drops what a resumed rescue sends again.
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Move } from '#contract/client/move'
import type { BrowseCursor } from '#contract/client/queue-client'
import type { PreparedRescue, Rescue, RescueKind, RescueRequest, RestoredQueues, UnsettledMessage } from '#contract/client/rescue'
import { AmqpError, describeResource } from '../codec/amqp-error.ts'
import { stringField } from '../codec/field-table.ts'
import { decodeMessage } from '../message.ts'
import { browseStream, type Streams } from '../stream/streams.ts'
import { queueTypeOf } from '../topology/arguments.ts'
import { type BindingDeclaration, DEFAULT_VHOST, type Queue, type QueueDeclaration } from '../topology/model.ts'
import { storageOf } from '../topology/queue-storage.ts'
import { bindingRowOf, declaredRowOf, keyOf, loadTable, TABLE_NAME } from '../topology/rows.ts'
import { checkNotReserved, checkQueueEquivalence, RESERVED_PREFIX } from '../topology/validation.ts'
import { OrderedWriter, type Routed, type WriterDeps } from './ordered-writer.ts'

const PAGE_MESSAGES = 2_000
const PAGE_BYTES = 1024 * 1024
const NAME_BYTES_MAX = 255

/** The target, and how many messages of the source have been read and, of those, stored. */
interface Progress {
  readonly uid: number
  readonly read: number
  readonly stored: number
}

type Source = ReturnType<typeof queueSource>
type Description = Awaited<ReturnType<Source['describe']>>

export const queueRescue = (deps: WriterDeps, streams: Streams): RescueKind<Source> => ({
  kind: 'queue',
  source: queueSource(deps, streams),
  async rowOf({ vhost = DEFAULT_VHOST, name }) {
    await deps.topology.upToDate()
    const liveId = deps.topology.catalog.queue(vhost, name)?.uid
    return { table: TABLE_NAME, key: keyOf({ kind: 'queue', vhost, name }), idMember: 'uid', liveId }
  },
  checkTarget: (request, unfinished) => withPlatformErrors(() => checkTarget(deps, request, unfinished)),
  prepare: (rescue) => withPlatformErrors(() => prepare(deps, rescue)),
})

function queueSource({ topology, engine }: WriterDeps, streams: Streams) {
  let queues: RestoredQueues | undefined
  let reading: AsyncIterator<UnsettledMessage, void> | undefined
  const find = ({ vhost = DEFAULT_VHOST, name }: RescueRequest): Queue | undefined => topology.catalog.queue(vhost, name)
  const queueOf = (request: RescueRequest): Queue => must(find(request), 'the queue was found before')
  async function* messagesOf(queue: Queue): AsyncGenerator<UnsettledMessage, void> {
    if (queue.id.home !== undefined) return
    if (queue.type !== 'stream') return yield* must(queues, 'the source is open').messagesOf(queue.id)
    let cursor: BrowseCursor | undefined
    do {
      const page = await browseStream(engine, queue, cursor, PAGE_BYTES)
      for (const { headers, payload } of page.messages) yield { headers, payload, isDiscarded: false }
      cursor = page.next
    } while (cursor !== undefined)
  }
  return {
    async open(restored: RestoredQueues): Promise<void> {
      queues = restored
      await topology.load()
      await streams.start()
    },
    async logsOf(request: RescueRequest) {
      const id = find(request)?.id
      return id && (id.home === undefined ? [id.log] : [])
    },
    async describe(request: RescueRequest) {
      const queue = queueOf(request)
      const counts = { total: 0, bytes: 0, discarded: 0 }
      for await (const { headers, payload, isDiscarded } of messagesOf(queue)) {
        counts.total++
        counts.bytes += headers.length + payload.length
        counts.discarded += Number(isDiscarded)
      }
      const { type, isExclusive, deadLetter, fixedPolicy } = queue
      return {
        ...{ ...counts, type, isExclusive, row: declaredRowOf(queue, queue.uid), hasFixedPolicy: fixedPolicy !== undefined },
        storage: storageOf(queue),
        isDeadLetterKeyDenied: deadLetter?.isKeyDenied === true && queue.arguments.has('x-dead-letter-routing-key'),
        bindings: Array.from(topology.catalog.bindingsTo(queue), bindingRowOf),
        firstOffset: type === 'stream' ? ((await browseStream(engine, queue, undefined, 1)).messages[0]?.position ?? 0) : 0,
      }
    },
    async seek(request: RescueRequest, count: number): Promise<void> {
      reading = messagesOf(queueOf(request))
      for (let left = count; left > 0; left--) await reading.next()
    },
    /** Empty at the end. */
    async read(): Promise<readonly UnsettledMessage[]> {
      const page: UnsettledMessage[] = []
      for (let bytes = 0; bytes < PAGE_BYTES && page.length < PAGE_MESSAGES; ) {
        const { value } = await must(reading, 'a read follows a seek').next()
        if (value === undefined) break
        page.push(value)
        bytes += value.headers.length + value.payload.length
      }
      return page
    },
  }
}

async function checkTarget({ topology }: WriterDeps, request: RescueRequest, unfinished: { readonly saved: unknown } | undefined) {
  const { vhost = DEFAULT_VHOST, as, name, isMerge } = request
  if (as !== undefined) checkNotReserved('queue', as)
  if (as !== undefined && Buffer.byteLength(as) > NAME_BYTES_MAX)
    throw new PlatformError(ERROR_CODES.invalid, `the name of a queue has at most ${NAME_BYTES_MAX} bytes`)
  await topology.upToDate()
  if (!topology.vhosts.has(vhost) && !topology.catalog.isUsed(vhost))
    throw new PlatformError(ERROR_CODES.notFound, `there is no vhost '${vhost}': create it first`)
  const target = topology.catalog.queue(vhost, as ?? name)
  if (target === undefined) return false
  const saved = unfinished?.saved as Progress | undefined
  // The attempt may have ended between its declaration and its first save.
  if (unfinished !== undefined && (saved?.uid ?? target.uid) === target.uid) return true
  if (isMerge) return false
  const advice = as === undefined ? '--merge appends to it, and --as picks another name' : 'pick another name'
  throw new PlatformError(ERROR_CODES.conflict, `${describeResource('queue', vhost, target.name)} exists already: ${advice}`)
}

async function prepare(deps: WriterDeps, rescue: Rescue<Source>): Promise<PreparedRescue> {
  const { topology, shared } = deps
  const { request } = rescue
  const found = await rescue.source.describe(request)
  const declaration = declarationOf(deps, request, found)
  const { vhost, name } = declaration
  const existing = topology.catalog.queue(vhost, name)
  const isServerNamed = name.startsWith(RESERVED_PREFIX)
  if (existing === undefined) topology.validateQueue(declaration, isServerNamed)
  else checkQueueEquivalence(existing, declaration)
  if (found.bytes > (shared.quota?.storage.copySpace(found.type === 'stream' ? 'log' : 'queue') ?? found.bytes))
    throw new PlatformError(ERROR_CODES.quotaExceeded, `the messages take ${found.bytes} bytes, more than the tenant's stored_bytes leaves`)
  const bindings: BindingDeclaration[] = []
  const keepsOffsets = !request.isMerge && deps.meta.compatibility.allows('copiedTopics')
  const notes = notesOf(found, keepsOffsets)
  const present = Array.from(existing === undefined ? [] : topology.catalog.bindingsTo(existing), bindingRowOf)
  for (const row of request.as === undefined ? found.bindings : []) {
    if (present.some((own) => own.source === row.source && own.routingKey === row.routingKey && own.arguments === row.arguments)) continue
    const lacks = `the binding to '${row.source}' with the key '${row.routingKey}' is not restored`
    if (topology.catalog.exchange(vhost, row.source) === undefined) notes.push(`${lacks}: the exchange is missing`)
    else if (request.isMerge && existing !== undefined) notes.push(`${lacks}: a merge changes no bindings`)
    else bindings.push({ ...row, arguments: loadTable(row.arguments) })
  }
  const copy = async (move: Move): Promise<void> => {
    const queue = existing ?? (await topology.declareQueue(declaration, undefined, isServerNamed)).queue
    if (keepsOffsets && found.firstOffset > 0 && rescue.saved === undefined) await startAt(deps, queue, found.firstOffset)
    await copyMessages(deps, rescue, queue, move)
    for (const binding of bindings) if (!move.isInterrupted) await topology.bind(binding, undefined)
  }
  return { total: found.total, bytes: found.bytes, notes, copy: (move) => withPlatformErrors(() => copy(move)) }
}

/** Names the type if the arguments alone would now give another one. */
function declarationOf({ topology }: WriterDeps, { as }: RescueRequest, { row, type, isDeadLetterKeyDenied }: Description) {
  const { vhost, name, isDurable, isAutoDelete } = row
  const table = loadTable(row.arguments)
  const own = { vhost, name: as ?? name, isDurable, isAutoDelete, isExclusive: false, isDeadLetterKeyDenied, arguments: table }
  const isKept = queueTypeOf(topology.withDefaultType(own).arguments) === type
  return (isKept ? own : { ...own, arguments: new Map(table).set('x-queue-type', stringField(type)) }) satisfies QueueDeclaration
}

const notesOf = ({ storage, discarded, isExclusive, hasFixedPolicy, firstOffset }: Description, keepsOffsets: boolean): string[] =>
  [
    storage === 'memory' && 'the queue was in memory, so no backup has its messages',
    discarded > 0 && `${discarded} of the messages were dead letters that no target had taken, and are ready again`,
    isExclusive && 'the queue was exclusive, and the copy is not',
    hasFixedPolicy && 'the arguments that an imported policy had fixed are not restored: set them with a policy',
    firstOffset > 0 && !keepsOffsets && `the stream began at offset ${firstOffset}, and its messages get new offsets`,
  ].filter((note) => note !== false)

/** Consumers of a stream remember offsets. */
async function startAt({ engine: { partitions } }: WriterDeps, { id: { log } }: Queue, offset: number): Promise<void> {
  await partitions.startAt(log, offset)
  await partitions.catchUp([log])
}

async function copyMessages(deps: WriterDeps, rescue: Rescue<Source>, queue: Queue, move: Move): Promise<void> {
  const { source } = rescue
  const saved = rescue.saved as Progress | undefined
  let { read, stored } = saved ?? { read: 0, stored: 0 }
  const save = (): Promise<void> => rescue.save({ uid: queue.uid, read, stored } satisfies Progress)
  const writer = new OrderedWriter(deps, deps.shared.scopes.http, { id: rescue.id, sequence: stored })
  move.onMoved(stored)
  if (read > stored) move.onSkipped(read - stored, 'an earlier attempt has skipped it')
  await save()
  await source.seek(rescue.request, read)
  for (let page = await source.read(); page.length > 0 && !move.isInterrupted; page = await source.read()) {
    let rest = page.map(
      ({ headers, payload }, at): Routed => ({ key: read + at, message: decodeMessage(headers, payload), targets: [queue] }),
    )
    while (rest.length > 0 && !move.isInterrupted) {
      const refused = rest.findIndex((routed) => writer.refusalOf(routed) !== undefined)
      const { count, stop } =
        refused === 0 ? { count: 1, stop: undefined } : await writer.write(refused < 0 ? rest : rest.slice(0, refused))
      if (refused === 0) move.onSkipped(1, writer.refusalOf(rest[0] as Routed) ?? '')
      else move.onMoved(count)
      read += count
      stored += refused === 0 ? 0 : count
      rest = rest.slice(count)
      if (stop !== undefined && !(await move.mayRetry(stop.kind))) move.stop(stop.reason)
    }
    await save()
  }
}

async function withPlatformErrors<Result>(work: () => Promise<Result>): Promise<Result> {
  try {
    return await work()
  } catch (error) {
    throw error instanceof AmqpError ? new PlatformError(ERROR_CODES.conflict, error.message) : error
  }
}

// SPDX-License-Identifier: Apache-2.0
// Reads a queue's messages or its dead letters from the committed state, without involving the dispatcher.
import type { Position } from '#contract/client/engine-client'
import type { DeadLetter, QueueMessage, WaitingLetter } from '#contract/client/queue-client'
import { type BacklogRow, LANE_PRIORITY, type MessageRow, queueTopic } from '../../log/state/queue-changes.ts'
import { unsettledOf } from '../../log/state/queue-table.ts'
import type { QueueRecord } from '../core/entry-builder.ts'
import { byDeliveryOrder, byPlace, deliveryOf, heldLetterOf, isReady, type Ordered, placeOf } from '../core/message.ts'
import { HIGH, isNormalTurn, NORMAL, takenOf } from '../core/two-priorities.ts'
import { costOf, type OperationOf, type PeekOperation, type QueueEvent, WINDOW_BYTES } from '../protocol.ts'
import type { QueueLog } from './queue-log.ts'

const READ_BYTES = 64 * 1024
/** Keeps the answer within one frame. */
const ANSWER_BYTES_MAX = 2 * WINDOW_BYTES

/** The records of one priority in [position, end). */
export type Span = Ordered & Pick<MessageRow, 'attempt' | 'failures'> & { readonly end: Position }

export const spanOfRow = (row: MessageRow): Span => ({ ...row, end: row.position + 1 })

function spanOfRange(priority: number, position: Position, end: Position): Span {
  return { priority, position, end, status: 'requeued', behind: 0, serial: 0, attempt: 0, failures: 0 }
}

export function answerPeek(log: QueueLog, operation: PeekOperation): Promise<QueueEvent> {
  if (operation.kind === 'browse') return browse(log, operation)
  return operation.kind === 'peek' ? peek(log, operation) : peekDeadLetters(log, operation)
}

async function peek(log: QueueLog, operation: OperationOf<'peek'>): Promise<QueueEvent> {
  const { uid, query } = operation
  const queue = log.table.queues.get(uid)
  if (queue === undefined) return { kind: 'deleted', query }
  const rows = [...unsettledOf(queue)].filter(isReady)
  const backlogs = queue.progress?.backlogs.filter(({ priority }) => priority < LANE_PRIORITY) ?? []
  const spans = [...rows.map(spanOfRow), ...backlogs.flatMap((backlog) => splitAtPostponed(backlog, rows))]
  const found = await (queue.settings.highPriorityMin === undefined
    ? readSpans(log, operation, spans.sort(byDeliveryOrder))
    : readInTurns(log, operation, rows, backlogs, takenOf(queue.progress?.enqueued ?? 0, backlogs)))
  const messages = found.map(([record, { attempt, failures }]): QueueMessage => deliveryOf(record, { attempt: attempt + 1, failures }))
  return { kind: 'peeked', query, messages }
}

async function browse(log: QueueLog, { uid, query, from, bytesMax }: OperationOf<'browse'>): Promise<QueueEvent> {
  const queue = log.table.queues.get(uid)
  if (queue === undefined) return { kind: 'deleted', query }
  const { priority, position, end } = from ?? { priority: LANE_PRIORITY - 1, position: 0, end: log.end }
  const rows = [...unsettledOf(queue)].filter((row) => isReady(row) || row.status === 'leased')
  const backlogs = queue.progress?.backlogs.map((backlog) => spanOfRange(backlog.priority, backlog.next, backlog.end)) ?? []
  const spans = [...rows.map(spanOfRow), ...backlogs]
    .filter((span) => span.priority <= priority)
    .map((span) => ({
      ...span,
      position: Math.max(span.position, span.priority === priority ? position : 0),
      end: Math.min(span.end, end),
    }))
    .sort((a, b) => b.priority - a.priority || a.position - b.position)
  const found = await readSpans(log, { uid, count: Number.POSITIVE_INFINITY, bytesMax }, spans)
  const last = found.at(-1)
  return {
    kind: 'browsed',
    query,
    messages: found.map(([record, span]) => deliveryOf(record, span)),
    next: last && { priority: last[1].priority, position: last[0].position + 1, end },
  }
}

async function peekDeadLetters(log: QueueLog, operation: OperationOf<'peekDeadLetters'>): Promise<QueueEvent> {
  const { uid, query } = operation
  const queue = log.table.queues.get(uid)
  if (queue === undefined) return { kind: 'deleted', query }
  const lanes = queue.progress?.backlogs.filter(({ priority }) => priority >= LANE_PRIORITY) ?? []
  const held = lanes.map(({ priority, next, end }) => spanOfRange(priority, next, end)).sort((a, b) => a.priority - b.priority)
  const inTransit = [...unsettledOf(queue)].filter((row) => !isReady(row) && row.status !== 'leased').sort((a, b) => a.serial - b.serial)
  const found = await readSpans(log, operation, [...held, ...inTransit.map(spanOfRow)])
  const messages = found.map(
    ([record, span]): WaitingLetter =>
      span.priority >= LANE_PRIORITY
        ? { ...heldLetterOf(uid, record), lane: span.priority - LANE_PRIORITY }
        : { ...deliveryOf(record, span), reason: span.status as DeadLetter['reason'], lane: undefined },
  )
  return { kind: 'peekedDeadLetters', query, messages }
}

/** Reads the requeued messages and both backlogs of a queue with two priorities, and merges them as the queue would. */
async function readInTurns(
  log: QueueLog,
  operation: OperationOf<'peek'>,
  rows: readonly MessageRow[],
  backlogs: readonly BacklogRow[],
  takenBefore: number,
): Promise<[QueueRecord, Span][]> {
  const readBacklog = (level: number): Promise<[QueueRecord, Span][]> =>
    readSpans(
      log,
      operation,
      backlogs.flatMap(({ priority, next, end }) => (priority === level ? spanOfRange(priority, next, end) : [])),
    )
  const requeued = (await readSpans(log, operation, rows.map(spanOfRow).sort(byPlace))).reverse()
  const high = (await readBacklog(HIGH)).reverse()
  const normal = (await readBacklog(NORMAL)).reverse()
  const firstOf = (messages: typeof high): Position => messages.at(-1)?.[0].position ?? Number.POSITIVE_INFINITY
  const found: [QueueRecord, Span][] = []
  for (let taken = takenBefore, bytes = 0; !isFull(operation, found.length, bytes); ) {
    const span = requeued.at(-1)?.[1]
    const isBehind = span === undefined || (span.status === 'postponed' && Math.min(firstOf(high), firstOf(normal)) < placeOf(span))
    const backlog = high.length === 0 || isNormalTurn(taken, firstOf(high), firstOf(normal)) ? normal : high
    const next = (isBehind ? backlog : requeued).pop()
    if (next === undefined) break
    if (isBehind) taken++
    found.push(next)
    bytes += costOf(next[0])
  }
  return found
}

const isFull = ({ count, bytesMax }: Pick<OperationOf<'peek'>, 'count' | 'bytesMax'>, found: number, bytes: number): boolean =>
  found === count || bytes > Math.min(bytesMax, ANSWER_BYTES_MAX)

export function splitAtPostponed({ priority, next, end }: BacklogRow, rows: readonly MessageRow[]): Span[] {
  const places = rows.filter((row) => row.status === 'postponed' && row.priority === priority).map(({ behind }) => behind)
  const starts = [next, ...new Set(places.filter((place) => place > next && place < end))].sort((a, b) => a - b)
  return starts.map((start, at) => spanOfRange(priority, start, starts[at + 1] ?? end))
}

async function readSpans(
  log: QueueLog,
  operation: Pick<OperationOf<'peek'>, 'uid' | 'count' | 'bytesMax'>,
  spans: readonly Span[],
): Promise<[QueueRecord, Span][]> {
  const found: [QueueRecord, Span][] = []
  let bytes = 0
  let page = { priority: -1, from: 0, records: [] as readonly QueueRecord[], next: 0 }
  for (const span of spans) {
    const { priority, position, end } = span
    for (let from = position; from < Math.min(end, log.end); from = page.next) {
      if (page.priority !== priority || page.next <= from || page.from > from)
        page = { priority, from, ...(await log.read(queueTopic(operation.uid, priority), from, READ_BYTES)) }
      if (page.next <= from) break
      for (const record of page.records) {
        if (record.position < from || record.position >= end) continue
        if (isFull(operation, found.length, bytes)) return found
        found.push([record, span])
        bytes += costOf(record)
      }
    }
  }
  return found
}

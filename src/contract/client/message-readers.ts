// SPDX-License-Identifier: Apache-2.0
// Who has got a stored message. Every reader is a position in the message's log, so the answer is a query, with no cost on publishing.
import type { ClusterQueries, QueryServiceName } from './cluster/cluster-queries.ts'
import type { EngineClient, LogId, Position } from './engine-client.ts'
import { PageReader } from './page-reader.ts'

/** In the order in which they are listed. */
export const READER_KINDS = ['session', 'shared-subscription', 'kafka-group', 'rocketmq-group', 'amqp-queue', 'connector', 'site'] as const
export const READER_STATES = ['passed', 'in-flight', 'waiting', 'expired', 'untracked', 'subscribed-later'] as const

export type ReaderKind = (typeof READER_KINDS)[number]
export type ReaderState = (typeof READER_STATES)[number]

const NODE_MS_MAX = 5_000

export interface MessagePlace {
  readonly log: LogId
  readonly position: Position
  readonly topic: string
  readonly qos: number
  readonly publisher: number
  readonly isExpired: boolean
  /** False for a message in a memory log, which only connected subscribers see. */
  readonly isDurable: boolean
  /** Set for a message that was produced to a Kafka topic. */
  readonly partition?: { readonly topicId: string; readonly index: number; readonly offset: number } | undefined
}

export interface MessageReader {
  readonly name: string
  /** What connects the reader to the message: a filter, a topic and partition, or a virtual host. */
  readonly via: string
  readonly state: ReaderState
}

export interface ReaderPage {
  /** May be short even if more follow. */
  readonly readers: readonly MessageReader[]
  readonly next: string | undefined
  /** Nodes that did not respond. */
  readonly missing?: readonly number[]
}

export interface ReaderSource {
  readonly kind: ReaderKind
  page(place: MessagePlace, after: string | undefined, limit: number): Promise<ReaderPage>
}

/** The reader, positioned on the record; undefined if the log does not have it. `asStored` yields the packed record that holds it. */
export async function readRecordAt(
  store: Pick<EngineClient, 'read'>,
  { log, position }: Pick<MessagePlace, 'log' | 'position'>,
  filters: readonly string[],
  asStored = false,
): Promise<PageReader | undefined> {
  const page = new PageReader(
    (await store.read({ log, from: position, filters, bytesMax: 1, recordsMax: 1, asStored, withHistory: true })).batches,
  )
  while (page.next()) if (page.record.position + page.record.count > position) return page.record.position <= position ? page : undefined
  return undefined
}

/** The state for a reader that skips expired messages. */
export const pendingState = ({ isExpired }: MessagePlace): ReaderState => (isExpired ? 'expired' : 'waiting')

type Candidate = Pick<MessageReader, 'name' | 'via'>

const keyOf = ({ name, via }: Candidate): string => `${name}\0${via}`

function firstAfter<Reader extends Candidate>(all: readonly Reader[], after: string | undefined, limit: number) {
  const rest = [...new Map(all.map((reader) => [keyOf(reader), reader]))].filter(([key]) => after === undefined || key > after)
  const shown = rest.sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, limit)
  return { shown: shown.map(([, reader]) => reader), next: rest.length > limit ? shown.at(-1)?.[0] : undefined }
}

/** Pages by name, and determines the states of that page only. A candidate without a state is left out. */
export async function pageOfReaders<Reader extends Candidate>(
  candidates: readonly Reader[],
  after: string | undefined,
  limit: number,
  stateOf: (candidate: Reader) => ReaderState | undefined | Promise<ReaderState | undefined>,
): Promise<ReaderPage> {
  const { shown, next } = firstAfter(candidates, after, limit)
  const states = await Promise.all(shown.map(stateOf))
  return { readers: shown.flatMap(({ name, via }, at) => (states[at] === undefined ? [] : { name, via, state: states[at] })), next }
}

/** A source whose readers are spread over the nodes. `local` must page with `pageOfReaders`. */
export function clusterReaders(
  nodes: ClusterQueries,
  service: QueryServiceName,
  kind: ReaderKind,
  local: ReaderSource['page'],
): ReaderSource {
  const client = nodes.share(service, { page: local })
  return {
    kind,
    async page(place, after, limit) {
      const { answers, missing } = await client.all('page', [place, after, limit], { withinMs: NODE_MS_MAX })
      // Beyond the end of one node's page, its readers would be missing.
      const [end] = answers.flatMap(({ value }) => value.next ?? []).sort()
      const complete = answers.flatMap(({ value }) => value.readers).filter((reader) => end === undefined || keyOf(reader) <= end)
      const { shown, next } = firstAfter(complete, after, limit)
      const partial = answers.filter(({ value }) => (value.missing?.length ?? 0) > 0).map(({ node }) => node)
      return { readers: shown, next: next ?? end, missing: [...missing, ...partial] }
    },
  }
}

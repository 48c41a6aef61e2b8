// SPDX-License-Identifier: Apache-2.0
// Writes messages as documents into a collection of MongoDB. The id of a record is the id of its document, so that none is there twice.

import { z } from 'zod'
import { loadOptional } from '#base/optional-package'
import { formatRfc3339 } from '#base/text/rfc3339'
import { withDoubles } from '#base/value/value'
import { payloadOf } from '#contract/record/payload'
import { recordJson } from '../record-json.ts'
import { AUTHORITY, connectionOutcome, serverUrl } from '../server.ts'
import { DURATION } from '../setting.ts'
import { type Refusal, type Sink, type SinkRecord, sinkType, type WriteOutcome } from '../sink.ts'

const SCHEMA = z.strictObject({
  url: serverUrl(['mongodb', 'mongodb+srv'], 'mongodb://user:password@host:27017/database').describe(
    'The server and database: mongodb://user:${env:CONNECTOR_PASSWORD}@host:27017/database?authSource=admin. With ?tls=true the connection is encrypted.',
  ),
  collection: z
    .string()
    .min(1)
    .max(200)
    .default('mqtt_messages')
    .describe('Gets a document for each message. The server makes it when it is missing.'),
  ca: AUTHORITY,
  timeout: DURATION.default(30_000).describe('Messages without an answer are written again after this time.'),
})
type Settings = z.output<typeof SCHEMA>

/** What the server says of a document that it does not take. */
interface WriteError {
  readonly index: number
  readonly code: number
  readonly errmsg: string
  readonly keyPattern?: Readonly<Record<string, unknown>>
}

const DUPLICATE_KEY = 11000
/** Of a document, but not for what is in it: the server ends, is no primary any more, has a conflict or no space. */
const PASSING: readonly number[] = [50, 91, 112, 189, 262, 10107, 11600, 11602, 13435, 14031]
/** Logins, rights, and names that take no documents. */
const OF_SET_UP: readonly unknown[] = [13, 18, 20, 59, 72, 73, 115, 166, 8000]
/** BSONObjectTooLarge. */
const TOO_LARGE = 10334

type Way = Awaited<ReturnType<typeof openWay>>

class MongodbSink implements Sink {
  readonly #settings: Settings
  #way: Promise<Way> | undefined

  constructor(settings: Settings) {
    this.#settings = settings
  }

  reach(): Promise<WriteOutcome> {
    return this.write([])
  }

  async write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    const { collection, timeout } = this.#settings
    this.#way ??= openWay(this.#settings).catch((error: unknown) => {
      this.#way = undefined
      throw error
    })
    try {
      const { client, dateOf, isAlone } = await this.#way
      if (records.length === 0) return { kind: 'done' }
      // As a command: its answer names each document that is refused, and does not throw it.
      const answer = await client.db().command({
        insert: collection,
        ordered: false,
        // A server on its own takes "majority" too, but answers then before it has them in the journal.
        writeConcern: { w: isAlone ? 1 : 'majority', j: true, wtimeout: timeout },
        documents: records.map((record) => documentOf(record, dateOf)),
      })
      return judge(answer as Answer)
    } catch (error) {
      return outcomeOf(error)
    }
  }

  /** The client says goodbye by itself: it would wait for a server that is gone. */
  async close(): Promise<void> {
    void this.#way?.then(({ client }) => client.close()).catch(() => undefined)
  }
}

async function openWay({ url, ca, timeout }: Settings) {
  const { MongoClient, BSON } = await loadOptional('mongodb', () => import('mongodb'))
  const client = new MongoClient(url, {
    appName: 'robustmq',
    serverSelectionTimeoutMS: timeout,
    connectTimeoutMS: timeout,
    socketTimeoutMS: 2 * timeout,
    ...(ca !== undefined && { tls: true, ca }),
  })
  // Those who wait for an answer are told.
  client.on('error', () => undefined)
  const dateOf = (time: string): unknown => (BSON.EJSON.deserialize({ time: { $date: time } }) as { readonly time: unknown }).time
  try {
    await client.connect()
    // Members of a replica set name it, and routers of a sharded cluster say what they are.
    const { setName, msg } = await client.db().command({ hello: 1 })
    return { client, dateOf, isAlone: setName === undefined && msg !== 'isdbgrid' }
  } catch (error) {
    void client.close().catch(() => undefined)
    throw error
  }
}

/** `dateOf` makes a time of the database. */
function documentOf(record: SinkRecord, dateOf: (time: string) => unknown): Readonly<Record<string, unknown>> {
  const { id, payloadBase64: _, ...others } = recordJson(record)
  const payload = record.json === undefined ? payloadOf(record) : withDoubles(record.json)
  return { _id: id, ...others, time: dateOf(formatRfc3339(record.timeMs)), payload }
}

interface Answer {
  readonly writeErrors?: readonly WriteError[]
  readonly writeConcernError?: { readonly errmsg: string }
}

function judge({ writeErrors = [], writeConcernError }: Answer): WriteOutcome {
  // The primary has them, and may lose them with its life.
  if (writeConcernError !== undefined) return { kind: 'retry', reason: writeConcernError.errmsg }
  const refused: Refusal[] = []
  for (const { index, code, errmsg: reason, keyPattern } of writeErrors) {
    if (PASSING.includes(code)) return { kind: 'retry', reason }
    if (OF_SET_UP.includes(code)) return { kind: 'blocked', reason }
    const isThere = code === DUPLICATE_KEY && keyPattern !== undefined && Object.keys(keyPattern).join() === '_id'
    if (!isThere) refused.push({ index, reason })
  }
  return { kind: 'done', refused }
}

function outcomeOf(error: unknown): WriteOutcome {
  const { code, name, message: reason } = error as { readonly code?: unknown; readonly name: string; readonly message: string }
  if (code === TOO_LARGE || name.startsWith('BSON') || name === 'RangeError') return { kind: 'refused', reason }
  return OF_SET_UP.includes(code) ? { kind: 'blocked', reason } : connectionOutcome(error)
}

export const MONGODB_SINK = sinkType({
  type: 'mongodb',
  summary: 'Writes messages into a collection of MongoDB.',
  schema: SCHEMA,
  secrets: [],
  batch: () => ({ records: 500, waitMs: 1000 }),
  open: (settings) => new MongodbSink(settings),
  preview: (_, record) => {
    const { id, ...others } = recordJson(record)
    return { _id: id, ...others }
  },
})

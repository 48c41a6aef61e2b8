// SPDX-License-Identifier: Apache-2.0
// The frames of the subprotocol 'robustmq-link.v1'. They form one byte stream, regardless of WebSocket message boundaries.
//
//   frame := 0 | length u32 | JSON                                   a control frame; unknown fields are ignored
//          | 1 | length u32 | route u8 | isLast u8 | bytes           a part of a batch (batch-compression.ts)
//          | 2 | length u32 | route u8                               an ack without refusals
//
// The edge sends hello, and the hub answers with refuse or welcome. Both then send state, and from there on they are equals. Each route
// has at most one batch in flight, which the receiver answers with ack after its logs have committed it.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { ROUTES, ROUTES_MAX } from './routes.ts'

export const BYTE_RATE_MIN = 1024
export const HELLO_BYTES_MAX = 128 * 1024
export const FRAME_BYTES_MAX = 4 * 1024 * 1024
export const REASON_LENGTH_MAX = 300

const CONTROL = 0
const PART = 1
const PLAIN_ACK = 2
const HEAD_BYTES = 5

const COUNT = z.number().int().min(0)
const NAME = z.string().regex(/^[\w.-]{1,64}$/)
const ROUTE = COUNT.max(ROUTES_MAX - 1)
const DIGEST = z.string().max(64)
const REASON = z.string().max(4 * REASON_LENGTH_MAX)

/** A sender's resume offsets, by route id and log. */
const CHECKPOINT = z.array(z.tuple([COUNT, z.array(z.tuple([COUNT, COUNT]))])).max(ROUTES_MAX)

/** How one direction is doing, as its sender sees it. */
const REPORT = z.object({ backlog: COUNT, oldestMs: COUNT.optional(), deadLetters: COUNT, lost: COUNT })

const IDENTITY = { cluster: NAME, generation: COUNT, sequence: COUNT }

const CONTROL_FRAME = z.discriminatedUnion('type', [
  z.object({
    type: z.literal('hello'),
    link: NAME,
    cluster: NAME,
    /** Random for each run of the link, so that the hub can tell a reconnect from a second edge. */
    run: NAME,
    username: z.string().optional(),
    password: z.string().optional(),
    up: ROUTES,
    down: ROUTES,
    byteRate: COUNT.min(BYTE_RATE_MIN).optional(),
    batchMs: COUNT.max(2 ** 30).optional(),
  }),
  z.object({ type: z.literal('welcome'), site: z.string() }),
  z.object({ type: z.literal('refuse'), reason: REASON, isRetriable: z.boolean() }),
  z.object({
    type: z.literal('state'),
    ...IDENTITY,
    /** The generation in which this side began without any state, unless it was restored since. */
    firstGeneration: COUNT.optional(),
    /** This side's clock, which tells its backlog from later messages. A peer may leave it out. */
    timeMs: z.number().optional(),
    /** What this side has saved about the other. */
    peer: z.object({ ...IDENTITY, checkpoint: CHECKPOINT }).optional(),
    /** How many bytes this side has of the payloads of unacknowledged batches. A peer that leaves it out must not be sent `resume`. */
    partial: z
      .array(z.tuple([DIGEST, COUNT]))
      .max(ROUTES_MAX)
      .optional(),
  }),
  /** Precedes a batch whose payloads begin at byte `at`. Their first `skipped` bytes are left out. */
  z.object({ type: z.literal('resume'), route: ROUTE, digest: DIGEST, at: COUNT, skipped: COUNT }),
  z.object({ type: z.literal('status'), sequence: COUNT, report: REPORT.optional(), checkpoint: CHECKPOINT.optional() }),
  z.object({
    type: z.literal('ack'),
    route: ROUTE,
    /** The messages that will never be accepted, by index in the batch. */
    refused: z.array(z.tuple([COUNT, REASON])).optional(),
    /** Why the batch must be sent again. */
    retry: REASON.optional(),
  }),
  z.object({ type: z.enum(['ping', 'probe', 'pong']) }),
])

export type ControlFrame = z.output<typeof CONTROL_FRAME>
export type FrameOf<Type> = Extract<ControlFrame, { type: Type }>
export type Checkpoint = z.output<typeof CHECKPOINT>
export type SenderReport = z.output<typeof REPORT>

export interface PartFrame {
  readonly type: 'part'
  readonly route: number
  readonly isLast: boolean
  readonly bytes: Buffer
}

export const violation = (problem: string): PlatformError => new PlatformError(ERROR_CODES.invalid, `the other side sent ${problem}`)

/** Throws invalid. `what` names the JSON in the message. */
export function parseJson<Schema extends z.ZodType>(schema: Schema, bytes: Buffer, what: string): z.output<Schema> {
  let value: unknown
  try {
    value = JSON.parse(bytes.toString())
  } catch {
    throw violation(`${what} that is not JSON`)
  }
  const { success, data, error } = schema.safeParse(value)
  if (success) return data
  throw violation(`${what} with an invalid '${error.issues[0]?.path.join('.').slice(0, 64)}'`)
}

export const encodeControl = (frame: ControlFrame): Buffer =>
  frame.type === 'ack' && (frame.refused ?? frame.retry) === undefined
    ? framed(PLAIN_ACK, Buffer.of(frame.route))
    : framed(CONTROL, Buffer.from(JSON.stringify(frame)))

export const encodePart = (route: number, isLast: boolean, bytes: Buffer): Buffer => framed(PART, Buffer.of(route, Number(isLast)), bytes)

function framed(kind: number, ...pieces: readonly Buffer[]): Buffer {
  const frame = Buffer.concat([Buffer.alloc(HEAD_BYTES, kind), ...pieces])
  frame.writeUInt32BE(frame.length - HEAD_BYTES, 1)
  return frame
}

export class FrameParser {
  bytesMax = HELLO_BYTES_MAX
  #chunks: Buffer[] = []
  #size = 0
  /** The bytes that the next frame is known to need. */
  #needed = HEAD_BYTES;

  /** Yields the frames that `chunk` completes. Throws invalid. */
  *push(chunk: Buffer): Generator<ControlFrame | PartFrame> {
    this.#chunks.push(chunk)
    this.#size += chunk.length
    while (this.#size >= this.#needed) {
      const bytes = this.#chunks.length === 1 ? (this.#chunks[0] as Buffer) : Buffer.concat(this.#chunks)
      const length = bytes.readUInt32BE(1)
      const kind = bytes[0] as number
      if (kind > PLAIN_ACK) throw violation('a frame of an unknown kind')
      if (length > this.bytesMax) throw violation(`a frame of more than ${this.bytesMax} bytes`)
      const end = HEAD_BYTES + length
      const isWhole = bytes.length >= end
      const rest = isWhole ? bytes.subarray(end) : bytes
      this.#chunks = rest.length === 0 ? [] : [rest]
      this.#size = rest.length
      this.#needed = isWhole ? HEAD_BYTES : end
      if (isWhole) yield decodeFrame(kind, bytes.subarray(HEAD_BYTES, end))
    }
  }
}

function decodeFrame(kind: number, body: Buffer): ControlFrame | PartFrame {
  if (kind === CONTROL) return parseJson(CONTROL_FRAME, body, 'a frame')
  const [route = ROUTES_MAX, isLast] = body
  if (kind === PLAIN_ACK) return { type: 'ack', route }
  if (route >= ROUTES_MAX || body.length <= 2) throw violation('an empty part, or one of an unknown route')
  return { type: 'part', route, isLast: isLast === 1, bytes: body.subarray(2) }
}

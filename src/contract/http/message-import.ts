// SPDX-License-Identifier: Apache-2.0
// What the import routes of all protocols share: NDJSON is stored in order up to its first bad line, and the reply says how far it got
// (D-3720).
import * as z from 'zod'
import type { LoopShare } from '#base/async/loop-share'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { IMPORT_BYTES_MAX, IMPORT_LINES_MAX } from './import-limits.ts'
import { type LineForm, parseLine } from './import-line.ts'
import { FLAG_PARAM, RequestProblem } from './route.ts'

const NEWLINE = 0x0a

const COUNT = z.number().int()
const IMPORT_REPORT = z
  .object({
    count: COUNT.describe('The leading lines that were imported.'),
    expired: COUNT.optional().describe('Messages within `count` that were skipped because they had expired.'),
    unstored: COUNT.optional().describe('Messages within `count` that went only to connected subscribers, as QoS 0 does by default.'),
    deadLetters: COUNT.optional().describe('Messages within `count` that a schema has turned into dead letters.'),
    superseded: COUNT.optional().describe(
      'Messages within `count` whose topic or key has a newer value. A retained message is published without its flag, and a Kafka record is skipped.',
    ),
    next: z.string().optional().describe('For a compacted Kafka topic: pass it as `after` with the next lines.'),
    stop: z
      .object({
        code: z.string(),
        problem: z.string(),
        uncertain: COUNT.describe('How many of the remaining lines were stored, or may have been.'),
        isFull: z.boolean().optional().describe('The queue has reached its length limit.'),
      })
      .optional()
      .describe('Why the next line was not imported. An invalid first line gets status 400 instead.'),
  })
  .meta({ id: 'ImportReport' })

type ImportReport = z.input<typeof IMPORT_REPORT>

/** The common part of an import route's declaration. */
export const IMPORT_ROUTE = {
  method: 'post',
  role: 'operator',
  body: z.unknown().meta({
    type: 'object',
    description: `Up to ${IMPORT_LINES_MAX} messages as the export returns them, one per line (NDJSON).`,
    examples: [{ payload: 'hello' }],
  }),
  hasRawBody: true,
  bodyBytesMax: IMPORT_BYTES_MAX,
  reply: IMPORT_REPORT,
  risk: 'none',
} as const

export const OVERWRITE = FLAG_PARAM.optional().describe('Also replace values that are newer than their line.')

export const IGNORED = z.unknown().optional()

export interface Importer<Line extends z.ZodType, Message> extends LineForm<Line> {
  /** Rejects with a PlatformError if the line cannot be imported. */
  decode(line: z.output<Line>): Promise<Message>
  /** Stores the messages in order, and returns a promise for each. Only outcomeUnknown may reject one that was stored. */
  store(messages: readonly Message[]): readonly Promise<unknown>[]
}

export async function importLines<Line extends z.ZodType, Message>(
  body: unknown,
  share: LoopShare,
  importer: Importer<Line, Message>,
): Promise<ImportReport> {
  const messages: Message[] = []
  let badLine: unknown
  for (const line of linesOf(body as Buffer)) {
    await share.enter()
    try {
      messages.push(await importer.decode(await parseLine(line, importer, share)))
    } catch (error) {
      badLine = error
      break
    }
  }
  if (messages.length === 0) refuseIfInvalid(badLine ?? new PlatformError(ERROR_CODES.invalid, 'expected at least one line'))
  const outcomes = await Promise.allSettled(importer.store(messages))
  const count = outcomes.findIndex(({ status }) => status === 'rejected')
  const failure = outcomes[count]
  if (failure?.status !== 'rejected') return { count: messages.length, ...(badLine !== undefined && { stop: stopAt(badLine, 0) }) }
  const mayBeStored = outcomes
    .slice(count)
    .filter((one) => one.status === 'fulfilled' || isPlatformError(one.reason, ERROR_CODES.outcomeUnknown))
  return { count, stop: stopAt(failure.reason, mayBeStored.length) }
}

/** Without progress to report, invalid input gets the status that it gets on any other route. */
function refuseIfInvalid(error: unknown): void {
  if (error instanceof RequestProblem && error.fields.some(({ field }) => field.startsWith('query.'))) throw error
  if (isPlatformError(error, ERROR_CODES.invalid)) throw new RequestProblem([{ field: 'body', message: problemOf(error) }])
}

function stopAt(error: unknown, uncertain: number): NonNullable<ImportReport['stop']> {
  if (!isPlatformError(error)) throw error
  return { code: error.code.name, problem: problemOf(error), uncertain }
}

const problemOf = ({ message }: PlatformError): string => message.replace(/(^|; )body(\.|: )/g, '$1')

function linesOf(body: Buffer): readonly Buffer[] {
  const lines: Buffer[] = []
  for (let start = 0; start < body.length; ) {
    if (lines.length === IMPORT_LINES_MAX)
      throw new PlatformError(ERROR_CODES.tooLarge, `a request is limited to ${IMPORT_LINES_MAX} lines`)
    const newline = body.indexOf(NEWLINE, start)
    const end = newline === -1 ? body.length : newline
    lines.push(body.subarray(start, end))
    start = end + 1
  }
  return lines
}

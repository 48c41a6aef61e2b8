// SPDX-License-Identifier: Apache-2.0
// The schemas that all routes about moves of messages share.
import * as z from 'zod'
import { formatRfc3339 } from '#base/text/rfc3339'
import { MOVE_KINDS, MOVE_STATES, type MoveReport } from '../client/move.ts'
import { TIME } from './route.ts'

const COUNT = z.number().int()

export const MOVE = z
  .object({
    id: z.string(),
    kind: z.enum(MOVE_KINDS),
    vhost: z.string().optional(),
    from: z.string().describe('The queue, the RocketMQ group, or the object of a rescue.'),
    to: z.string().optional(),
    state: z.enum(MOVE_STATES).describe('While it is `running`, poll `/moves/{id}`.'),
    total: COUNT.describe('The messages that were there at the start, or the requested count if that is lower.'),
    moved: COUNT,
    skipped: COUNT.describe('Messages that could not be moved, and stay where they were.'),
    problem: z.string().optional().describe('Why the move has stopped, or why the first message was skipped.'),
    source: z.string().optional().describe('The point or file that a rescue reads.'),
    step: z.string().optional().describe('What a rescue does before it copies.'),
    notes: z.array(z.string()).readonly().optional().describe('What a rescue cannot bring back as it was.'),
    isResumable: z.boolean().optional().describe('The rescue has begun to write. If it stops, the same request resumes it.'),
    startedAt: TIME,
    startedBy: z.string(),
  })
  .meta({ id: 'Move' })

export const MOVE_COUNT = COUNT.min(1).optional().describe('The most messages to move. By default all that are there now.')

export const moveJson = ({ startedMs, identity: _, ...report }: MoveReport): z.input<typeof MOVE> => ({
  ...report,
  startedAt: formatRfc3339(startedMs),
})

// SPDX-License-Identifier: Apache-2.0
// Previews of admin requests that can lose data or widen access: the dry run, and the `effects` of a reply (D-2620).
import * as z from 'zod'
import { withTimeout } from '#base/async/deadline'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { EFFECT_KINDS, type Effect, type EffectKind } from '../change/effect.ts'

/** Operators change things while a log is down, so a change waits only briefly for its own description. */
export const ESTIMATE_MS_MAX = { change: 250, dryRun: 1500 }
const PREVIEW_MS_MAX = 1000

const AMOUNT = z.number().optional()

const EFFECT = z
  .object({
    kind: z.enum(EFFECT_KINDS),
    message: z.string(),
    estimate: z
      .object({ topics: AMOUNT, messages: AMOUNT, bytes: AMOUNT })
      .optional()
      .describe('About how much is affected. Absent if unknown.'),
    isHeld: z.boolean().optional().describe('The effect waits until it is confirmed. Other effects act at once.'),
  })
  .meta({ id: 'Effect' })

export const EFFECTS = z.array(EFFECT).readonly().describe('What the change does to stored data and to access.')

export const DRY_RUN_REPLY = z.object({ dryRun: z.literal(true), effects: EFFECTS }).meta({ id: 'DryRun' })

/** The effect of a request that discards or skips messages. There is none if the estimate found no message. */
export const lossOf = (kind: EffectKind, message: string, estimate?: Effect['estimate']): readonly Effect[] =>
  estimate?.messages === 0 ? [] : [{ kind, message, ...(estimate !== undefined && { estimate }) }]

export const widening = (message: string): readonly Effect[] => [{ kind: 'access-widens', message }]

export interface PreviewContext {
  readonly isDryRun: boolean
  /** The result of `work`, or undefined if it is slow or fails with a PlatformError. For reads that may need another node. */
  readonly estimate: <T>(work: Promise<T>) => Promise<T | undefined>
}

type Preview = (context: PreviewContext) => Promise<readonly Effect[]>

export const effectsOfDryRun = (clock: Clock | undefined, preview: Preview): Promise<readonly Effect[]> =>
  preview({ isDryRun: true, estimate: (work) => bestEffort(clock, ESTIMATE_MS_MAX.dryRun, work) })

/** Undefined if the preview is slow or fails: the change itself reports what is wrong with the request. */
export function effectsOfChange(clock: Clock | undefined, preview: Preview): Promise<readonly Effect[] | undefined> {
  const effects = preview({ isDryRun: false, estimate: (work) => bestEffort(clock, ESTIMATE_MS_MAX.change, work) })
  return bestEffort(clock, PREVIEW_MS_MAX, effects)
}

/** The result of `work`, or undefined if it is slow or fails with a PlatformError. */
export async function bestEffort<T>(clock: Clock | undefined, waitMs: number, work: Promise<T>): Promise<T | undefined> {
  try {
    return await (clock === undefined ? work : withTimeout(clock, waitMs, work, () => new PlatformError(ERROR_CODES.notReady, 'timed out')))
  } catch (error) {
    if (isPlatformError(error)) return undefined
    throw error
  }
}

// SPDX-License-Identifier: Apache-2.0
// The operations with which a parent hands topics over to its child. Each runs on the leader of one of the two, and is idempotent.
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isCount, isString } from '#base/text/json-shape'
import type { LogId, Position } from '#contract/client/engine-client'
import type { LogQueries } from '../catalogue/log-queries.ts'
import type { Fence } from '../log/append/append-number.ts'
import { RETAINED_MARK } from '../log/retained-mark.ts'
import { decodeControl, encodePositionCommand } from '../log/state/control-record.ts'
import { decodePage, encodeInheritOrigins, type OriginKey } from '../log/state/origin-table.ts'
import { type ChildRoute, encodeActivation, type Seal } from '../log/state/split-table.ts'
import type { Stripe } from '../log/stripe.ts'
import { awaitRetained } from '../read/log-reader.ts'

/** Publishers per inherited page, which bounds the size of a Raft entry. */
const PAGE_PUBLISHERS = 10_000
const CONCURRENT_PAGES = 4

export interface SealedParent extends Pick<Seal, 'position' | 'timeMs'> {
  readonly fences: readonly Fence[]
  /** The number of pages in which the sequences are copied. */
  readonly pages: number
}

const defineQueries = (queries: LogQueries) => ({
  ping: queries.define('pingStripe', [], async (stripe) => requireLeading(stripe), 'toLeader'),
  seal: queries.define('sealStripe', [isCount, isCount], seal, 'toLeader'),
  sequences: queries.define('exportSequences', [isCount, isCount, isCount], exportSequences, 'toLeader'),
  inherit: queries.define('inheritSequences', [isString], inherit, 'toLeader'),
  origins: queries.define('exportOrigins', [isCount, isCount, isCount], exportOrigins, 'toLeader'),
  inheritOrigins: queries.define('inheritOrigins', [isString], inheritOrigins, 'toLeader'),
  fence: queries.define('inheritFence', [isCount, isCount], fence, 'toLeader'),
  activate: queries.define('activateStripe', [isCount], activate, 'toLeader'),
})

/** Methods reject with retriable errors while a log has no leader. */
export class Handover {
  readonly #queries: ReturnType<typeof defineQueries>

  constructor(queries: LogQueries) {
    this.#queries = defineQueries(queries)
  }

  async requireLeader(log: LogId): Promise<void> {
    answered(log, await this.#queries.ping(log))
  }

  /** Resolves once the parent stores no more of the child's topics, and the metadata has their retained messages. */
  async seal(parent: LogId, { child, modulus }: ChildRoute): Promise<SealedParent> {
    return answered(parent, await this.#queries.seal(parent, child, modulus))
  }

  /** Copies what lets the child recognise the retransmissions and zombie writers that the parent would have. */
  async inherit(parent: LogId, child: LogId, { position, fences, pages }: SealedParent): Promise<void> {
    const queries = this.#queries
    let nextPage = 0
    const copyPages = async (): Promise<void> => {
      while (nextPage < pages) {
        const command = answered(parent, await queries.sequences(parent, position, nextPage++, pages))
        answered(child, await queries.inherit(child, command))
      }
    }
    const copyOrigins = async (after: OriginKey): Promise<void> => {
      const { page } = answered(parent, await queries.origins(parent, position, ...after))
      if (page === undefined) return
      answered(child, await queries.inheritOrigins(child, page.rows))
      await copyOrigins(page.last)
    }
    await Promise.all([
      copyOrigins([0, 0]),
      ...fences.map(async ({ node, boot }) => answered(child, await queries.fence(child, node, boot))),
      ...Array.from({ length: CONCURRENT_PAGES }, copyPages),
    ])
  }

  /** From here on the child ignores `inherit`, which fences a deposed driver. */
  async activate(child: LogId, { timeMs }: SealedParent): Promise<void> {
    answered(child, await this.#queries.activate(child, timeMs + 1))
  }
}

function answered<Result>(log: LogId, result: Result | undefined): Result {
  if (result === undefined) throw new PlatformError(ERROR_CODES.notReady, `log ${log} was removed during its split`)
  return result
}

export function requireLeading({ leading, isHeld, machine }: Stripe): true {
  if (!leading || isHeld) throw new PlatformError(ERROR_CODES.notLeader, `log ${machine.log} is not led by this node`)
  return true
}

async function seal(stripe: Stripe, child: number, modulus: number): Promise<SealedParent> {
  requireLeading(stripe)
  const { splits, writers, sequences } = stripe.machine.tables
  await stripe.seal({ child, modulus })
  const { position, timeMs } = must(splits.sealOf(child), 'the seal was applied')
  await settleRetained(stripe, position)
  const fences = writers.all().map(({ node, boot }) => ({ node, boot }))
  return { position, timeMs, fences, pages: Math.ceil(sequences.publisherCount / PAGE_PUBLISHERS) }
}

/** No later leader replays the retained messages before `position` over those of another log. A standalone log stores its own mark. */
export async function settleRetained(stripe: Stripe, position: Position): Promise<void> {
  await awaitRetained(stripe, position)
  if (!stripe.machine.tables.writers.isEmpty) await stripe.executeAsLeader(encodePositionCommand(RETAINED_MARK, position))
}

function requireSealed(stripe: Stripe, position: Position): void {
  requireLeading(stripe)
  if (stripe.machine.end < position) throw new PlatformError(ERROR_CODES.notLeader, `this replica of log ${stripe.machine.log} is behind`)
}

/** The rows may have grown since the seal. They then cover more outputs, all of which are stored. */
async function exportOrigins(stripe: Stripe, sealedAt: Position, ...after: OriginKey) {
  requireSealed(stripe, sealedAt)
  const page = stripe.machine.tables.origins.pageAfter(after)
  return { page: page && { rows: page.bytes.toString('base64'), last: page.last } }
}

async function inheritOrigins(stripe: Stripe, encoded: string): Promise<true> {
  const page = Buffer.from(encoded, 'base64')
  // A malformed command would stop every replica.
  decodePage(page)
  await stripe.executeAsLeader(encodeInheritOrigins(page))
  return true
}

/** Returns the child's command, in Base64. */
async function exportSequences(stripe: Stripe, before: Position, page: number, pages: number): Promise<string> {
  requireSealed(stripe, before)
  return stripe.machine.tables.sequences.encodeInheritance(before, page, pages).toString('base64')
}

async function inherit(stripe: Stripe, encoded: string): Promise<true> {
  const command = Buffer.from(encoded, 'base64')
  stripe.machine.tables.sequences.requireInheritance(decodeControl(command))
  await stripe.executeAsLeader(command)
  return true
}

async function fence(stripe: Stripe, node: number, boot: number): Promise<true> {
  await stripe.fence([{ node, boot }])
  return true
}

async function activate(stripe: Stripe, timeMs: number): Promise<true> {
  await stripe.executeAsLeader(encodeActivation(timeMs))
  return true
}

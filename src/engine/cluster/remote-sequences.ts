// SPDX-License-Identifier: Apache-2.0
// Finds and releases publishers' sequences in logs that this node does not host. Concurrent requests share their calls: one lookup per
// engine, and one release per log.
//
//   lookup  := JSON {"logs", "publishers"}                 answer := JSON {"behind": logs, "found": [{"log", "publisher", "sequences", "positions"?}]}
//   release := JSON {"log", "releases"}                    answer := JSON, for each sequence true, false or "shared"
//   forget  := JSON {"log", "publishers"}                  answer := JSON []
import { CoalescedCall } from '#base/async/coalesced-call'
import { sleep } from '#base/async/sleep'
import { groupBy } from '#base/collection/group-by'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import { arrayOf, isBoolean, isCount, objectOf, optional, type Shape } from '#base/text/json-shape'
import { AdaptiveDeadlines } from '#contract/client/cluster/adaptive-deadlines'
import type { RpcClient, UnaryHandler } from '#contract/client/cluster/rpc'
import type { LogId } from '#contract/client/engine-client'
import { RETIRED_SEQUENCE } from '#contract/record/session'
import { encodeForget, encodeRelease, type Release, type ReleaseOutcome } from '../log/state/sequence-table.ts'
import type { Stripe } from '../log/stripe.ts'
import { LOG_SERVICE } from './append-stream.ts'
import type { LogCalls } from './log-calls.ts'

const CALL = { lookup: 'findSequences', release: 'releaseSequences', forget: 'forgetPublishers' } as const
/** Exceeds the time that a host waits for a leader. */
const LOOKUP_TIMEOUT_MS = 2_000
/** How long a lookup retries the logs that have no source or no leader. */
const LOOKUP_RETRY_MS = 1_000
const RETRY_DELAY_MS = 50

/** A log that knows a publisher, with the committed sequences that are not released. */
export interface FoundSequences {
  readonly log: LogId
  readonly publisher: number
  readonly sequences: readonly number[]
  /** The records' positions, if a restore has retired one of the sequences. */
  readonly positions?: readonly number[]
}

export interface SequenceLookup {
  readonly found: readonly FoundSequences[]
  /** Logs that could not be searched. */
  readonly behind: readonly LogId[]
}

export interface RemoteSequencesOptions {
  readonly calls: Pick<LogCalls, 'toLeader'>
  /** The remote logs that can hold sequences. */
  readonly logs: () => readonly LogId[]
  /** A responsive host of a log. */
  readonly sourceOf: (log: LogId) => NodeId | undefined
  /** Whether waiting for a log is pointless. */
  readonly isUnavailable: (log: LogId) => boolean
}

export class RemoteSequences {
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #clock: Clock
  readonly #options: RemoteSequencesOptions
  /** The publishers of the next lookup. */
  readonly #publishers = new Set<number>()
  readonly #lookups = new CoalescedCall(() => this.#lookUpAll())
  /** The releases of this tick, by log. */
  readonly #releases = new Map<LogId, { readonly releases: Release[]; readonly known: Promise<readonly ReleaseOutcome[]> }>()

  constructor(client: Pick<RpcClient, 'unary'>, clock: Clock, options: RemoteSequencesOptions) {
    this.#client = new AdaptiveDeadlines(client, clock)
    this.#clock = clock
    this.#options = options
  }

  /** The result includes everything committed before the call. */
  async lookUp(publishers: readonly number[]): Promise<SequenceLookup> {
    for (const publisher of publishers) this.#publishers.add(publisher)
    const { byPublisher, behind } = await this.#lookups.join()
    return { found: publishers.flatMap((publisher) => byPublisher.get(publisher) ?? []), behind }
  }

  async release(log: LogId, release: Release): Promise<ReleaseOutcome> {
    let open = this.#releases.get(log)
    if (open === undefined) {
      const releases: Release[] = []
      open = { releases, known: this.#sendReleases(log, releases) }
      this.#releases.set(log, open)
    }
    const at = open.releases.push(release) - 1
    return (await open.known)[at] ?? false
  }

  async forget(log: LogId, publishers: readonly number[]): Promise<void> {
    await this.#options.calls.toLeader(log, `${LOG_SERVICE}/${CALL.forget}`, encode({ log, publishers }))
  }

  async #sendReleases(log: LogId, releases: readonly Release[]): Promise<readonly ReleaseOutcome[]> {
    await new Promise<void>((resolve) => this.#clock.endOfTurn(resolve))
    this.#releases.delete(log)
    return decode(await this.#options.calls.toLeader(log, `${LOG_SERVICE}/${CALL.release}`, encode({ log, releases })), arrayOf(isOutcome))
  }

  async #lookUpAll(): Promise<{ readonly byPublisher: ReadonlyMap<number, readonly FoundSequences[]>; readonly behind: readonly LogId[] }> {
    const publishers = [...this.#publishers]
    this.#publishers.clear()
    const deadlineMs = this.#clock.monotonic() + LOOKUP_RETRY_MS
    let found: readonly FoundSequences[] = []
    const { logs, isUnavailable } = this.#options
    const unavailable = logs().filter(isUnavailable)
    let behind: readonly LogId[] = logs().filter((log) => !isUnavailable(log))
    for (;;) {
      const bySource = [...groupBy(behind, this.#options.sourceOf)]
      const answers = await Promise.all(bySource.map(([node, hosted]) => this.#lookUpAt(node, hosted, publishers)))
      found = found.concat(answers.flatMap((answer) => answer.found))
      behind = answers.flatMap((answer) => answer.behind)
      if (behind.length === 0 || this.#clock.monotonic() >= deadlineMs) break
      await sleep(this.#clock, RETRY_DELAY_MS)
    }
    return { byPublisher: groupBy(found, ({ publisher }) => publisher), behind: [...behind, ...unavailable] }
  }

  async #lookUpAt(node: NodeId | undefined, logs: readonly LogId[], publishers: readonly number[]): Promise<SequenceLookup> {
    if (node === undefined) return { found: [], behind: logs }
    try {
      return decode(
        await this.#client.unary(node, `${LOG_SERVICE}/${CALL.lookup}`, encode({ logs, publishers }), LOOKUP_TIMEOUT_MS),
        isLookup,
      )
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return { found: [], behind: logs }
    }
  }
}

export const findSequences = (stripes: readonly Stripe[], publishers: readonly number[]): readonly FoundSequences[] =>
  stripes.flatMap(({ machine: { log, end, tables } }) =>
    publishers
      .filter((publisher) => tables.sequences.knows(publisher))
      .map((publisher) => {
        const sequences = tables.sequences.committed(publisher, end)
        if (sequences.every((sequence) => sequence <= RETIRED_SEQUENCE)) return { log, publisher, sequences }
        return { log, publisher, sequences, positions: sequences.map((sequence) => tables.sequences.position(publisher, sequence) ?? -1) }
      }),
  )

/** `catchUp` resolves with the logs whose replicas did not catch up. */
export function serveSequences(
  replicaOf: (log: LogId) => Stripe | undefined,
  catchUp: (logs: readonly LogId[]) => Promise<readonly LogId[]>,
): readonly (readonly [string, UnaryHandler])[] {
  // The caller retries at the next leader. If this node did so too, a late copy could release a sequence that was reused since.
  const execute = async (log: LogId, command: Buffer): Promise<Buffer> => {
    const replica = replicaOf(log)
    if (replica === undefined) throw new PlatformError(ERROR_CODES.notLeader, `this node has no replica of log ${log}`)
    return encode((await replica.executeAsLeader(command)) ?? [])
  }
  const lookUp: UnaryHandler = async (request) => {
    const { logs, publishers } = decode<{ logs: LogId[]; publishers: number[] }>(
      request,
      objectOf({ logs: isCounts, publishers: isCounts }),
    )
    const stripes = logs.flatMap((log) => replicaOf(log) ?? [])
    const absent = logs.filter((log) => replicaOf(log) === undefined)
    const behind = new Set([...absent, ...(await catchUp(logs))])
    const current = stripes.filter(({ machine }) => !behind.has(machine.log))
    return encode({ found: findSequences(current, publishers), behind: [...behind] })
  }
  const release: UnaryHandler = async (request) => {
    const { log, releases } = decode<{ log: LogId; releases: Release[] }>(request, objectOf({ log: isCount, releases: arrayOf(isRelease) }))
    return await execute(log, encodeRelease(releases))
  }
  const forget: UnaryHandler = async (request) => {
    const { log, publishers } = decode<{ log: LogId; publishers: number[] }>(request, objectOf({ log: isCount, publishers: isCounts }))
    return await execute(log, encodeForget(publishers))
  }
  return [
    [CALL.lookup, lookUp],
    [CALL.release, release],
    [CALL.forget, forget],
  ]
}

const isCounts = arrayOf(isCount)
const isUint32: Shape = (value) => isCount(value) && (value as number) < 2 ** 32
const isRelease = objectOf({ publisher: isCount, sequence: isUint32, epoch: isCount, through: optional(isUint32) })
const isOutcome: Shape = (value) => isBoolean(value) || value === 'shared'
const isLookup = objectOf({
  behind: isCounts,
  found: arrayOf(objectOf({ log: isCount, publisher: isCount, sequences: isCounts, positions: optional(arrayOf(Number.isSafeInteger)) })),
})

const encode = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))

/** Throws dataDamaged. */
function decode<Value>(bytes: Buffer, shape: Shape): Value {
  let value: unknown
  try {
    value = JSON.parse(bytes.toString())
  } catch {
    value = undefined
  }
  if (!shape(value)) throw new PlatformError(ERROR_CODES.dataDamaged, 'malformed sequence call')
  return value as Value
}

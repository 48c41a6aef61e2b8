// SPDX-License-Identifier: Apache-2.0
// Transfers the pending sequence releases of a stopping broker to a running one (D-517).
//
//   takeOver := JSON [release, …]         answer := nothing
//   release  := [publisher] | [publisher, sequence] | [publisher, sequence, log]
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { parseJson } from '#base/text/json'
import type { RpcClient, RpcService } from '#contract/client/cluster/rpc'
import { type LogId, PROVISIONAL_LOGS } from '#contract/client/engine-client'

export const SEQUENCE_SERVICE = 'Sequences'
const TAKE_OVER = 'takeOver'
const WAIT_MS = 1_000
/** Maximum releases per call. */
const CALL_MAX = 2_000
/** Timeouts after which the transfer is abandoned. */
const UNANSWERED_MAX = 3

export interface DeferredRelease {
  readonly publisher: number
  /** Undefined for all sequences of the publisher. */
  readonly sequence?: number | undefined
  /** Undefined for whichever log has the sequence. */
  readonly log?: LogId | undefined
}

export interface TransferResult {
  /** Releases that no broker accepted. */
  readonly left: readonly DeferredRelease[]
  /** A node did not respond, so its broker may still append under those sequences. */
  readonly othersMayPublish: boolean
}

export interface OtherNodes {
  readonly client: Pick<RpcClient, 'unary'>
  readonly others: () => readonly number[]
  /** Whether the other nodes stop together with this one. */
  readonly isAlone: () => boolean
}

export const sequenceTransferService = (takeOver: (releases: readonly DeferredRelease[]) => void): RpcService => ({
  unary: new Map([
    [
      TAKE_OVER,
      async (request) => {
        takeOver(decode(request))
        return Buffer.alloc(0)
      },
    ],
  ]),
  serverStream: new Map(),
})

export class SequenceTransfer {
  readonly #nodes: OtherNodes

  constructor(nodes: OtherNodes) {
    this.#nodes = nodes
  }

  /** Tries the lowest node ids first, because those nodes store data and live longest. Duplicate releases are harmless. */
  async transfer(releases: readonly DeferredRelease[]): Promise<TransferResult> {
    const { client, others, isAlone } = this.#nodes
    let taken = 0
    let unanswered = 0
    let wasUnreachable = false
    for (const node of [...others()].sort((a, b) => a - b)) {
      try {
        for (; taken < releases.length; taken += CALL_MAX)
          await client.unary(node, `${SEQUENCE_SERVICE}/${TAKE_OVER}`, encode(releases.slice(taken, taken + CALL_MAX)), WAIT_MS)
      } catch (error) {
        if (!isPlatformError(error)) throw error
        wasUnreachable ||= !hasNoBroker(error)
        if (isPlatformError(error, ERROR_CODES.outcomeUnknown) && ++unanswered === UNANSWERED_MAX) break
      }
    }
    return { left: releases.slice(taken), othersMayPublish: wasUnreachable && !isAlone() }
  }
}

/** The node runs no broker, or its version does not know the call. */
const hasNoBroker = (error: unknown): boolean =>
  isPlatformError(error, ERROR_CODES.notReady) || isPlatformError(error, ERROR_CODES.stopping)

const encode = (releases: readonly DeferredRelease[]): Buffer => Buffer.from(JSON.stringify(releases.map(numbersOf)))

function numbersOf({ publisher, sequence, log }: DeferredRelease): readonly number[] {
  if (sequence === undefined) return [publisher]
  // A provisional id is only meaningful on this node.
  return log === undefined || log >= PROVISIONAL_LOGS ? [publisher, sequence] : [publisher, sequence, log]
}

function decode(request: Buffer): readonly DeferredRelease[] {
  const releases = parseJson(request)
  if (!Array.isArray(releases) || !releases.every(isRelease))
    throw new PlatformError(ERROR_CODES.invalid, 'malformed sequence transfer request')
  return releases.map(([publisher, sequence, log]) => ({ publisher, sequence, log }))
}

const isRelease = (numbers: unknown): numbers is [number, number?, number?] =>
  Array.isArray(numbers) && numbers.length >= 1 && numbers.length <= 3 && numbers.every(Number.isSafeInteger)

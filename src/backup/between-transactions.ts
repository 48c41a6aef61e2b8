// SPDX-License-Identifier: Apache-2.0
// Captures data while no transaction takes a step, so that a restore finds each one whole or not at all (D-1661).
import { sleep } from '#base/async/sleep'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { TransactionBarrier, TransactionPause } from '#contract/client/transaction-barrier'
import type { NodeId } from '#raft'

/** Leaves a margin below the 250 ms that a backup may delay a client. A slower capture counts only if nothing was written after the pause. */
const PAUSE_MS = 200
const ATTEMPTS = 10
/** Lets the delayed transactions proceed, and covers an election. */
const RETRY_MS = 1_000

export interface BackupBarrier extends TransactionBarrier {
  /** The nodes that do not respond now. A pause would run out while it waited for them. */
  silentNodes(): Promise<readonly NodeId[]>
}

export interface Captured<Capture> {
  readonly capture: Capture
  /** Still tells whether transactions have proceeded since. */
  readonly pause: Pick<TransactionPause, 'isUnchanged'>
}

/** Retries if `open` fails or a coordinator did not pause. Rejects with notReady, or with the last error of `open`. */
export async function captureBetweenTransactions<Capture>(
  clock: Clock,
  barrier: BackupBarrier,
  open: () => Promise<Capture>,
  close: (capture: Capture) => Promise<void>,
): Promise<Captured<Capture>> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await captureOnce(barrier, await barrier.silentNodes(), open, close)
    } catch (error) {
      if (!isPlatformError(error) || attempt === ATTEMPTS) throw error
    }
    await sleep(clock, RETRY_MS)
  }
}

/** A single attempt. Rejects like `captureBetweenTransactions`. */
export async function captureOnce<Capture>(
  barrier: TransactionBarrier,
  silent: readonly NodeId[],
  open: () => Promise<Capture>,
  close: (capture: Capture) => Promise<void>,
): Promise<Captured<Capture>> {
  const pause = await barrier.pause({ maxMs: PAUSE_MS, silent })
  let opened: Captured<Capture> | undefined
  try {
    opened = { capture: await open(), pause }
    if (await pause.isUnchanged()) return opened
    throw new PlatformError(
      ERROR_CODES.notReady,
      'queues or Kafka transactions did not pause: a node is unreachable, or the cluster is too slow',
    )
  } catch (error) {
    if (opened !== undefined) await close(opened.capture)
    throw error
  } finally {
    await pause.resume()
  }
}

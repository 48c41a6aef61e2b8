// SPDX-License-Identifier: Apache-2.0
// The progress and the pace of the scrubber (D-3400).
//
// A pass verifies every stored byte once. It keeps a cursor for each store and log, and the scrubber's rounds advance them over new data.
// The next pass begins when this one has lasted ten times as long as its reading took, or after a day. The cursors
// are saved, so that a pass resumes after a restart.
import { Sleeper } from '#base/async/sleep'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { type Kv, LOCAL_PREFIX } from '#base/port/kv'
import type { Counter } from '#base/port/metrics'
import type { ScrubCursor } from '#base/port/scrub'

/**
 * The CPU budget. An item takes up to 10 µs however small it is, and so counts as at least this many bytes: 1 % of a core at the default rate.
 * A lower rate still allows 1,024 items a second.
 */
const ITEM_BYTES = 1024
/** How far reading may run ahead of the rate limit. Each pause costs CPU time too. */
const BURST_MS = 250
const BURST_BYTES_MAX = 256 * 1024
const REST_FACTOR = 10
const PASS_INTERVAL_MS_MAX = 24 * 3_600_000
/** Progress is saved whenever this much reading time has passed, and only for cursors that have taken `SAVED_MS_MIN`. */
const SAVE_INTERVAL_MS = 60_000
const SAVED_MS_MIN = 1000
const PROGRESS_KEY = Buffer.concat([LOCAL_PREFIX, Buffer.from('scrub/1')])

interface Progress {
  position: number
  /** For a key range: where to continue, in hexadecimal. `position` counts the finished ranges. */
  key: string
  /** The time that the rate limit has charged. */
  costMs: number
}

export type PassCursor = Progress & ScrubCursor

interface SavedPass {
  readonly startedMs: number
  readonly cursors: Readonly<Record<string, Progress>>
}

export class ScrubPass {
  bytesPerSecond = 0
  isStopped = false
  readonly sleeper: Sleeper
  readonly #kv: Pick<Kv, 'get' | 'write'>
  readonly #clock: Clock
  readonly #bytes: Counter
  readonly #cursors = new Map<string, PassCursor>()
  #startedMs: number | undefined
  #costMs = 0
  #unsavedMs = 0
  #isSaved = false
  /** While corruption is known, a restart must not skip it. */
  #isResumable = true
  /** Bytes charged since the last pause. */
  #unpacedBytes = 0

  constructor(kv: Pick<Kv, 'get' | 'write'>, clock: Clock, bytes: Counter) {
    this.#kv = kv
    this.#clock = clock
    this.#bytes = bytes
    this.sleeper = new Sleeper(clock)
  }

  /** Call before each round. With `hasFindings` the round is a new pass, which also shows what has been repaired. */
  async prepareRound(hasFindings: boolean): Promise<void> {
    const nowMs = this.#clock.realtime()
    this.#isResumable = true
    if (this.#startedMs === undefined) await this.#load(nowMs)
    else if (hasFindings || Math.abs(nowMs - this.#startedMs) >= Math.min(REST_FACTOR * this.#costMs, PASS_INTERVAL_MS_MAX)) {
      this.#cursors.clear()
      this.#startedMs = nowMs
      this.#costMs = this.#unsavedMs = 0
    }
    if (hasFindings) await this.discardSaved()
  }

  /** Makes a restart begin a new pass, because this one has found corruption. */
  async discardSaved(): Promise<void> {
    this.#isResumable = false
    if (!this.#isSaved) return
    this.#isSaved = false
    await this.#kv.write([{ key: PROGRESS_KEY, value: undefined }], { sync: false })
  }

  readonly cursorOf = (name: string): PassCursor => this.#cursors.get(name) ?? this.#add(name, { position: 0, key: '', costMs: 0 })

  #add(name: string, progress: Progress): PassCursor {
    const cursor: PassCursor = { ...progress, pace: (bytes, items) => this.#pace(cursor, bytes, items) }
    this.#cursors.set(name, cursor)
    this.#costMs += progress.costMs
    return cursor
  }

  async #load(nowMs: number): Promise<void> {
    const bytes = await this.#kv.get(PROGRESS_KEY)
    const saved = bytes && (JSON.parse(bytes.toString()) as SavedPass)
    this.#isSaved = saved !== undefined
    this.#startedMs = saved?.startedMs ?? nowMs
    for (const [name, progress] of Object.entries(saved?.cursors ?? {})) this.#add(name, progress)
  }

  async #save(): Promise<void> {
    this.#unsavedMs = 0
    this.#isSaved = true
    const cursors = Object.fromEntries([...this.#cursors].filter(([, { costMs }]) => costMs >= SAVED_MS_MIN))
    await this.#kv.write([{ key: PROGRESS_KEY, value: Buffer.from(JSON.stringify({ startedMs: this.#startedMs, cursors })) }], {
      sync: false,
    })
  }

  async #pace(cursor: Progress, bytes: number, items: number): Promise<void> {
    this.#bytes.add(bytes)
    while (!this.isStopped && this.bytesPerSecond === 0) await this.sleeper.sleep(PASS_INTERVAL_MS_MAX)
    if (this.isStopped) throw stopping()
    const rate = this.bytesPerSecond
    const charged = Math.max(bytes, items * Math.min(ITEM_BYTES, rate / ITEM_BYTES))
    const costMs = (1000 * charged) / rate
    cursor.costMs += costMs
    this.#costMs += costMs
    this.#unsavedMs += costMs
    this.#unpacedBytes += charged
    if (this.#unsavedMs >= SAVE_INTERVAL_MS && this.#isResumable) await this.#save()
    if (this.#unpacedBytes < Math.min((rate * BURST_MS) / 1000, BURST_BYTES_MAX) || this.isStopped) return
    const waitMs = Math.max(1, (1000 * this.#unpacedBytes) / rate)
    this.#unpacedBytes = 0
    await this.sleeper.sleep(waitMs)
    if (this.isStopped) throw stopping()
  }
}

const stopping = (): PlatformError => new PlatformError(ERROR_CODES.stopping, 'scrubbing stopped because the node is shutting down')

// SPDX-License-Identifier: Apache-2.0
// Reads entries that are no longer in memory from the log store, for lagging replicas.
import { errorOf, isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasVote } from '../core/conf-change.ts'
import type { NodeId } from '../core/message.ts'
import type { EntryLoad, RaftCore } from '../core/raft-core.ts'
import type { ReadLog } from '../log-store.ts'
import type { GroupOptions } from './options.ts'

/** Entry bytes per message to a learner. Kept small, because client writes queue behind it on both nodes. */
const PIECE_BYTES = 256 * 1024

type LoadOptions = Pick<GroupOptions, 'id' | 'limits' | 'link' | 'onLoaded' | 'crash'>
/** `blocked` is the replica whose next entry is corrupt. */
type OnLoaded = (core: RaftCore, blocked?: NodeId) => void

export class EntryLoads {
  readonly #store: ReadLog
  readonly #options: LoadOptions
  readonly #applier: { readonly isHalted: boolean }
  readonly #loaded: OnLoaded
  #count = 0

  /** `loaded` is called after the core has the outcome of a load, unless the group has halted. */
  constructor(store: ReadLog, options: LoadOptions, applier: { readonly isHalted: boolean }, loaded: OnLoaded) {
    this.#store = store
    this.#options = options
    this.#applier = applier
    this.#loaded = loaded
  }

  get isIdle(): boolean {
    return this.#count === 0
  }

  /** A lagging voter gets its entries at full speed, since the next failure may need it. A learner is throttled. */
  begin(core: RaftCore, { to, from, end }: EntryLoad): void {
    const { id, limits, link, onLoaded, crash } = this.#options
    const isThrottled = link !== undefined && !hasVote(core.conf, to)
    this.#count++
    this.#store
      .read(id, from, end, isThrottled ? Math.min(PIECE_BYTES, limits.messageBytesMax) : limits.messageBytesMax)
      .then(
        (entries) => {
          this.#count--
          const bytes = entries.reduce((sum, { data }) => sum + data.length, 0)
          onLoaded(bytes)
          const send = (): void => {
            if (this.#applier.isHalted) return
            core.loaded(to, entries)
            this.#loaded(core)
          }
          if (link === undefined) return send()
          link.sendOld({ to, bytes, senders: core.conf.voters.length, send }, isThrottled)
          // A stopping group waits for the store read, but not for the send.
          if (!this.#applier.isHalted) this.#loaded(core)
        },
        (error: unknown) => {
          // The replica waits until the corrupt entry is repaired or compacted (D-422).
          if (!isPlatformError(error, ERROR_CODES.dataDamaged)) return crash(errorOf(error))
          this.#count--
          if (this.#applier.isHalted) return
          core.loadFailed(to)
          this.#loaded(core, to)
        },
      )
      .catch((bug: Error) => crash(bug))
  }
}

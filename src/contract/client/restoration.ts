// SPDX-License-Identifier: Apache-2.0
// What a running cluster knows of the restore that created it.

export interface Restoration {
  /** A trial copy runs no connector or link, changes nothing in any archive, and holds expiry (D-3705). */
  readonly isTrial: boolean
  /** The time of a trial copy's data, beyond which its messages do not age. Undefined in any other cluster. */
  readonly trialTimeMs: number | undefined
  /** The cluster changes no archive: it is a trial copy, or was restored without a flag and not yet resumed (D-3963). */
  readonly isReadOnly: boolean
  /** The names in archives of the clusters that this one was restored from, the oldest first. */
  readonly origins: readonly string[]
  /** Calls `listener` whenever `isTrial` or `isReadOnly` may have changed. Returns a function that unsubscribes. */
  watch(listener: () => void): () => void
}

/** Says why `subject` does not happen. */
export const notOnTrial = (subject: string): string =>
  `this cluster is a trial copy, so ${subject}; robustmq ctl trial promote makes it an ordinary one`

/** Says why `subject` does not happen while the archives are read-only. */
export const notWhileReadOnly = ({ isTrial }: Pick<Restoration, 'isTrial'>, subject: string): string =>
  isTrial
    ? notOnTrial(subject)
    : `archives are paused since the restore of this cluster, so ${subject}; robustmq ctl archive resume ends that`

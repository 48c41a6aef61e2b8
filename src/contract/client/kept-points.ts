// SPDX-License-Identifier: Apache-2.0
// What continuous backup asks of those who delete from archives: a recovery point refers to packs and intake objects, which must outlive it.
import type { LogId } from './engine-client.ts'

export interface KeptPoints {
  /** Points before this number are deleted. */
  readonly first: number
  /** No later point has begun. */
  readonly last: number
  /** No kept point needs an intake object of an earlier epoch. */
  readonly intakeFrom: number
}

export interface RecoveryPoints {
  /** May lag. Undefined while the cluster keeps no points. */
  readonly kept: KeptPoints | undefined
  /** Like `kept`, but linearizable. Rejects while the metadata is unavailable. */
  confirmKept(): Promise<KeptPoints | undefined>
}

/** A pack or an intake object. */
export interface ArchivedObject {
  readonly log: LogId
  readonly object: string
}

/** The first object of a log that cannot be read. */
export interface ArchivedDamage extends ArchivedObject {
  readonly problem: string
  /** No earlier point refers to it. */
  readonly sinceMs: number
}

/** What an engine has found in the archives of the logs that it leads. */
export interface ArchivedFindings {
  readonly damaged: readonly ArchivedDamage[]
  /** The suspects that are intact again, or that their log no longer refers to. */
  readonly cleared: readonly { readonly object: string; readonly isIntact: boolean }[]
  /** Why an archive cannot be checked. */
  readonly failure?: string | undefined
}

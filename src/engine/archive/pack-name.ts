// SPDX-License-Identifier: Apache-2.0
// What packs are called in an archive. Numbers have leading zeros, so that a listing is in the order of the log.
//
//   name := owner '/logs/' log '/' series '-' from '-' to '-' stamp '.pack'
//
// `owner` is drawn once for each cluster, and anew for one that is restored: a cluster deletes nothing but its own. `stamp` is drawn for each pack, so no name is used twice.
import type { LogId, Position } from '#contract/client/engine-client'

export interface PackName {
  readonly owner: string
  readonly log: LogId
  readonly series: number
  readonly from: Position
  readonly to: Position
  /** Hexadecimal digits. */
  readonly stamp: string
}

const NAME = /^([0-9a-z_.-]+)\/logs\/(\d{10})\/(\d{6,})-(\d{16})-(\d{16})-([0-9a-f]+)\.pack$/

const digits = (value: number, count: number): string => String(value).padStart(count, '0')

/** What the names of all packs of a cluster begin with. */
export const packsOf = (owner: string): string => `${owner}/logs/`

export const formatPackName = ({ owner, log, series, from, to, stamp }: PackName): string =>
  `${packsOf(owner)}${digits(log, 10)}/${digits(series, 6)}-${digits(from, 16)}-${digits(to, 16)}-${stamp}.pack`

/** Undefined for the name of anything else. */
export function parsePackName(name: string): PackName | undefined {
  const [, owner, log, series, from, to, stamp] = NAME.exec(name) ?? []
  if (owner === undefined || stamp === undefined) return undefined
  return { owner, log: Number(log), series: Number(series), from: Number(from), to: Number(to), stamp }
}

// SPDX-License-Identifier: Apache-2.0
// Object names of packs. Numbers are zero-padded, so that a listing is in log order.
//
//   name := owner '/logs/' log '/' series '-' from '-' to '-' stamp '.pack'
//
// `owner` is unique to a cluster, even a restored one, and a cluster deletes only its own objects. `stamp` is random, so no name is
// reused.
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

export const packPrefixOf = (owner: string): string => `${owner}/logs/`

export const logPrefixOf = (owner: string, log: LogId): string => `${packPrefixOf(owner)}${digits(log, 10)}/`

export const formatPackName = ({ owner, log, series, from, to, stamp }: PackName): string =>
  `${logPrefixOf(owner, log)}${digits(series, 6)}-${digits(from, 16)}-${digits(to, 16)}-${stamp}.pack`

/** Undefined for the name of anything else. */
export function parsePackName(name: string): PackName | undefined {
  const [, owner, log, series, from, to, stamp] = NAME.exec(name) ?? []
  if (owner === undefined || stamp === undefined) return undefined
  return { owner, log: Number(log), series: Number(series), from: Number(from), to: Number(to), stamp }
}

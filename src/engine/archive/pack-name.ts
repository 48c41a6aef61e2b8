// SPDX-License-Identifier: Apache-2.0
// Object names of packs. Numbers are zero-padded, so that a listing is in log order.
//
//   name := owner ['/tenants/' tenant] '/logs/' log '/' series '-' from '-' to '-' stamp '.pack'
//
// `owner` is unique to a cluster, even a restored one, and a cluster deletes only its own objects. `stamp` is random, so no name is
// reused. A rewritten pack differs from its original only in the stamp, which then ends with the series' revision at the rewrite.

import type { Random } from '#base/port/random'
import type { LogId, Position } from '#contract/client/engine-client'
import { DEFAULT_TENANT, type TenantId, tenantFolderOf } from '#contract/record/tenant'

/** The folder of a log's packs. */
export interface LogFolder {
  readonly owner: string
  readonly tenant: TenantId
  readonly log: LogId
}

export interface PackName extends LogFolder {
  readonly series: number
  readonly from: Position
  readonly to: Position
  /** Hexadecimal digits. */
  readonly stamp: string
}

const NAME = /^([0-9a-z_.-]+)(?:\/tenants\/([1-9]\d*))?\/logs\/(\d{10})\/(\d{6,})-(\d{16})-(\d{16})-([0-9a-f]+)\.pack$/

const STAMP_BYTES = 6

const digits = (value: number, count: number): string => String(value).padStart(count, '0')

/** The prefixes that cover all packs of a cluster, in the order of a listing. */
export const packPrefixesOf = (owner: string): readonly string[] => [`${owner}/logs/`, `${owner}/tenants/`]

export const logPrefixOf = ({ owner, tenant, log }: LogFolder): string => `${owner}/${tenantFolderOf(tenant)}logs/${digits(log, 10)}/`

/** What a pack's name has in common with those of its rewrites. */
export const rangePrefixOf = ({ series, from, to, ...folder }: PackName): string =>
  `${logPrefixOf(folder)}${digits(series, 6)}-${digits(from, 16)}-${digits(to, 16)}-`

export const formatPackName = (name: PackName): string => `${rangePrefixOf(name)}${name.stamp}.pack`

/** Pass `revision` for a rewritten pack. */
export const newStamp = (random: Random, revision?: number): string =>
  random.bytes(STAMP_BYTES).toString('hex') + (revision?.toString(16) ?? '')

/** The revision at which a pack was rewritten; -1 for an original. */
export const revisionOf = ({ stamp }: PackName): number =>
  stamp.length > 2 * STAMP_BYTES ? Number.parseInt(stamp.slice(2 * STAMP_BYTES), 16) : -1

/** Undefined for the name of anything else. */
export function parsePackName(name: string): PackName | undefined {
  const [, owner, tenant = DEFAULT_TENANT, log, series, from, to, stamp] = NAME.exec(name) ?? []
  if (owner === undefined || stamp === undefined) return undefined
  return { owner, tenant: Number(tenant), log: Number(log), series: Number(series), from: Number(from), to: Number(to), stamp }
}

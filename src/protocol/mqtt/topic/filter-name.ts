// SPDX-License-Identifier: Apache-2.0
// Splits a subscription's name into its prefix and topic filter.
//
//   name := filter | '$share/' group '/' filter | '$exclusive/' filter

import { isShared, parseShared } from '#messaging'

const EXCLUSIVE_PREFIX = '$exclusive/'

export interface FilterName {
  /** Empty, or everything before the filter, including the slash. */
  readonly prefix: string
  readonly filter: string
  readonly exclusive: boolean
}

export function parseFilterName(name: string): FilterName {
  // The common case.
  if (!name.startsWith('$')) return { prefix: '', filter: name, exclusive: false }
  const exclusive = name.startsWith(EXCLUSIVE_PREFIX)
  const filter = exclusive ? name.slice(EXCLUSIVE_PREFIX.length) : (parseShared(name)?.filter ?? name)
  return { prefix: name.slice(0, name.length - filter.length), filter, exclusive }
}

/** Whether the name starts with '$share/' or '$exclusive/'. */
export const hasPrefix = (filter: string): boolean => isShared(filter) || filter.startsWith(EXCLUSIVE_PREFIX)

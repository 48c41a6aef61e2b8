// SPDX-License-Identifier: Apache-2.0
// Notice that a list is truncated.
import type { ListResponse } from '../api/types.ts'
import { formatCount } from './format.ts'

/** The limit requested for lists that the API does not paginate. */
export const SHOWN_MAX = 200

export function TruncationNotice({ of }: { readonly of: ListResponse<unknown> | undefined }) {
  const { data = [], meta } = of ?? {}
  if ((meta?.total ?? 0) <= data.length) return null
  return (
    <p class="muted">
      The first {formatCount(data.length)} of {formatCount(meta?.total ?? 0)}.
    </p>
  )
}

// SPDX-License-Identifier: Apache-2.0
// The requests and replies behind `ctl export`, `diff` and `apply`.
import * as z from 'zod'
import type { Effect } from '../change/effect.ts'
import { EFFECTS } from '../http/preview.ts'
import { JSON_VALUE } from '../http/route.ts'

export const RESOURCE_FILE_BYTES_MAX = 32 * 1024 * 1024
export const RESOURCE_FILE_ITEMS_MAX = 100_000

const FIELDS = z.record(z.string(), JSON_VALUE)
const WARNINGS = z.array(z.string()).describe('What was left out.')

export const FILE_ENTRY = z
  .strictObject({
    resource: z.string().describe('The kind of item, as `ctl` names it.'),
    tenant: z.string().optional().describe("Absent for the request's tenant, and for the cluster's own items."),
    item: FIELDS,
  })
  .meta({ id: 'ResourceEntry' })

export const EXPORTED = z.object({ data: z.array(FILE_ENTRY).describe('In dependency order, then by tenant and key.'), warnings: WARNINGS })

const CHANGE = z
  .object({
    action: z.enum(['create', 'update', 'delete']),
    resource: z.string(),
    tenant: z.string().optional(),
    description: z.string().describe('The item, in words.'),
    fields: z
      .array(z.object({ name: z.string(), before: JSON_VALUE.optional(), after: JSON_VALUE.optional() }))
      .describe('The settings that differ. Secrets are masked.'),
    effects: EFFECTS.describe('Judged against the present state. Only a dry run has them.'),
  })
  .meta({ id: 'ResourceChange' })

export const APPLIED = z.object({
  data: z.array(CHANGE).describe('In the order of writing.'),
  unchanged: z.number().int(),
  etag: z.string().describe('Names these changes, and the state of their items before them. Send it as If-Match to make exactly these.'),
  warnings: WARNINGS,
  effects: EFFECTS.describe('Of all changes.'),
})

export type FileEntry = z.output<typeof FILE_ENTRY>
export type Exported = z.output<typeof EXPORTED>
type WithEffects<T> = Omit<T, 'effects'> & { readonly effects: readonly Effect[] }
export type AppliedChange = WithEffects<z.output<typeof CHANGE>>
export type Applied = WithEffects<Omit<z.output<typeof APPLIED>, 'data'>> & { readonly data: AppliedChange[] }

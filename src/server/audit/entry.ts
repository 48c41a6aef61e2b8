// SPDX-License-Identifier: Apache-2.0
// An audit entry, and where it is kept in the key-value table of an offset group.
//
//   'audit/' stream '/e/' inverted(id) state   the entry as JSON; inverted digits sort the newest first
//   'audit/' stream '/q/' id state             its size, until the feed gives it a position
//   'audit/' stream '/f/' position             id state ' ' size
//   'audit/' stream '/head'                    JSON {first, end, bytes}
//
//   id := milliseconds (12 hex digits) counter (4) random (8)      state := '0' finished | '1' intent
//
// An intent has a key of its own, so a write that is repeated or arrives late never replaces an outcome.

import * as z from 'zod'
import { qualifiedName } from '#base/tenant-name'
import { parseJson } from '#base/text/json'
import { AUDIT_APIS, OUTCOME } from '#contract/client/audit'
import { JSON_VALUE, TIME } from '#contract/http/route'
import { DEFAULT_TENANT_NAME } from '#contract/record/tenant'

export const AUDIT_ENTRY = z.object({
  id: z.string().describe('Unique, and ordered by time.'),
  time: TIME,
  tenant: z.string(),
  tenantId: z.number().int().optional().describe('Tells a tenant from a deleted one of the same name. Absent for `default`.'),
  actor: z.string().describe('An operator, "key NAME" or a user. Empty if the caller is anonymous or was not authenticated.'),
  login: z.string().describe('password, api-key, sso, local, client, cluster or none.'),
  address: z.string(),
  node: z.number().int().describe('The node that served the request.'),
  api: z.string().describe(`${AUDIT_APIS.join(', ')}.`),
  action: z.string().describe('The route or request: "PUT /users/{username}", "CreateTopics".'),
  target: z.string(),
  parameters: JSON_VALUE.optional().describe('The query of the request.'),
  before: JSON_VALUE.optional().describe('The previous settings, without secrets.'),
  after: JSON_VALUE.optional().describe('The requested settings, without secrets.'),
  outcome: z.string().describe('"done", "partial", the name of an error, or "unknown" if the change is running or was interrupted.'),
  count: z.number().int().optional().describe('The entry stands for this many logins, reads or refusals within a minute.'),
})

export type AuditEntry = Readonly<z.output<typeof AUDIT_ENTRY>>

/** One write to the log. A finished change also removes its intent, and a cancelled one only does that. */
export interface EntryWrite {
  readonly kind: 'intent' | 'finished' | 'event' | 'cancelled'
  readonly entry: AuditEntry
}

/** Each stream has its own share of audit.max_bytes, so that no flood of requests can push out the entries of a more trusted caller. */
export const STREAMS = [
  { name: 'operators', share: 0.5 },
  { name: 'clients', share: 0.25 },
  { name: 'attempts', share: 0.25 },
] as const

export type Stream = (typeof STREAMS)[number]

const MAYBE_APPLIED: ReadonlySet<string> = new Set(Object.values(OUTCOME))

/** Whether the caller is an operator, an API key or a node of the cluster. A tenant's operators are no more trusted than its clients. */
export function isOperator({ tenant, actor, login }: AuditEntry): boolean {
  const isOfTenant = actor.replace(/^(key|sso) /, '').startsWith(qualifiedName(tenant, '')) && tenant !== DEFAULT_TENANT_NAME
  return login !== 'client' && login !== 'none' && !isOfTenant
}

export function streamOf(entry: AuditEntry): Stream {
  const [operators, clients, attempts] = STREAMS
  if (isOperator(entry)) return operators
  return entry.api !== 'client' && MAYBE_APPLIED.has(entry.outcome) ? clients : attempts
}

export const FINISHED = '0'
export const INTENT = '1'
export const ID_LENGTH = 24
const TIME_DIGITS = 12

export const hex = (value: number, digits: number): string => Math.floor(value).toString(16).padStart(digits, '0')

/** The start of the ids of this millisecond. */
export const idPrefixAt = (timeMs: number): string => hex(Math.max(0, timeMs), TIME_DIGITS)

export const timeOf = (id: string): number => Number.parseInt(id.slice(0, TIME_DIGITS), 16)

export const inverted = (digits: string): string => digits.replace(/./g, (digit) => (15 - Number.parseInt(digit, 16)).toString(16))

export const keyOf = ({ name }: Stream, table: 'e' | 'q' | 'f', rest: string): Buffer => Buffer.from(`audit/${name}/${table}/${rest}`)

/** Sorts after every hex digit. */
export const LAST = '~'

/** `reference` is an id followed by a state. */
export const entryKey = (stream: Stream, reference: string): Buffer =>
  keyOf(stream, 'e', inverted(reference.slice(0, ID_LENGTH)) + reference.slice(ID_LENGTH))

/** Undefined for an entry that this version cannot read. */
export const readEntry = (json: Buffer): AuditEntry | undefined => AUDIT_ENTRY.safeParse(parseJson(json)).data

// SPDX-License-Identifier: Apache-2.0
// The cluster's audit log: how a layer records what it does on behalf of a caller, and how connectors read the entries.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { parseJson } from '#base/text/json'
import type { Caller } from '../http/route.ts'

/** The connector filter that selects the audit log instead of topics. */
export const AUDIT_FILTER = '$audit'

/** Where a request arrived. 'cluster' is the port between nodes, and 'node' is the start of the process or a signal to it. */
export const AUDIT_APIS = ['admin', 'registry', 'rabbitmq', 'kafka', 'client', 'cluster', 'node'] as const

/** Outcomes with a fixed meaning. Any other outcome is the API's own name for a failure. */
export const OUTCOME = Object.freeze({ done: 'done', partial: 'partial', unknown: 'unknown' })

export interface AuditActor {
  /** 'default' if absent. */
  readonly tenant?: string | undefined
  /** '' if the caller is anonymous or was not authenticated. */
  readonly actor: string
  /** 'client' is a user of the messaging protocols, and 'cluster' a holder of the cluster's secret. */
  readonly login: Caller['login'] | 'client' | 'cluster'
  readonly address: string
}

export interface AuditInput extends AuditActor {
  readonly api: (typeof AUDIT_APIS)[number]
  /** From a fixed set, never from the caller: 'PUT /users/{username}', 'CreateTopics'. */
  readonly action: string
  readonly target: string
  /** The recorder masks the secrets in these three. */
  readonly parameters?: unknown
  readonly before?: unknown
  readonly after?: unknown
  /** Members of `before` and `after` that hold no secret. */
  readonly publicFields?: readonly string[] | undefined
  /** The change repairs the cluster or frees space, so it proceeds even if its entry cannot be stored. */
  readonly isRepair?: boolean
}

/** A change whose intent is recorded. It shows the outcome 'unknown' until one of the methods is called. */
export interface AuditedChange {
  /** Never rejects, and waits only briefly for the entry to be stored. */
  finish(outcome: string): Promise<void>
  /** Withdraws an attempt that certainly had no effect, and that its caller repeats. */
  cancel(): void
}

export interface AuditRecorder {
  /** Resolves when the intent is durable and the change may be applied. Rejects with notReady if it cannot be stored anywhere. */
  begin(input: AuditInput): Promise<AuditedChange>
  /** Records a login, read or refusal, without waiting. Repeats within a minute are counted. */
  record(input: AuditInput, outcome: string): void
}

export const actorOf = ({ name, login, address, tenant }: Caller): AuditActor => ({ actor: name, login, address, tenant })

/** A larger body is not parsed a second time. */
const PARSED_BYTES_MAX = 64 * 1024

/** The settings in a JSON body that its route parses itself. */
export const settingsIn = (body: Buffer): unknown => (body.length > PARSED_BYTES_MAX ? { bytes: body.length } : parseJson(body))

/** The outcome of a change that threw. */
export function outcomeOfError(error: unknown): string {
  if (isPlatformError(error, ERROR_CODES.outcomeUnknown)) return OUTCOME.unknown
  return (isPlatformError(error) ? error.code : ERROR_CODES.internal).name
}

/** Applies a change between its intent and its outcome. */
export async function withAuditEntry<T>(
  audit: AuditRecorder,
  input: AuditInput,
  apply: () => T | Promise<T>,
  outcomeOf: (result: T) => string = () => OUTCOME.done,
): Promise<T> {
  const change = await audit.begin(input)
  let result: T
  try {
    result = await apply()
  } catch (error) {
    await change.finish(outcomeOfError(error))
    throw error
  }
  await change.finish(outcomeOf(result))
  return result
}

/** The positions [first, end) of one stream. */
export interface AuditExtent {
  readonly first: number
  readonly end: number
}

export interface AuditPage {
  /** Greater than the requested position if retention has deleted entries. */
  readonly from: number
  readonly next: number
  readonly entries: readonly { readonly position: number; readonly timeMs: number; readonly json: Buffer }[]
}

/** The audit log as a fixed number of streams with stable positions. Calls reject as reads of a KvClient do. */
export interface AuditFeed {
  readonly streamCount: number
  /** By stream. Covers the finished entries that were stored before the call. */
  extents(): Promise<readonly AuditExtent[]>
  read(stream: number, from: number): Promise<AuditPage>
}

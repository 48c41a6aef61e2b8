// SPDX-License-Identifier: Apache-2.0
// Reads a node's audit log through the admin API.
import assert from 'node:assert/strict'
import type { AuditEntry } from '../../src/server/audit/entry.ts'
import { adminCall } from './admin-call.ts'
import type { ServerProcess } from './server-process.ts'

export type { AuditEntry }

/** All pages, newest first. `query` is a query string without its '?'. */
export async function auditEntries(node: ServerProcess, query = ''): Promise<readonly AuditEntry[]> {
  const entries: AuditEntry[] = []
  for (let after = ''; ; ) {
    const { status, body } = await adminCall<{ data: AuditEntry[]; meta: { next?: string } }>(
      node,
      'GET',
      `/audit?limit=300${after}&${query}`,
    )
    assert.equal(status, 200, JSON.stringify(body))
    entries.push(...body.data)
    if (body.meta.next === undefined) return entries
    after = `&after=${body.meta.next}`
  }
}

/** 'ACTION TARGET OUTCOME' of each entry, sorted. */
export const summariesOf = (entries: readonly AuditEntry[]): readonly string[] =>
  entries.map(({ action, target, outcome }) => `${action} ${target} ${outcome}`).sort()

// SPDX-License-Identifier: Apache-2.0
// Words a schema violation. Zod names the expected type itself, except for unions and the keys of records.
import type { z } from 'zod'

type Issue = z.core.$ZodIssue

export function issueMessage(issue: Issue): string {
  if (issue.code === 'invalid_key') return issue.issues[0]?.message ?? issue.message
  if (issue.code !== 'invalid_union' || issue.message !== 'Invalid input') return issue.message
  const causes = issue.errors.flat()
  // An alternative that accepted the value's type has the more specific complaint.
  const inner = causes.find((cause) => expectedBy(cause).length === 0)
  if (inner !== undefined) return `${issueMessage(inner)}${inner.path.length === 0 ? '' : ` (at ${inner.path.join('.')})`}`
  return `expected ${[...new Set(causes.flatMap(expectedBy))].join(' or ')}`
}

function expectedBy(issue: Issue): readonly string[] {
  if (issue.path.length > 0) return []
  if (issue.code === 'invalid_value') return issue.values.map((value) => JSON.stringify(value))
  return issue.code === 'invalid_type' ? [issue.expected] : []
}

// SPDX-License-Identifier: Apache-2.0
// The schemas that are too large for release 0.2.0.
import { usedBy } from './compile-job.ts'
import type { SchemaSource } from './schema-identity.ts'
import type { SchemaVersions } from './schema-versions.ts'

const KIB = 1024
/** That release refuses to register or look up a longer text. */
const TEXT_KIB_MAX = 64
/** With more, it cannot compile the schema, and stops validating the subject's topics. */
const REFERRED_KIB_MAX = 256

/** Names the limit of that release that a schema exceeds. Its references must exist. */
export function excessOf(source: SchemaSource, versions: Pick<SchemaVersions, 'find'>): string | undefined {
  if (Buffer.byteLength(source.schema) > TEXT_KIB_MAX * KIB) return `more than ${TEXT_KIB_MAX} KiB`
  const referred = usedBy(source, versions).reduce((sum, { text }) => sum + text.length, 0)
  return referred > REFERRED_KIB_MAX * KIB ? `references of more than ${REFERRED_KIB_MAX} KiB` : undefined
}

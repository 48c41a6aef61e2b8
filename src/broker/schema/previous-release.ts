// SPDX-License-Identifier: Apache-2.0
// The schemas that are too large for release 0.2.0.
import { usedBy } from './compile-job.ts'
import type { SchemaSource } from './schema-identity.ts'
import type { SchemaVersions } from './schema-versions.ts'

const KIB = 1024
/** That release serves and applies a longer text, but refuses to register it or to look it up. */
export const TEXT_KIB_MAX = 64
/** With more, it cannot compile the schema, and stops validating the subject's topics. */
const REFERRED_KIB_MAX = 256

export const isTooLong = ({ schema }: SchemaSource): boolean => Buffer.byteLength(schema) > TEXT_KIB_MAX * KIB

/** Names the excess of a schema's references, if any. They must exist. */
export function excessOf(source: SchemaSource, versions: Pick<SchemaVersions, 'find'>): string | undefined {
  const referred = usedBy(source, versions).reduce((sum, { text }) => sum + text.length, 0)
  return referred > REFERRED_KIB_MAX * KIB ? `references of more than ${REFERRED_KIB_MAX} KiB` : undefined
}

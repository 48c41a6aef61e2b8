// SPDX-License-Identifier: Apache-2.0
// Validates `copies = 1`, which needs a single replica because every voter has a copy.
import type { Conflict } from '../config-error.ts'
import { type Config, rowPath } from '../schema.ts'

export const COPIES_EXPECTED = '3, or replicas = 1 as well: every replica is a copy'

export const hasTooFewCopies = ({ copies, replicas }: Config['topic'][number], defaultReplicas: number): boolean =>
  copies === 1 && (replicas ?? defaultReplicas) !== 1

export function checkCopies({ engine, topic }: Config): readonly Conflict[] {
  const conflicts = topic.flatMap((row, index) =>
    hasTooFewCopies(row, engine.defaultReplicas) ? { path: `${rowPath('topic', index)}.copies`, expected: COPIES_EXPECTED } : [],
  )
  if (engine.defaultCopies !== 1 || engine.defaultReplicas === 1) return conflicts
  return [{ path: 'engine.default_copies', expected: '3, or engine.default_replicas = 1 as well: every replica is a copy' }, ...conflicts]
}

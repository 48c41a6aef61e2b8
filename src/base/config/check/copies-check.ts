// SPDX-License-Identifier: Apache-2.0
// Validates `copies = 1`, which needs a single replica because every voter has a copy, and warns of its risk.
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

/** A node outside a cluster has one copy of everything, whatever these keys say. */
export function oneCopyWarnings({ engine, topic, metaAddrs }: Config): readonly string[] {
  const places = [
    ...(engine.defaultCopies === 1 ? ['engine.default_copies'] : []),
    ...topic.filter(({ copies }) => copies === 1).map(({ filter }) => `the [[topic]] table for '${filter}'`),
  ]
  if (places.length === 0 || metaAddrs.length === 0) return []
  return [`only one copy of each message is kept, and it is lost with its engine's disk, because of ${places.join(', ')}`]
}

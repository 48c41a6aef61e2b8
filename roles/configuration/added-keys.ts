// SPDX-License-Identifier: Apache-2.0
// The keys that the previous release does not know. It refuses to start with one of them, from any source.

import { formatSource } from '#base/config/config-error'
import type { LoadedConfig } from '#base/config/load'
import { PREVIOUS_RELEASE } from '#contract/client/cluster/finalization'

/** A test compares this list with the schema of that release. */
export const ADDED_KEYS: readonly string[] = ['cluster.finalize_after', 'engine.retention.change_hold']

export const configRollbackRisks = ({ settings }: LoadedConfig): readonly string[] =>
  ADDED_KEYS.flatMap((path) => {
    const source = settings.get(path)?.source
    if (source === undefined || source.kind === 'default' || source.kind === 'stored') return []
    return `${PREVIOUS_RELEASE} does not start until ${path} is removed from the configuration: ${formatSource(source)}`
  })

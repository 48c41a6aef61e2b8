// SPDX-License-Identifier: Apache-2.0
// Composes the agreement on the settings that delete data.
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { ConfigFacts } from '#messaging'
import type { NodeProfiles } from '#meta'
import { ClusterSettings } from '#server'
import type { NodeView } from '../wiring/admin.ts'

export const composeSettings = (
  ports: Ports,
  config: Config,
  { process }: NodeView,
  tables: ClusterTables,
  profiles: NodeProfiles,
  isWorker: boolean,
): ClusterSettings =>
  new ClusterSettings(ports, tables, config, {
    mayVote: !isWorker,
    members: () => profiles.members(),
    engines: () => profiles.hostsOfNewLogs().map(({ id }) => id),
    drained: () => [...profiles.hostsFor('log'), ...profiles.hostsFor('meta')].filter(({ isDrained }) => isDrained).map(({ id }) => id),
    originOf: (path) => {
      const source = process?.sourceOf(path)
      return source === undefined || source === 'default' || source === 'runtime' ? source : 'configured'
    },
  })

/** A standalone node agrees with itself. */
export const configFacts = ({ process, sourceOf = process?.sourceOf }: NodeView, isAgreed: ConfigFacts['isAgreed']): ConfigFacts => ({
  isSet: (path) => (sourceOf?.(path) ?? 'default') !== 'default',
  isAgreed,
})

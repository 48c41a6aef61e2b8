// SPDX-License-Identifier: Apache-2.0
// Validates the cluster keys.
import { isLoopback } from '../../address.ts'
import { isBrokerOnly } from '../../node-kind.ts'
import type { Conflict } from '../config-error.ts'
import type { Config } from '../schema.ts'
import { formatDuration } from '../text/duration.ts'

/** A few late heartbeats must not trigger an election. */
const HEARTBEATS_IN_ELECTION_TIMEOUT = 10

export const checkCluster = (config: Config, isSet: (path: string) => boolean): readonly Conflict[] => [
  ...(mayBeAssignedId(config, isSet) ? [] : checkMembers(config)),
  ...checkSecret(config.cluster),
  ...checkToken(config.cluster),
  ...checkCertificates(config.cluster),
  ...checkProtection(config),
  ...checkTiming(config.meta),
  ...checkMetaReplicas(config.meta),
]

/** Whether this is an engine outside the metadata quorum that leaves its id to the cluster. `join = false` makes it a founder. */
export const mayBeAssignedId = ({ roles, metaAddrs, join }: Config, isSet: (path: string) => boolean): boolean =>
  roles.includes('engine') && !roles.includes('meta') && metaAddrs.length > 0 && !isSet('node_id') && (join || !isSet('join'))

function checkMembers({ nodeId, metaAddrs, join, roles }: Config): readonly Conflict[] {
  // A broker-only node is assigned its id.
  if (isBrokerOnly(roles)) return []
  if (join) return metaAddrs.length > 0 ? [] : [{ path: 'join', expected: 'false, or meta_addrs that names nodes of the cluster to join' }]
  if (metaAddrs.length === 0 || metaAddrs.some(({ node }) => node === nodeId)) return []
  return [{ path: 'node_id', expected: 'one of those in meta_addrs, or join = true for a node that is added to the cluster later' }]
}

/** The fetched secret must be persisted, because the token may be invalid by the next start. */
const checkToken = ({ joinToken, secretFile }: Config['cluster']): readonly Conflict[] =>
  joinToken === '' || secretFile !== ''
    ? []
    : [{ path: 'cluster.secret_file', expected: 'a file when cluster.join_token is set: the node stores the fetched secret there' }]

const checkSecret = ({ secret, secretFile }: Config['cluster']): readonly Conflict[] =>
  secret === '' || secretFile === '' ? [] : [{ path: 'cluster.secret_file', expected: 'either this key or cluster.secret, not both' }]

function checkCertificates({ tlsCert, tlsKey, tlsCa }: Config['cluster']): readonly Conflict[] {
  const files = [
    ['cluster.tls_cert', tlsCert],
    ['cluster.tls_key', tlsKey],
    ['cluster.tls_ca', tlsCa],
  ] as const
  const missing = files.filter(([, file]) => file === '')
  return missing.length === files.length
    ? []
    : missing.map(([path]) => ({ path, expected: 'a file: tls_cert, tls_key and tls_ca go together' }))
}

/** A peer port that other machines can reach requires authentication. */
function checkProtection({ nodeIp, metaAddrs, cluster }: Config): readonly Conflict[] {
  const { secret, secretFile, tlsCert } = cluster
  if (metaAddrs.length === 0 || isLoopback(nodeIp) || secret !== '' || secretFile !== '' || tlsCert !== '') return []
  const expected = `a secret, here or in secret_file, or tls_cert, tls_key and tls_ca: other machines can reach node_ip, which is "${nodeIp}"`
  return [{ path: 'cluster.secret', expected }]
}

const checkMetaReplicas = ({ replicas }: Config['meta']): readonly Conflict[] =>
  replicas === 1 || replicas === 2
    ? [{ path: 'meta.replicas', expected: 'at least 3, or 0 for all voters: fewer tolerate no failure' }]
    : []

function checkTiming({ heartbeatInterval, electionTimeout }: Config['meta']): readonly Conflict[] {
  const electionMin = HEARTBEATS_IN_ELECTION_TIMEOUT * heartbeatInterval
  if (electionTimeout >= electionMin) return []
  return [{ path: 'meta.election_timeout', expected: `at least ten times meta.heartbeat_interval, "${formatDuration(electionMin)}"` }]
}

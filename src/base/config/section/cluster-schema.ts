// SPDX-License-Identifier: Apache-2.0
// The keys for node discovery, peer authentication and failure detection.

import { readJoinToken } from '../join-token.ts'
import { boolean, duration, integer, nodeAddresses, section, text } from '../key.ts'
import { whenLowered } from '../key-risk.ts'
import { secret } from '../secret-key.ts'
import { FILE_OR_NONE, HOST } from '../text/path-and-host.ts'

/** The secret's format, for error messages. */
export const CLUSTER_SECRET = '16 to 256 ASCII characters without spaces'
export const isClusterSecret = (text: string): boolean => /^[\x21-\x7e]{16,256}$/.test(text)

/** Top-level keys. */
export const CLUSTER_NODE = {
  nodeIp: text({
    default: '127.0.0.1',
    ...HOST,
    risk: 'none',
    text: 'Address at which other nodes reach this one. A non-loopback address requires a secret or certificates in [cluster].',
  }),
  zone: text({
    default: '',
    pattern: /^([A-Za-z0-9][\w.-]{0,62})?$/,
    expected: 'up to 63 letters, digits, ".", "_" and "-", starting with a letter or digit; "" for none',
    risk: 'none',
    text: 'Availability zone or rack of this node. Replicas are spread over zones, reads prefer the local zone, and Kafka clients see it as the rack.',
  }),
  grpcPort: integer({
    default: 1228,
    min: 1,
    max: 65535,
    risk: 'none',
    text: 'Port on node_ip for traffic between nodes; open when meta_addrs is set.',
  }),
  metaAddrs: nodeAddresses({
    default: {},
    risk: 'none',
    text: 'Founding members of the cluster, including this node: { 1 = "10.0.0.1:1228", 2 = "10.0.0.2:1228" }. Nodes added later need not be listed. Empty for a standalone node.',
  }),
  join: boolean({
    default: false,
    risk: 'none',
    text: 'Join an existing cluster instead of founding one. The node waits to be added (robustmq ctl cluster add); meta_addrs lists this node and some current members.',
  }),
}

export const CLUSTER = section(
  'Authentication between nodes: a shared secret, certificates, or both. Only certificates also encrypt the traffic.',
  {
    secret: secret({
      default: '',
      pattern: { test: (value) => value === '' || isClusterSecret(value) },
      expected: `${CLUSTER_SECRET}; "" for none`,
      risk: 'none',
      text: 'Secret shared by all nodes. Do not pass it on the command line, where other local users can read it.',
    }),
    secretFile: text({
      default: '',
      ...FILE_OR_NONE,
      risk: 'none',
      text: 'File that holds the secret, instead of secret. Surrounding whitespace is ignored.',
    }),
    joinToken: secret({
      default: '',
      pattern: { test: (token) => token === '' || readJoinToken(token) !== undefined },
      expected: 'what "robustmq ctl cluster token" has printed; "" for none',
      risk: 'none',
      text: 'Token with which a new node finds the cluster and fetches the secret, which it writes to secret_file. Implies join and meta_addrs.',
    }),
    tlsCert: text({
      default: '',
      ...FILE_OR_NONE,
      risk: 'none',
      text: 'Client and server certificate of this node, issued for the host name "node-ID", where ID is node_id.',
    }),
    tlsKey: text({ default: '', ...FILE_OR_NONE, risk: 'none', text: 'Unencrypted private key of the certificate.' }),
    tlsCa: text({ default: '', ...FILE_OR_NONE, risk: 'none', text: "Issuers of the nodes' certificates." }),
    disconnectWithoutQuorum: boolean({
      default: true,
      risk: 'none',
      text: 'Whether a node that has reached no quorum of the meta nodes for six seconds disconnects its clients, so that they fail over. If false, they stay connected and receive only QoS 0 messages from their side of the partition.',
    }),
    replaceAfter: duration({
      default: '15m',
      min: '10s',
      max: '365d',
      risk: 'none',
      text: 'Downtime after which other nodes, if available, replace a node as a voting log replica. The node is assigned replicas again when it returns.',
    }),
    finalizeAfter: duration({
      default: '24h',
      min: '0s',
      max: '365d',
      never: true,
      reload: true,
      risk: whenLowered('notice', 'an upgrade can be rolled back for a shorter time'),
      text: 'How long all nodes run a new release before the upgrade is finalized, which rules out a rollback. Also applies to a standalone node. The longest value that any node sets applies.',
    }),
  },
)

/** In [meta]. */
export const META_TIMING = {
  clockJumpHold: duration({
    default: '1h',
    min: '0s',
    max: '30d',
    reload: true,
    risk: 'none',
    text: 'How long retention and expiry keep to the previous time after the time has jumped by more than 5 minutes, or by more than a day across a restart. "0s" accepts a jump at once.',
  }),
  heartbeatInterval: duration({
    default: '100ms',
    min: '10ms',
    max: '10s',
    risk: 'none',
    text: 'Raft heartbeat interval.',
  }),
  electionTimeout: duration({
    default: '1s',
    min: '100ms',
    max: '100s',
    risk: 'none',
    text: 'Raft election timeout; randomized between this value and twice this value.',
  }),
}

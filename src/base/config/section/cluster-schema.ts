// SPDX-License-Identifier: Apache-2.0
// The keys by which nodes find, trust and watch each other.

import { readJoinToken } from '../join-token.ts'
import { boolean, duration, integer, nodeAddresses, section, text } from '../key.ts'
import { secret } from '../secret-key.ts'
import { FILE_OR_NONE, HOST } from '../text/place.ts'

/** What a secret looks like, in words. */
export const CLUSTER_SECRET = '16 to 256 characters of ASCII without blanks'
export const isClusterSecret = (text: string): boolean => /^[\x21-\x7e]{16,256}$/.test(text)

/** At the top. */
export const CLUSTER_NODE = {
  nodeIp: text({
    default: '127.0.0.1',
    ...HOST,
    text: 'Address on which the other nodes reach this one. One that is not loopback needs a secret or the certificates of [cluster].',
  }),
  grpcPort: integer({ default: 1228, min: 1, max: 65535, text: 'Port on node_ip for the other nodes; open when meta_addrs names any.' }),
  metaAddrs: nodeAddresses({
    default: {},
    text: 'The nodes that form the cluster when it is made, this one included: { 1 = "10.0.0.1:1228", 2 = "10.0.0.2:1228" }. Nodes that are added later need not be named. Empty for a node on its own.',
  }),
  join: boolean({
    default: false,
    text: 'This node is not one of those that make the cluster: it waits until it is added (robustmq ctl cluster add), and meta_addrs names itself and some that are in it.',
  }),
}

/** Section [cluster]. */
export const CLUSTER = section(
  'How nodes know each other. With certificates, what they say is encrypted as well; with the secret alone it is not. Both together may be set.',
  {
    secret: secret({
      default: '',
      pattern: { test: (value) => value === '' || isClusterSecret(value) },
      expected: `${CLUSTER_SECRET}; "" for none`,
      text: 'What all nodes of the cluster know and nobody else. Not for the command line, which other users of the machine can read.',
    }),
    secretFile: text({
      default: '',
      ...FILE_OR_NONE,
      text: 'File that holds the secret, in place of secret. White space around it does not count.',
    }),
    joinToken: secret({
      default: '',
      pattern: { test: (token) => token === '' || readJoinToken(token) !== undefined },
      expected: 'what "robustmq ctl cluster token" has printed; "" for none',
      text: 'For a new node: it finds the cluster by it, and gets the secret, which it writes to secret_file. Stands for join and meta_addrs, too.',
    }),
    tlsCert: text({
      default: '',
      ...FILE_OR_NONE,
      text: 'Certificate of this node, for the host name "node-ID" with its node_id, as client and as server.',
    }),
    tlsKey: text({ default: '', ...FILE_OR_NONE, text: 'Its private key, not encrypted.' }),
    tlsCa: text({ default: '', ...FILE_OR_NONE, text: "Issuers of the nodes' certificates." }),
    disconnectWithoutQuorum: boolean({
      default: true,
      text: 'Whether a node that has reached no quorum of the meta nodes for six seconds disconnects its clients, so that they fail over. If false, they stay connected and receive only QoS 0 messages from their side of the partition.',
    }),
    replaceAfter: duration({
      default: '15m',
      min: '10s',
      max: '365d',
      text: 'A node that was away for so long loses its votes in the logs to others, as far as there are any. It gets some again when it is back.',
    }),
  },
)

/** In [meta]. */
export const META_TIMING = {
  heartbeatInterval: duration({
    default: '100ms',
    min: '10ms',
    max: '10s',
    text: 'How often a leader tells its followers that it is there.',
  }),
  electionTimeout: duration({
    default: '1s',
    min: '100ms',
    max: '100s',
    text: 'Silence of the leader after which another one is elected, at the earliest; up to twice as long at the latest.',
  }),
}

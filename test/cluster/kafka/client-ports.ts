// SPDX-License-Identifier: Apache-2.0
// The real ports for the program's own Kafka client.
import { CryptoRandom, NodeClock, NodeCompression, NodeHashing } from '#runtime'
import { NodeSources } from '../../../src/runtime/source/node-sources.ts'

export const clientPorts = () => ({
  clock: new NodeClock(),
  random: new CryptoRandom(),
  hashing: new NodeHashing(1),
  compression: new NodeCompression(),
  sources: new NodeSources(),
})

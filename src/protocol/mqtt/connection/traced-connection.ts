// SPDX-License-Identifier: Apache-2.0
// Adapts a connection to the packet tracer.

import type { TracedConnection } from '#broker'
import { type PacketReader, summarizePackets } from '../codec/index.ts'
import type { SessionCore } from '../session/session-core.ts'
import type { Outgoing } from './outgoing.ts'

/** Connection state that becomes available after CONNECT. */
interface ConnectionState {
  readonly session: Pick<SessionCore, 'destinations'> | undefined
  readonly clientId: string | undefined
}

export const tracedConnection = (remote: string, reader: PacketReader, out: Outgoing, known: () => ConnectionState): TracedConnection => ({
  remote,
  get clientId() {
    return known().clientId
  },
  get isTapped() {
    return reader.tap !== undefined
  },
  // The version is unknown only for CONNECT, which carries its own.
  read: (packets, see) => summarizePackets(packets, reader.version || 4, see),
  tap(received, sent) {
    reader.tap = received
    out.tap = sent
  },
  topicOf: (alias, direction) => (direction === 'out' ? out.topicOf(alias) : known().session?.destinations.aliases.get(alias)?.name),
})

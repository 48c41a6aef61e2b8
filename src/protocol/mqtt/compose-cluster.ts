// SPDX-License-Identifier: Apache-2.0
// Puts together what only the broker of a cluster has.
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import {
  handoverService,
  LateSequences,
  SEQUENCE_SERVICE,
  SESSION_SERVICE,
  SequenceHandover,
  SessionYields,
  type ShardStore,
  yieldService,
} from '#messaging'
import type { SharedPresence } from './presence/away-sessions.ts'
import { type ClusterSide, Membership } from './presence/membership.ts'
import type { SessionRegistry } from './presence/session-registry.ts'

export interface ClusterParts {
  readonly membership: Membership
  readonly presence: SharedPresence
  /** In place of those of the store. */
  readonly sequences: LateSequences
  stop(): Promise<void>
}

/** What the broker does when the cluster asks for it. */
export interface ClusterDuties {
  /** Closes all connections, so that the clients go to other nodes. */
  readonly sendAway: () => Promise<void>
  readonly sessions: SessionRegistry
}

export function composeCluster(
  { clock, crash }: Pick<Ports, 'clock' | 'crash'>,
  logger: Logger,
  { standing, sessionWatch, client, server, others, isAlone }: ClusterSide,
  store: ShardStore,
  duties: ClusterDuties,
): ClusterParts {
  const yields = new SessionYields(client, clock, standing)
  const sequences = new LateSequences(store, new SequenceHandover({ client, others, isAlone }), clock, logger)
  server.register(
    SEQUENCE_SERVICE,
    handoverService((releases) => sequences.takeOver(releases)),
  )
  server.register(
    SESSION_SERVICE,
    yieldService(({ clientId }, epoch) => duties.sessions.displace(clientId, epoch)),
  )
  const sendAway = async (): Promise<void> => {
    await duties.sendAway()
    store.abandonAppends()
  }
  return {
    membership: new Membership(standing, yields.displace, sendAway, logger, crash),
    presence: {
      watch: sessionWatch,
      standing,
      onChange: ({ clientId, epoch }) => void duties.sessions.displace(clientId, epoch),
    },
    sequences,
    stop: async () => {
      yields.stop()
      await sequences.stop()
    },
  }
}

// SPDX-License-Identifier: Apache-2.0
// Everything that a restore changes in loaded data. A repair depends on facts and on the purpose, never on the kind of input.
//
// Every meta node of a restore into split roles must compute the same metadata, so for that part no repair may use the time or chance.
import { replaceFile } from '#base/replace-file'
import { PRODUCER_IDS_SKIPPED } from '#contract/record/packed-record'
import { rewindRetainedMark } from '#engine'
import { beginExpiryHold, recordRestore, skipDelayedIds, skipProducerIds, skipSessionEpochs } from '#meta'
import { storedMetaGroups } from '../wiring/backup-groups.ts'
import { GROUP } from '../wiring/group-ids.ts'
import type { RestoreFacts, RestorePurpose, RestoreTarget } from './input.ts'
import { REMOVALS_FILE } from './pending-removals.ts'
import { pauseConnectors } from './repair/connectors.ts'
import { retirePacketIds } from './repair/packet-ids.ts'
import { clampPositions, clearLinkCheckpoints } from './repair/positions.ts'

interface Repair {
  isNeeded(facts: RestoreFacts, purpose: RestorePurpose): boolean
  apply(target: RestoreTarget, facts: RestoreFacts): Promise<void>
}

/** Far fewer than PRODUCER_IDS_SKIPPED, which makes the coordinators abort the open transactions. */
const CONSISTENT_PRODUCER_IDS_SKIPPED = 2 ** 26
/** Covers clock skew, and retained messages that were still on their way to the metadata when the backup began. */
const RETAINED_MARGIN_MS = 60_000

const always = (): boolean => true

const SKIP_PRODUCER_IDS: Repair = {
  isNeeded: always,
  apply: ({ kv }, { logsMayLead, recordsMayBeLost }) =>
    skipProducerIds(kv, GROUP.metadata, logsMayLead || recordsMayBeLost ? PRODUCER_IDS_SKIPPED : CONSISTENT_PRODUCER_IDS_SKIPPED),
}

/** The gap also reveals a session's first connection after the restore, so all restored metadata needs it. */
const SKIP_SESSION_EPOCHS: Repair = {
  isNeeded: ({ hasPacketIds, history }) => hasPacketIds || history !== undefined,
  apply: async ({ kv, config }) => await skipSessionEpochs(kv, GROUP.metadata, await storedMetaGroups(kv, config, 'data')),
}

const SKIP_DELAYED_IDS: Repair = {
  isNeeded: ({ logsMayLead, hasPacketIds }) => logsMayLead && hasPacketIds,
  apply: async ({ kv, config }) =>
    await skipDelayedIds(kv, GROUP.metadata, (await storedMetaGroups(kv, config, 'data')).slice(0, config.meta.dataGroups)),
}

const RETIRE_PACKET_IDS: Repair = { isNeeded: ({ hasPacketIds }) => hasPacketIds, apply: retirePacketIds }

/** New records get the positions after a log's end again, and a cursor there would skip them. */
const CLAMP_CURSORS: Repair = {
  isNeeded: ({ metadataMayLead, recordsMayBeLost }) => metadataMayLead || recordsMayBeLost,
  apply: clampPositions,
}

/** A checkpoint tells a link's peer which of its messages are stored here. Without one, the peer sends all that it still has. */
const DISTRUST_LINK_CHECKPOINTS: Repair = {
  isNeeded: ({ recordsMayBeLost }) => recordsMayBeLost,
  apply: clearLinkCheckpoints,
}

/** Metadata that leads may have a retained message which its log lacks, and a replay would replace it with an older one. */
const REPLAY_RETAINED_MESSAGES: Repair = {
  isNeeded: ({ logsMayLead, metadataMayLead }) => logsMayLead && !metadataMayLead,
  apply: async ({ kv }, { logs, takenAtMs }) => {
    for (const [log, { storage }] of logs) await rewindRetainedMark(kv, log, storage === 'segment', takenAtMs - RETAINED_MARGIN_MS)
  },
}

/** The count is part of the ids by which one log drops the repeats that another forwards to it. */
const COUNT_REBUILD: Repair = {
  isNeeded: ({ logsMayLead }) => logsMayLead,
  apply: ({ kv }, { history }) => kv.write(history?.ids.rebuildPairs() ?? [], { sync: false }),
}

const KEEP_RECORD_IDS: Repair = {
  isNeeded: always,
  apply: ({ kv }, { history, committedEnds }) => kv.write(history?.ids.pairs(committedEnds) ?? [], { sync: false }),
}

/** The epoch depends on the time, so with split roles the engine writes it into the running cluster. */
const BEGIN_LEADER_EPOCH: Repair = {
  isNeeded: always,
  apply: async ({ kv, clock, part }, facts) => {
    if (part === 'all') await kv.write(facts.history?.epochs.pairs(facts, clock.realtime()) ?? [], { sync: false })
    if (part === 'metadata') await kv.write(facts.history?.epochs.endedPairs() ?? [], { sync: false })
  },
}

const KEEP_IDENTITIES: Repair = {
  isNeeded: (_, purpose) => purpose === 'take-over',
  apply: ({ kv }, { history }) => kv.write(history?.ids.identityPairs() ?? [], { sync: false }),
}

const PAUSE_CONNECTORS: Repair = { isNeeded: (_, purpose) => purpose === 'plain', apply: pauseConnectors }

const REPEAT_REMOVALS: Repair = {
  isNeeded: ({ isPointInTime }) => isPointInTime === true,
  apply: async ({ disk, part }) => {
    if (part !== 'metadata') await replaceFile(disk, REMOVALS_FILE, Buffer.alloc(0))
  },
}

const HOLD_EXPIRY: Repair = {
  isNeeded: ({ isPointInTime }, purpose) => isPointInTime === true || purpose === 'trial',
  apply: ({ kv }, { takenAtMs }) => beginExpiryHold(kv, GROUP.metadata, takenAtMs),
}

/** Records the origin of the data, and marks a trial copy. */
const RECORD_RESTORE: Repair = {
  isNeeded: ({ history }, purpose) => history !== undefined || purpose === 'trial',
  apply: ({ kv, purpose }, { history, takenAtMs }) =>
    recordRestore(kv, GROUP.metadata, {
      takenAtMs,
      origin: history?.ids.archiveOwner,
      isTrial: purpose === 'trial',
      pausesArchives: purpose === 'plain',
    }),
}

export const REPAIRS: readonly Repair[] = [
  SKIP_PRODUCER_IDS,
  SKIP_SESSION_EPOCHS,
  SKIP_DELAYED_IDS,
  RETIRE_PACKET_IDS,
  CLAMP_CURSORS,
  DISTRUST_LINK_CHECKPOINTS,
  REPLAY_RETAINED_MESSAGES,
  COUNT_REBUILD,
  KEEP_RECORD_IDS,
  BEGIN_LEADER_EPOCH,
  KEEP_IDENTITIES,
  PAUSE_CONNECTORS,
  REPEAT_REMOVALS,
  HOLD_EXPIRY,
  RECORD_RESTORE,
]

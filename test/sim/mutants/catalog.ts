// SPDX-License-Identifier: Apache-2.0
// Every mutant, and the simulation that hunts it.

import { ARCHIVE_MUTANTS } from './archive-mutants.ts'
import { BROKER_MUTANTS } from './broker-mutants.ts'
import { ENGINE_MUTANTS } from './engine-mutants.ts'
import { EXTERNAL_MUTANTS } from './external-mutants.ts'
import { FEED_MUTANTS } from './feed-mutants.ts'
import { GROUP_MUTANTS } from './group-mutants.ts'
import { HANDOVER_MUTANTS } from './handover-mutants.ts'
import { KAFKA_MUTANTS } from './kafka-mutants.ts'
import { LINK_MUTANTS } from './link-mutants.ts'
import { META_CLIENT_MUTANTS } from './meta-client-mutants.ts'
import { META_MUTANTS } from './meta-mutants.ts'
import { META_SPLIT_MUTANTS } from './meta-split-mutants.ts'
import { MQTT_MUTANTS } from './mqtt-mutants.ts'
import type { Mutant } from './mutant.ts'
import { OPERATION_MUTANTS } from './operation-mutants.ts'
import { PARTITION_MUTANTS } from './partition-mutants.ts'
import { POINT_MUTANTS } from './point-mutants.ts'
import { PREVIEW_MUTANTS } from './preview-mutants.ts'
import { QUEUE_MUTANTS } from './queue-mutants.ts'
import { RAFT_MUTANTS } from './raft-mutants.ts'
import { REPLICA_MUTANTS } from './replica-mutants.ts'
import { RETENTION_MUTANTS } from './retention-mutants.ts'
import { SETTINGS_MUTANTS } from './settings-mutants.ts'
import { SHORTCUT_MUTANTS } from './shortcut-mutants.ts'
import { STRIPE_SPLIT_MUTANTS } from './stripe-split-mutants.ts'
import { UNREAD_MUTANTS } from './unread-mutants.ts'
import { UPGRADE_MUTANTS } from './upgrade-mutants.ts'

export const MUTANTS: readonly Mutant[] = [
  ...RAFT_MUTANTS,
  ...MQTT_MUTANTS,
  ...META_MUTANTS,
  ...META_CLIENT_MUTANTS,
  ...META_SPLIT_MUTANTS,
  ...ENGINE_MUTANTS,
  ...BROKER_MUTANTS,
  ...ARCHIVE_MUTANTS,
  ...PARTITION_MUTANTS,
  ...RETENTION_MUTANTS,
  ...UNREAD_MUTANTS,
  ...PREVIEW_MUTANTS,
  ...SETTINGS_MUTANTS,
  ...STRIPE_SPLIT_MUTANTS,
  ...REPLICA_MUTANTS,
  ...FEED_MUTANTS,
  ...QUEUE_MUTANTS,
  ...KAFKA_MUTANTS,
  ...GROUP_MUTANTS,
  ...EXTERNAL_MUTANTS,
  ...LINK_MUTANTS,
  ...OPERATION_MUTANTS,
  ...POINT_MUTANTS,
  ...HANDOVER_MUTANTS,
  ...UPGRADE_MUTANTS,
  ...SHORTCUT_MUTANTS,
]

export function flagsOf({ hunt, scenario, drawsInstallation }: Mutant): readonly string[] {
  if (scenario !== undefined) return [`--${hunt}`, '--story', scenario]
  return [`--${hunt}`, ...(hunt === 'brokers' ? ['--fixed-roles'] : []), ...(drawsInstallation ? [] : ['--new-installation'])]
}

/** Each part selects the mutant of that name, or else all whose names contain it. No parts select every mutant. */
export function selectMutants(parts: readonly string[]): readonly Mutant[] {
  if (parts.length === 0) return MUTANTS
  return parts.flatMap((part) => MUTANTS.find(({ name }) => name === part) ?? MUTANTS.filter(({ name }) => name.includes(part)))
}
